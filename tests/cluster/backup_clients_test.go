package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// The versions of Fetch that these clients send.
const (
	kafkaGo = 10
	kafkaJS = 11
)

const fetchWait = 2 * time.Second

// fetched is the response to a Fetch without a session.
type fetched struct {
	batches       []protocol.Batch
	highWatermark int64
	waited        bool
}

func fetchUpTo(version int16) kgo.Opt {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), version)
	return kgo.MaxVersions(versions)
}

func (c *backupCluster) fetchJobs(version int16, offset int64) (f fetched) {
	cl := c.client(fetchUpTo(version))
	defer cl.Close()
	asked, req := kmsg.NewFetchRequestTopicPartition(), kmsg.NewPtrFetchRequest()
	asked.FetchOffset, asked.PartitionMaxBytes = offset, 1<<20
	req.SessionEpoch, req.MinBytes, req.MaxWaitMillis = -1, 1, int32(fetchWait.Milliseconds())
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "jobs", Partitions: []kmsg.FetchRequestTopicPartition{asked}}}
	c.Eventually("a fetch from the leader", func() error {
		began := time.Now()
		resp, err := req.RequestWith(c.deadline(), cl.Broker(int(c.Image().Topic("jobs").Partitions[0].Leader)))
		if err != nil {
			return err
		}
		got := resp.Topics[0].Partitions[0]
		f = fetched{highWatermark: got.HighWatermark, waited: time.Since(began) >= fetchWait}
		for b, rest, err := protocol.NextBatch(got.RecordBatches); err == nil; b, rest, err = protocol.NextBatch(rest) {
			f.batches = append(f.batches, b)
		}
		return kerr.ErrorForCode(got.ErrorCode)
	})
	return f
}

// wantByRecords reads batches of one record as a client that advances only by records, until a response has none.
func (c *backupCluster) wantByRecords(version int16, want []int64) {
	c.t.Helper()
	var got []int64
	var last fetched
	position := int64(0)
	for before := int64(-1); before < position; {
		before, last = position, c.fetchJobs(version, position)
		for i, b := range last.batches {
			if version == kafkaGo && (b.IsControl() || b.Count() == 0 && (i == 0 || last.batches[i-1].Count() == 0)) {
				c.t.Errorf("kafka-go gets a marker, or an empty batch that follows no record, at offset %d", b.BaseOffset())
			}
			if b.Count() > 0 {
				position = b.LastOffset() + 1
			}
			if b.Count() > 0 && !b.IsControl() {
				got = append(got, b.BaseOffset())
			}
		}
	}
	if !slices.Equal(got, want) || !last.waited {
		c.t.Errorf("Fetch v%d: got the offsets %v, want %v; the last fetch has waited: %t", version, got, want, last.waited)
	}
	if n := len(last.batches); n > 0 {
		position = last.batches[n-1].LastOffset() + 1 // as other clients of this version do
	}
	if position != last.highWatermark {
		c.t.Errorf("Fetch v%d ends at offset %d, with the high watermark %d", version, position, last.highWatermark)
	}
}

func TestClientsThatAdvanceByRecordsReadAcrossAGap(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	tiered := []string{"remote.storage.enable=true", "segment.ms=100", "local.retention.ms=100"}
	for name, s := range map[string]struct {
		bringBack func(*backupCluster, string) *backupCluster
		configs   []string
	}{
		"restore":          {(*backupCluster).lostAndRestored, nil},
		"undelete":         {(*backupCluster).deletedAndUndeleted, nil},
		"restore, tiered":  {(*backupCluster).lostAndRestored, tiered},
		"undelete, tiered": {(*backupCluster).deletedAndUndeleted, tiered},
	} {
		t.Run(name, func(t *testing.T) {
			withBackups(t, func(t *testing.T, c *backupCluster) {
				c.start()
				c.CreateTopic("jobs", 1, 3, s.configs...)
				offsets := []int64{c.write("jobs"), c.write("jobs")} // each from an idempotent producer of its own
				for range 2 {
					c = s.bringBack(c, c.nextPoint())
					c.AwaitISR("jobs", 3)
					for range 2 {
						c.wantByRecords(kafkaGo, offsets)
						c.wantByRecords(kafkaJS, offsets)
						offsets = append(offsets, c.write("jobs"))
					}
				}
			})
		})
	}
}

func TestAnIdleRestoredPartitionKeepsNoLargeBatchOut(t *testing.T) {
	testutil.OnlyInFull(t, "restores a second cluster")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		topics := []string{"a", "b", "c", "d"} // so that two have the same leader
		for _, topic := range topics {
			c.CreateTopic(topic, 1, 3)
			c.write(topic)
		}
		c = c.lostAndRestored(c.nextPoint())
		req := kmsg.NewPtrFetchRequest()
		ask := func(topic string, offset int64, maxBytes int32) {
			p := kmsg.NewFetchRequestTopicPartition()
			p.FetchOffset, p.PartitionMaxBytes = offset, maxBytes
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}})
		}
		var leader int32
		led := map[int32]string{}
		for _, topic := range topics {
			c.AwaitISR(topic, 3)
			if leader = c.Image().Topic(topic).Partitions[0].Leader; led[leader] != "" {
				ask(led[leader], 1, 1<<20)
				ask(topic, 0, 10)
				break
			}
			led[leader] = topic
		}
		cl := c.client(fetchUpTo(kafkaJS))
		c.Eventually("the large batch, as the first of its response", func() error {
			resp, err := req.RequestWith(c.deadline(), cl.Broker(int(leader)))
			if err != nil {
				return err
			}
			if idle, busy := resp.Topics[0].Partitions[0], resp.Topics[1].Partitions[0]; idle.ErrorCode != 0 || len(idle.RecordBatches) > 0 || len(busy.RecordBatches) == 0 {
				return fmt.Errorf("%+v", resp.Topics)
			}
			return nil
		})
	})
}
