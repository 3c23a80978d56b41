package upgrade

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// Release 0.9.0 has other journal files, and takes a file above 32 MiB for damaged. COMPAT(0.9)

// journaledBroker is a single broker with two log directories. All but its first record have been made durable by the journal of one.
type journaledBroker struct {
	harness.Cluster
	t       *testing.T
	node    *harness.Broker
	records int
	segment string
	// synced is the size of the segment with the first record.
	synced int64
}

func startJournaledBroker(t *testing.T, binary string, records int) *journaledBroker {
	t.Helper()
	dirs := t.TempDir()
	node, err := harness.NewGregor(binary, t.TempDir(), "schema.registry.address=", "log.dirs="+dirs+"/one,"+dirs+"/two")
	must(t, err)
	j := &journaledBroker{Cluster: harness.Cluster{Nodes: []*harness.Broker{node}}, t: t, node: node}
	j.StartFor(t)
	must(t, j.CreateTopic(limited(t), harness.Topic{Name: "orders", Partitions: 1}))
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Addr), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	must(t, err)
	defer client.Close()
	for ; j.records < records; j.records++ {
		must(t, client.ProduceSync(limited(t), &kgo.Record{Topic: "orders", Value: bytes.Repeat([]byte("v"), 50_000)}).FirstErr())
		if j.records == 0 {
			segments, err := filepath.Glob(dirs + "/*/orders-0/*.log")
			must(t, err)
			info, err := os.Stat(segments[0])
			must(t, err)
			j.segment, j.synced = segments[0], info.Size()
		}
	}
	return j
}

// cutPower takes what the segment may have only in the page cache.
func (j *journaledBroker) cutPower() {
	j.t.Helper()
	j.Kill()
	must(j.t, os.Truncate(j.segment, j.synced))
}

func (j *journaledBroker) hasAllRecordsWith(binary string) {
	j.t.Helper()
	j.node.Use(binary)
	must(j.t, j.node.Start())
	records, err := j.Read(limited(j.t), harness.ReadOptions{}, "orders")
	must(j.t, err)
	if log := j.node.Log(); len(records) != j.records || strings.Contains(log, `"level":"error"`) {
		j.t.Fatalf("read %d of %d records:\n%s", len(records), j.records, log)
	}
}

// recordsOfALargeJournal fill 40 MB.
const recordsOfALargeJournal = 800

func TestPreviousReleaseStartsAfterACleanStop(t *testing.T) {
	j := startJournaledBroker(t, world.Gregor(t), recordsOfALargeJournal)
	for _, binary := range []string{world.Previous(t), world.Gregor(t)} {
		must(t, j.node.Stop())
		j.hasAllRecordsWith(binary)
	}
}

func TestPreviousReleaseStartsAfterAPowerCutOnlyWithAReplay(t *testing.T) {
	j := startJournaledBroker(t, world.Gregor(t), recordsOfALargeJournal)
	j.cutPower()
	j.node.Use(world.Previous(t))
	if err := j.node.Start(); err == nil || !strings.Contains(j.node.Log(), "gregor.journal.0: is a directory") {
		t.Fatalf("without a replay, the start ends with %v:\n%s", err, j.node.Log())
	}
	must(t, harness.Run(".", world.Gregor(t), "journal", "replay", j.node.File()))
	j.hasAllRecordsWith(world.Previous(t))
}

func TestJournalOfThePreviousReleaseIsReplayed(t *testing.T) {
	j := startJournaledBroker(t, world.Previous(t), 20)
	j.cutPower()
	j.hasAllRecordsWith(world.Gregor(t))
}
