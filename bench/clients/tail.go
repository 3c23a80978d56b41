package clients

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const TailMembers = 4

// TailGroup is a consumer group of franz-go clients that reads a topic as it is written.
type TailGroup struct {
	members  []*kgo.Client
	polling  sync.WaitGroup
	Consumed atomic.Int64
	// progress holds a value after records were consumed.
	progress chan struct{}
}

// NewTailGroup returns when each member has partitions. The group has the topic's name.
func NewTailGroup(topic string, connection ...kgo.Opt) (*TailGroup, error) {
	g := &TailGroup{progress: make(chan struct{}, 1)}
	assigned := make(chan struct{}, TailMembers)
	for range TailMembers {
		first := sync.OnceFunc(func() { assigned <- struct{}{} })
		member, err := kgo.NewClient(append([]kgo.Opt{
			kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic), kgo.Balancers(kgo.RangeBalancer()), kgo.DisableClientMetrics(),
			kgo.FetchMaxWait(500 * time.Millisecond), kgo.HeartbeatInterval(time.Second),
			kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { first() }),
		}, connection...)...)
		if err != nil {
			g.Close()
			return nil, err
		}
		g.members = append(g.members, member)
		g.polling.Go(func() { g.poll(member) })
	}
	limit := time.After(time.Minute)
	for range TailMembers {
		select {
		case <-assigned:
		case <-limit:
			g.Close()
			return nil, errors.New("a member of the group gets no partitions")
		}
	}
	return g, nil
}

// NewTailReaders returns up to n consumers with default settings that share the partitions without a group, which would take seconds to form.
func NewTailReaders(addr, topic string, partitions, n int) (*TailGroup, error) {
	g := &TailGroup{progress: make(chan struct{}, 1)}
	for first := range min(n, partitions) {
		own := map[int32]kgo.Offset{}
		for p := first; p < partitions; p += n {
			own[int32(p)] = kgo.NewOffset().AtStart()
		}
		member, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: own}))
		if err != nil {
			g.Close()
			return nil, err
		}
		g.members = append(g.members, member)
		g.polling.Go(func() { g.poll(member) })
	}
	return g, nil
}

func (g *TailGroup) poll(member *kgo.Client) {
	for {
		fetches := member.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return
		}
		g.Consumed.Add(int64(fetches.NumRecords()))
		select {
		case g.progress <- struct{}{}:
		default:
		}
	}
}

// Await returns when the group has consumed n records in all.
func (g *TailGroup) Await(n int64) error {
	limit := time.After(time.Minute)
	for g.Consumed.Load() < n {
		select {
		case <-g.progress:
		case <-limit:
			return fmt.Errorf("the group has consumed %d of %d records", g.Consumed.Load(), n)
		}
	}
	return nil
}

func (g *TailGroup) Close() {
	for _, member := range g.members {
		g.polling.Go(member.Close)
	}
	g.polling.Wait()
}
