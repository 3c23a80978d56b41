package cluster

import (
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// stored returns the keys in a broker's replica of a topic's first partition, and how many markers it has.
func (f *following) stored(n *clustertest.Node, topic string) (keys []string, markers int) {
	f.t.Helper()
	p, err := n.Partitions.Partition(topic, 0)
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
func TestPauseBeyondDeleteRetention(t *testing.T) {
	t.Parallel()
	retentions := map[string]string{"short from the start": "100", "lowered during the pause": "86400000"}
	for name, firstRetention := range quickCases(retentions, "lowered during the pause") {
		options := clustertest.Options{Nodes: 2, Voters: 1, Settings: append([]string{"default.replication.factor=2"}, fewShards...)}
		clustertest.RunCase(t, name, options, func(t *testing.T, c *clustertest.Cluster) {
			f := newFollowing(t, c, "log.cleaner.backoff.ms=20")
			f.here = c.Node(1)
			f.source.CreateTopic("state", 1, -1, "cleanup.policy=compact", "segment.ms=50", "min.cleanable.dirty.ratio=0.001", "delete.retention.ms="+firstRetention)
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

			_, err := f.admin(f.source).AlterTopicConfigs(f.ctx, []kadm.AlterConfig{{Name: "delete.retention.ms", Value: new("100")}}, "state")
			f.must(err)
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
			end := f.here.Image().Cut(metadata.PartitionID{Topic: f.here.Image().Topic("state").ID})
			for id, n := range c.Nodes() {
				f.here = n
				f.reaches("state", end)
				if keys, _ := f.stored(n, "state"); !slices.Equal(keys, want) {
					t.Errorf("broker %d has the keys %q", id, keys)
				}
			}
		})
	}
}

// Kafka 3 accepts any timestamp by default, which must not make every mirror partition count as older than delete.retention.ms.
func TestShortPauseCopiesNothingAgain(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c, "log.cleaner.backoff.ms=20")
		f.source.CreateTopic("state", 1, -1, "cleanup.policy=compact", "segment.ms=50", "min.cleanable.dirty.ratio=0.001", "delete.retention.ms=600000", "message.timestamp.after.max.ms=9223372036854775807")
		f.source.Produce("state", "kept")
		f.add(follow.AddRequest{})
		f.reaches("state", 1)
		f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
		f.until("the source has compacted", func(*follow.Status) bool {
			f.source.Produce("state", "replaced")
			got, err := f.source.Partitions.Partition("state", 0)
			f.must(err)
			res, err := got.Read(replication.ReadOptions{Offset: 1, MaxBytes: 1, MinOneBatch: true, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, ReplicaID: -1})
			f.must(err)
			defer res.Slice.Release()
			data, err := res.Slice.AppendTo(nil)
			f.must(err)
			_, hasGap := storage.FirstGap(data, 1)
			return hasGap
		})
		f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(false)}))
		f.until("the link has caught up", func(st *follow.Status) bool {
			keys, _ := f.stored(f.here, "state")
			return len(keys) == 2 && st.RecordsBehind == 0
		})
		f.until("a report", func(st *follow.Status) bool {
			if len(st.Troubles) > 0 {
				t.Errorf("the link reports %v", st.Troubles)
			}
			return true
		})
	})
}
