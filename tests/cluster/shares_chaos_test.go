package cluster

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

var shareSeed = flag.Uint64("share-seed", 1, "seed of what members of share groups do")

// ledger is what members know of records, by value.
type ledger struct {
	t  *testing.T
	mu sync.Mutex
	// holder has who was given a record and has not said anything about it; nil where leaders
	// change, who take the locks with them.
	holder map[string]int
	// ended are the records whose end was answered.
	ended map[string]bool
}

func (l *ledger) given(member int, r *kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := string(r.Value)
	if l.ended[v] {
		l.t.Errorf("record %s comes again, though its end was answered", v)
	}
	if l.holder == nil {
		return
	}
	if other, has := l.holder[v]; has && other != member {
		l.t.Errorf("record %s is with members %d and %d", v, other, member)
	}
	l.holder[v] = member
}

// leaves tells that a member is about to say what became of a record.
func (l *ledger) leaves(r *kgo.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.holder, string(r.Value))
}

// answered notes what a member was told about records whose end it had sent.
func (l *ledger) answered(sent []*kgo.Record, failed map[int32]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range sent {
		if !failed[r.Partition] {
			l.ended[string(r.Value)] = true
		}
	}
}

// shareLag is how many records the group has not finished with, as administrators are told; -1 while
// that is not known.
func shareLag(ctx context.Context, c *kgo.Client) int64 {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	g := kmsg.NewDescribeShareGroupOffsetsRequestGroup()
	g.GroupID = "g"
	req.Groups = append(req.Groups, g)
	resp, err := req.RequestWith(ctx, c)
	if err != nil || resp.Groups[0].ErrorCode != 0 || len(resp.Groups[0].Topics) != 1 {
		return -1
	}
	var n int64
	for _, p := range resp.Groups[0].Topics[0].Partitions {
		if p.ErrorCode != 0 || p.Lag < 0 {
			return -1
		}
		n += p.Lag
	}
	return n
}

// TestShareGroupUnderFire: members accept, reject and release records, and come and go. Each
// record is finished in the end, none is with two members at a time, and none comes again whose
// end was answered. The second time brokers restart meanwhile.
func TestShareGroupUnderFire(t *testing.T) {
	testutil.OnlyInFull(t, "restarts each broker while members come and go")
	t.Parallel()
	for _, restarts := range testutil.Size([]bool{true}, []bool{false, true}) {
		options := clustertest.Options{Nodes: 3, Settings: []string{"share.coordinator.state.topic.num.partitions=4", "offsets.topic.num.partitions=2"}}
		clustertest.RunCase(t, fmt.Sprintf("restarts=%t", restarts), options, func(t *testing.T, cluster *clustertest.Cluster) {
			const records, members = 600, 4
			c := cluster.Client()
			cluster.CreateTopic("t", 3, 3)
			groupConfig(t, c, "g", "share.auto.offset.reset", "earliest")
			for from := 0; from < records; from += 10 { // a member gets whole batches, and a restart may lose the response for all that it holds
				produceNumbers(t, c, "t", from, from+10)
			}
			l := &ledger{t: t, ended: map[string]bool{}}
			if !restarts {
				l.holder = map[string]int{}
			}
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
			defer cancel()
			connect := slices.Clip(cluster.ClientOptions())
			var all sync.WaitGroup
			for m := range members {
				all.Go(func() {
					r := rand.New(rand.NewPCG(*shareSeed, uint64(m)))
					for ctx.Err() == nil && shareLag(ctx, c) != 0 {
						l.member(ctx, m, r, connect)
					}
				})
			}
			if restarts {
				for _, id := range cluster.Running() {
					cluster.Stop(id)
					cluster.Start(id)
				}
			}
			all.Wait()
			n := shareLag(ctx, c)
			for n < 0 && ctx.Err() == nil { // a coordinator may just be moving
				n = shareLag(ctx, c)
			}
			if n != 0 {
				t.Errorf("%d of %d records are not finished", n, records)
			}
			if len(l.ended) < records/2 {
				t.Errorf("only %d of %d records were accepted or rejected", len(l.ended), records)
			}
		})
	}
}

// member is one life of a member: some polls, then it leaves.
func (l *ledger) member(ctx context.Context, id int, r *rand.Rand, connect []kgo.Opt) {
	var mu sync.Mutex
	failed := map[int32]bool{}
	m, err := kgo.NewClient(append(connect,
		kgo.ShareGroup("g"), kgo.ConsumeTopics("t"), kgo.ShareMaxRecords(int32(1+r.IntN(40))),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			mu.Lock()
			defer mu.Unlock()
			for _, res := range results {
				failed[res.Partition] = failed[res.Partition] || res.Err != nil
			}
		}),
	)...)
	if err != nil {
		l.t.Error(err)
		return
	}
	defer m.Close()
	for range 3 + r.IntN(10) {
		poll, cancel := context.WithTimeout(ctx, 2*time.Second)
		fs := m.PollFetches(poll)
		cancel()
		fs.EachRecord(func(rec *kgo.Record) { l.given(id, rec) })
		var sent []*kgo.Record
		fs.EachRecord(func(rec *kgo.Record) {
			l.leaves(rec)
			switch r.IntN(10) {
			case 0:
				rec.Ack(kgo.AckReject)
				sent = append(sent, rec)
			case 1, 2:
				rec.Ack(kgo.AckRelease)
			default:
				rec.Ack(kgo.AckAccept)
				sent = append(sent, rec)
			}
		})
		if fs.NumRecords() == 0 {
			continue
		}
		err := m.FlushAcks(ctx)
		mu.Lock()
		if err != nil {
			failed = map[int32]bool{0: true, 1: true, 2: true}
		}
		l.answered(sent, failed)
		clear(failed)
		mu.Unlock()
	}
}
