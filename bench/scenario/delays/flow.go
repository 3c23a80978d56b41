package delays

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/suite"
)

const (
	// flowRate is how many records a second a flow has.
	flowRate      = 1000
	flowConsumers = 10
	flowBytes     = 100
)

// flow is a topic whose partitions get single records in turn, and consumers that wait for them.
type flow struct {
	s         *brokers.Subject
	producer  *clients.Producer
	consumers []*kgo.Client
}

func describeFlow() string {
	return fmt.Sprintf("A producer sends %d records/s of %d B, each in a request of its own, to the partitions in turn. %d franz-go consumers "+
		"with fetch sessions share the partitions.", flowRate, flowBytes, flowConsumers)
}

// startFlow returns when a record of each partition has arrived, so that all files and fetch sessions exist.
func startFlow(b *suite.Bench, s *brokers.Subject, partitions int, configs ...string) (*flow, error) {
	p, err := b.NewTopicProducer(s, clients.Shape{Records: 1, ValueBytes: flowBytes, Batches: 1, Partitions: partitions, Requests: partitions}, configs...)
	if err != nil {
		return nil, err
	}
	f := &flow{s: s, producer: p}
	if f.consumers, err = startConsumers(s, p.L, kgo.NewOffset().At(0)); err == nil {
		_, err = f.deliver(partitions, func() error { return p.Run(partitions) })
	}
	if err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

// startConsumers divides the partitions of a load among flowConsumers consumers. With an error, it returns those that have started.
func startConsumers(s *brokers.Subject, l *clients.Load, from kgo.Offset, opts ...kgo.Opt) (consumers []*kgo.Client, _ error) {
	for i := range flowConsumers {
		own := map[int32]kgo.Offset{}
		for partition := i; partition < l.Partitions; partition += flowConsumers {
			own[int32(partition)] = from
		}
		c, err := kgo.NewClient(append([]kgo.Opt{
			kgo.SeedBrokers(s.Addr), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{l.Topic: own}), kgo.DisableClientMetrics(),
		}, opts...)...)
		if err != nil {
			return consumers, err
		}
		consumers = append(consumers, c)
	}
	return consumers, nil
}

// run sends records for some time, and returns how long after its timestamp each of them has arrived.
func (f *flow) run(d time.Duration) ([]time.Duration, error) {
	return f.deliver(int(d.Seconds()*flowRate), func() error {
		_, err := f.producer.Paced(flowRate, d)
		return err
	})
}

// deliver polls while send runs, and until so many records have arrived.
func (f *flow) deliver(records int, send func() error) ([]time.Duration, error) {
	defer machine.ManyThreads(6)() // this producer and a busy one each block two threads
	limit, cancel := brokers.WithTimeout()
	defer cancel()
	ctx, end := context.WithCancelCause(limit)
	defer end(nil)
	var (
		mu      sync.Mutex
		ages    []time.Duration
		polling sync.WaitGroup
	)
	for _, c := range f.consumers {
		polling.Go(func() {
			for ctx.Err() == nil {
				fetches := c.PollFetches(ctx)
				now := time.Now()
				mu.Lock()
				fetches.EachRecord(func(r *kgo.Record) { ages = append(ages, now.Sub(r.Timestamp)) })
				if err := fetches.Err(); err != nil || len(ages) >= records {
					end(err)
				}
				mu.Unlock()
			}
		})
	}
	err := send()
	if err != nil {
		end(err)
	}
	if polling.Wait(); err == nil && len(ages) != records {
		err = errors.Join(fmt.Errorf("%d of %d records have arrived", len(ages), records), context.Cause(ctx))
	}
	return ages, err
}

func (f *flow) close() {
	for _, c := range f.consumers {
		c.Close()
	}
	f.producer.C.Close()
	_ = f.s.DeleteTopic(f.producer.L.Topic) // nothing depends on it
}
