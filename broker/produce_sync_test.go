package broker

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func flushEachRecord() map[string]*string {
	return map[string]*string{"flush.messages": kmsg.StringPtr("1")}
}

func withoutCaching() map[string]*string {
	return map[string]*string{"write.caching": kmsg.StringPtr("false")}
}

func syncsRecords(op vfs.Op) bool {
	return op.Kind == vfs.OpSync && (strings.HasSuffix(op.Name, ".log") || strings.Contains(op.Name, "gregor.journal"))
}

// producedPartitions lists the partitions of a response in the order of the request.
func producedPartitions(resp kmsg.Response) (all []kmsg.ProduceResponseTopicPartition) {
	for _, t := range resp.(*kmsg.ProduceResponse).Topics {
		all = append(all, t.Partitions...)
	}
	return all
}

// One fsync serves all partitions, and no high watermark passes a record before that fsync.
func TestPartitionsOfARequestSyncTogether(t *testing.T) {
	t.Run("acks=all", func(t *testing.T) { testSyncTogether(t, withoutCaching(), -1, 10) })
	t.Run("a large request", func(t *testing.T) { testSyncTogether(t, withoutCaching(), -1, 50_000) })
	t.Run("flush.messages", func(t *testing.T) { testSyncTogether(t, flushEachRecord(), 1, 10) })
}

func testSyncTogether(t *testing.T, configs map[string]*string, acks int16, recordBytes int) {
	const partitions = 8
	disk := vfs.NewFaulty(vfs.OS{}, nil)
	b := startBrokerOn(t, disk, nil)
	id := b.createTopic("durable", partitions, configs)
	req := produceRequest(9, acks)
	for i := range int32(partitions) {
		addRecords(req, "durable", id, i, records(protocol.BatchParams{}, 1, recordBytes))
	}
	c := b.dial()
	c.ask(req) // the first append also syncs the log's other files

	takesOneSync := func(offset int64) bool {
		syncing, release := make(chan struct{}, 100), make(chan struct{})
		disk.SetRule(func(op vfs.Op) *vfs.Fault {
			if !syncsRecords(op) {
				return nil
			}
			syncing <- struct{}{}
			return &vfs.Fault{Until: release}
		})
		c.send(c.frame(req))
		func() {
			defer close(release)
			select {
			case <-syncing:
			case <-time.After(time.Minute):
				t.Fatal("no sync began")
			}
			for i := range int32(partitions) {
				p, err := b.partitions.Partition("durable", i)
				if err != nil {
					t.Fatal(err)
				}
				if s := p.Snapshot(); s.HighWatermark != offset {
					t.Errorf("partition %d during its sync: high watermark %d, log end %d", i, s.HighWatermark, s.LogEnd)
				}
			}
		}()
		for _, p := range producedPartitions(c.answer(req, c.correlation)) {
			if p.ErrorCode != 0 || p.BaseOffset != offset {
				t.Errorf("partition %d: offset %d, error %d", p.Partition, p.BaseOffset, p.ErrorCode)
			}
		}
		return len(syncing) == 0
	}
	// On a busy machine, the goroutine that has served the previous request may still be running, and take the first partitions at once.
	const attempts = 5
	for offset := int64(1); !takesOneSync(offset); offset++ {
		if offset == attempts {
			t.Fatalf("each of %d requests took more than one fsync", attempts)
		}
	}
}

// TestSyncedBatchesKeepTheirOrder: a request may name a partition twice, and a batch that needs no
// sync must not overtake a batch that does.
func TestSyncedBatchesKeepTheirOrder(t *testing.T) {
	b := startBroker(t, nil)
	id := b.createTopic("durable", 2, map[string]*string{"flush.messages": kmsg.StringPtr("3")})
	plain := b.createTopic("plain", 1, nil)
	req := produceRequest(9, -1)
	var want []int64
	var ends [2]int64
	for _, count := range []int{3, 1, 3, 3, 1, 1, 1} {
		for i := range int32(2) {
			addRecords(req, "durable", id, i, records(protocol.BatchParams{}, count, 10))
			want = append(want, ends[i])
			ends[i] += int64(count)
		}
	}
	addRecords(req, "plain", plain, 0, records(protocol.BatchParams{}, 1, 10))
	want = append(want, 0)
	got := producedPartitions(b.dial().ask(req))
	if len(got) != len(want) {
		t.Fatalf("%d results for %d batches", len(got), len(want))
	}
	for i, p := range got {
		if p.ErrorCode != 0 || p.BaseOffset != want[i] {
			t.Errorf("batch %d: offset %d, want %d; error %d", i, p.BaseOffset, want[i], p.ErrorCode)
		}
	}
}

func TestFailedSyncIsNotAcknowledged(t *testing.T) {
	disk := vfs.NewFaulty(vfs.OS{}, nil)
	b := startBrokerOn(t, disk, nil)
	b.diskError = errors.New("disk error")
	id := b.createTopic("durable", 2, flushEachRecord())
	req := produceRequest(9, 1)
	for i := range int32(2) {
		addRecords(req, "durable", id, i, records(protocol.BatchParams{}, 1, 10))
	}
	disk.SetRule(func(op vfs.Op) *vfs.Fault {
		if syncsRecords(op) {
			return &vfs.Fault{Err: b.diskError}
		}
		return nil
	})
	for _, p := range producedPartitions(b.dial().ask(req)) {
		if p.ErrorCode == 0 {
			t.Errorf("partition %d was acknowledged", p.Partition)
		}
	}
}
