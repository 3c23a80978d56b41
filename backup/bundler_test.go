package backup

import (
	"testing"
	"time"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

type emptyCluster struct{ Cluster }

func (emptyCluster) Image() *metadata.Image { return metadata.Empty() }

// A transaction is open at the cut, commits, and is compacted before its batch is bundled. The batch has lost only its flag.
func TestCompactionOfATransactionThatWasOpenAtTheCutIsNoticed(t *testing.T) {
	cfg := logconfig.Default()
	cfg.Compact, cfg.SegmentBytes = true, 100
	logs := openLogs(t, vfs.NewMem(), 1)
	log, err := logs.CreateLogIn("/d", storage.TopicPartition{Topic: "t"}, labTopic, cfg)
	must(t, err)
	must(t, log.EnableCompactionRules())
	now := time.Now().UnixMilli()
	params := protocol.BatchParams{BaseTimestamp: now, Transactional: true, Producer: &protocol.Producer{ID: 7, BaseSequence: -1}}
	for _, batch := range [][]byte{
		protocol.AppendBatch(nil, params, []protocol.Record{{Key: []byte("k"), Value: []byte("v")}}),
		protocol.AppendControlBatch(nil, protocol.ControlParams{TimestampMs: now, ProducerID: 7, Type: protocol.ControlCommit}),
	} {
		checked, err := log.Check(batch, storage.AppendOptions{Origin: storage.Coordinator})
		must(t, err)
		_, err = log.AppendChecked(checked, 0)
		must(t, err)
	}
	log.SetHighWatermark(2)
	logs.AwaitIdle()
	if logs.Clean(time.Now()) != 1 {
		t.Fatal("the log was not compacted")
	}
	b, cut := &bundler{o: &Options{Cluster: emptyCluster{}}}, heldPartition{log: log}
	for offset, want := range map[int64]bool{1: true, 2: false} {
		if cut.Offset = offset; b.mayBeCompacted(cut, 0, false) != want {
			t.Errorf("with a cut at %d: %v", offset, !want)
		}
	}
}

// A starting broker responds to the coordinator before it has applied any metadata to its partitions.
func TestStartingBrokerReportsNoPartitions(t *testing.T) {
	partitions := replication.New(replication.Options{Config: config.Defaults(), Now: time.Now, NodeID: 1, Logs: openLogs(t, vfs.NewMem(), 1)})
	defer partitions.Close()
	b := &bundler{o: &Options{Cluster: emptyCluster{}}}
	if a, err := b.write(t.Context(), &bundleJob{hold: partitions.Hold(time.Minute)}); err != nil || len(a.Reports) > 0 {
		t.Errorf("%+v, %v", a, err)
	}
}
