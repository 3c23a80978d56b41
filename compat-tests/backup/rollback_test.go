package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestRollback lets the previous release and this one take turns on the same disks and bucket, after clean stops and after kills.
// At the end, the previous release restores this release's backup. The scoreboard's day "rollback" has the rolling restarts.
func TestRollback(t *testing.T) {
	current, previous := world.Gregor(t), world.Previous(t)
	c := startCluster(t, pageBucket, "remote.backup.interval.ms=5000", "log.flush.offset.checkpoint.interval.ms=1000")
	l := &ledger{cluster: c}
	c.create(orders, 1)
	c.addUserAndSchema(orders)
	c.restart("KILL", current) // raises the leader epoch, which the deletion stores
	c.run("gregor kafka-topics --bootstrap-server localhost:9092 --delete --topic " + orders)
	c.create(orders, 1, "segment.bytes=20000000")
	expect(t, c.run("gregor metadata show 1.properties").output(), "first_leader_epoch", "strictSinceMs")

	for _, signal := range []string{"KILL", "TERM"} {
		l.write()
		l.awaitSnapshotInsideSegment()
		c.rollBack(signal, previous)
		l.check()
		l.write()
		c.restart(signal, current)
		l.check()
	}
	l.write()
	c.awaitBackup(orders, l.end)
	c.destroy()
	c.install(previous)
	c.restoreNodes("")
	c.install(current) // the page's last command is new, and the nodes keep running the previous release
	c.resumeDeletion()
	l.check()
	c.checkUserAndSchema(orders, linesTopic)
}

func (c *cluster) install(binary string) {
	link := filepath.Join(home(c.t, "bin"), "gregor")
	must(c.t, errors.Join(os.Remove(link), os.Symlink(binary, link)))
}

// restart ends all nodes with a signal, and starts them with a binary.
func (c *cluster) restart(signal, binary string) {
	c.t.Helper()
	c.stop(signal)
	c.startWith(binary)
}

// rollBack is restart with the step that docs/upgrading.md has for a crash.
func (c *cluster) rollBack(signal, previous string) {
	c.t.Helper()
	if c.stop(signal); signal == "KILL" {
		c.run("for n in 1 2 3; do gregor journal replay $n.properties; done")
	}
	c.startWith(previous)
}

func (c *cluster) stop(signal string) {
	c.t.Helper()
	c.run("kill -" + signal + " $(jobs -p); wait")
}

func (c *cluster) startWith(binary string) {
	c.t.Helper()
	c.install(binary)
	c.run("for n in 1 2 3; do gregor start $n.properties & done").awaitReady(3)
}

// ledger remembers the committed records of the topic orders.
type ledger struct {
	*cluster
	records []*kgo.Record
	end     int64
}

// write adds 6 MB in transactions, of which every third is aborted. That is enough for a producer snapshot inside a segment.
func (l *ledger) write() {
	cl := l.client(kgo.TransactionalID("ledger"), kgo.DefaultProduceTopic(orders), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(8<<10))
	defer cl.Close()
	for n := range 6 {
		var records []*kgo.Record
		for i := range 200 {
			records = append(records, &kgo.Record{Value: fmt.Appendf(nil, "%5000d", l.end+int64(i)), Timestamp: time.Now()})
		}
		commit := n%3 != 0
		must(l.t, errors.Join(cl.BeginTransaction(), cl.ProduceSync(limited(l.t), records...).FirstErr(),
			cl.EndTransaction(limited(l.t), kgo.TransactionEndTry(commit))))
		if l.end = records[len(records)-1].Offset + 2; commit { // after the marker
			l.records = append(l.records, records...)
		}
	}
}

func (l *ledger) awaitSnapshotInsideSegment() {
	await(l.t, "a producer snapshot among the last records", func(context.Context) error {
		files, err := filepath.Glob(filepath.Join(l.dir, "data", "1", orders+"-0", "*.snapshot"))
		return errors.Join(err, unless(len(files) > 0 && filepath.Base(files[len(files)-1]) > fmt.Sprintf("%020d", l.end-1000), "found %v", files))
	})
}

// check reads all records, and looks some up by their time.
func (l *ledger) check() {
	var got []*kgo.Record
	await(l.t, "the records", func(ctx context.Context) (err error) {
		got, err = l.committed(ctx, orders)
		return errors.Join(err, unless(len(got) >= len(l.records), "%d of %d records", len(got), len(l.records)))
	})
	if !slices.EqualFunc(got, l.records, func(a, b *kgo.Record) bool { return a.Offset == b.Offset && slices.Equal(a.Value, b.Value) }) {
		l.t.Fatalf("the %d records differ from the %d that were committed", len(got), len(l.records))
	}
	admin := kadm.NewClient(l.client())
	defer admin.Close()
	for transaction := range slices.Chunk(l.records, 200) {
		found, err := admin.ListOffsetsAfterMilli(limited(l.t), transaction[0].Timestamp.UnixMilli(), orders)
		must(l.t, errors.Join(err, found.Error()))
		// The marker of the previous transaction may have the same time.
		if offset, want := found[orders][0].Offset, transaction[0].Offset; offset != want && offset != want-1 {
			l.t.Errorf("the time of offset %d leads to offset %d", want, offset)
		}
	}
}
