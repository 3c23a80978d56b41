package node

import (
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/follow"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

// stored returns the keys in a broker's replica of a topic's first partition, and how many markers it has.
func (f *following) stored(n *Node, topic string) (keys []string, markers int) {
	f.t.Helper()
	p, err := n.partitions.Partition(topic, 0)
	f.must(err)
	seen := map[string]bool{}
	for at := int64(0); at < p.Snapshot().HighWatermark; {
		res, err := p.Read(replication.ReadOptions{
			Offset: at, MaxBytes: 1 << 20, MinOneBatch: true, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, ReplicaID: -1, AllowFollower: true,
		})
		f.must(err)
		data, err := res.Slice.AppendTo(nil)
		res.Slice.Release()
		f.must(err)
		for b, rest, err := protocol.NextBatch(data); err == nil; b, rest, err = protocol.NextBatch(rest) {
			at = b.LastOffset() + 1
			r := protocol.NewRecordReader(b.Payload(), b.Count())
			for record, ok := r.Next(); ok; record, ok = r.Next() {
				if b.IsControl() {
					markers++
				} else {
					seen[string(record.Key)] = true
				}
			}
		}
		f.must(f.ctx.Err())
	}
	return slices.Sorted(maps.Keys(seen)), markers
}

// While the link is paused, the source aborts a transaction, deletes a key, and compacts the marker and the tombstone away.
func TestPauseBeyondDeleteRetention(t *testing.T) { simulated(t, testPauseBeyondDeleteRetention) }

func testPauseBeyondDeleteRetention(t *testing.T) {
	f := newFollowing(t, "log.cleaner.backoff.ms=20")
	c := newCluster(t, 1, append([]string{"default.replication.factor=2"}, fewShards...)...)
	c.start(bothRoles, 1)
	c.start("broker", 2)
	c.await(1, "all serve", serving(2))
	f.here = c.nodes[1]
	f.create(f.source, "state", map[string]*string{
		"cleanup.policy": new("compact"), "delete.retention.ms": new("100"), "segment.ms": new("50"), "min.cleanable.dirty.ratio": new("0.001"),
	})
	uncompressed := kgo.ProducerBatchCompression(kgo.NoCompression())
	plain, job := f.client(f.source, uncompressed), f.client(f.source, uncompressed, kgo.TransactionalID("job"))
	send := func(cl *kgo.Client, key string, value []byte) {
		f.must(cl.ProduceSync(f.ctx, &kgo.Record{Topic: "state", Key: []byte(key), Value: value}).FirstErr())
	}
	value := []byte("v")
	send(plain, "deleted", value)
	f.must(job.BeginTransaction())
	send(job, "aborted", value)
	f.add(follow.AddRequest{})
	f.reaches("state", 2)
	f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
	f.until("all brokers have paused", func(*follow.Status) bool { return true }) // Status waits until they have applied the metadata

	f.must(job.EndTransaction(f.ctx, kgo.TryAbort))
	send(plain, "deleted", nil)
	f.must(job.BeginTransaction())
	send(job, "committed", value)
	f.must(job.EndTransaction(f.ctx, kgo.TryCommit))
	want := []string{"committed", "filler"}
	f.until("the source has compacted", func(*follow.Status) bool {
		send(plain, "filler", value)
		keys, markers := f.stored(f.source, "state")
		return slices.Equal(keys, want) && markers == 1 // the commit marker is its producer's last batch
	})

	f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(false)}))
	f.mustSwitch()
	end := f.here.controller.Image().Cut(metadata.PartitionID{Topic: f.here.controller.Image().Topic("state").ID})
	for id, n := range c.nodes {
		f.here = n
		f.reaches("state", end)
		if keys, _ := f.stored(n, "state"); !slices.Equal(keys, want) {
			t.Errorf("broker %d has the keys %q", id, keys)
		}
	}
}
