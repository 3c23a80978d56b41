package replication

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// TestFollowerSyncsPartitionsTogether: with flush.messages=1 the syncs of one response overlap.
// The next fetch confirms no record before its sync.
func TestFollowerSyncsPartitionsTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 4
		fs := vfs.NewFaulty(vfs.NewMem(), nil)
		logs := disk{fs: fs, dirs: []string{"/d"}}.open(t)
		defer closeLogs(t, logs)
		cfg := logconfig.Default()
		cfg.FlushMessages = 1
		leader := &scriptedLeader{asked: make(chan FetchRequest, 1), answers: make(chan func(*FetchResponse) error)}
		f := newFetcher(leader, fetchConfig{maxBytes: 1 << 20, maxWait: time.Second, backoff: time.Second}, func() int64 { return 7 }, zerolog.Nop())
		env := ledBy1(t, 1).env
		var parts []*Partition
		var fetched []Fetched
		for i := range int32(partitions) {
			log, err := logs.CreateLogIn("/d", storage.TopicPartition{Topic: "t", Partition: i}, storage.TopicID{1}, cfg)
			if err != nil {
				t.Fatal(err)
			}
			p := newPartition(env, "t", storage.TopicID{1}, i, false, log, nil)
			mustAssign(t, p, 2, 2, 1, 2)
			f.follow(p, 2)
			parts = append(parts, p)
			fetched = append(fetched, Fetched{PartitionID: PartitionID{Topic: p.id, Partition: i}, HighWatermark: 1, Records: leadersBatch(t, 0, 1)})
		}
		var syncing atomic.Int32
		release := make(chan struct{})
		fs.SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind != vfs.OpSync || !strings.HasSuffix(op.Name, "partition.metadata") { // the first sync of a new log
				return nil
			}
			syncing.Add(1)
			return &vfs.Fault{Until: release}
		})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); f.run(ctx) }()
		defer func() { cancel(); <-done }()

		<-leader.asked
		leader.answers <- func(resp *FetchResponse) error {
			resp.Partitions = fetched
			return nil
		}
		synctest.Wait()
		if n := syncing.Load(); n != partitions || len(leader.asked) > 0 {
			t.Errorf("%d of %d syncs began, and %d fetches followed", n, partitions, len(leader.asked))
		}
		close(release)
		next := <-leader.asked
		if len(next.Partitions) != partitions {
			t.Fatalf("the next fetch names %d partitions", len(next.Partitions))
		}
		for i, at := range next.Partitions {
			if mark := parts[i].highWatermark(); at.Offset != 1 || mark != 1 {
				t.Errorf("partition %d: fetch offset %d, high watermark %d", i, at.Offset, mark)
			}
		}
	})
}
