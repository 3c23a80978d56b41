package storage

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// Each fsync of a log's life fails in turn, and leaves its pages in the cache only. The operator restarts the broker, but not the
// machine. What the broker then reports as flushed has to survive a power cut.
func TestRecoveryAfterAFailedSyncDoesNotTrustTheCache(t *testing.T) {
	n := 0
	for ; ; n++ {
		failed, err := restartAfterFailedSync(n)
		if err != nil {
			t.Errorf("fsync %d, of %s: %v", n, failed, err)
		}
		if failed == "" {
			break
		}
	}
	if n < 15 {
		t.Errorf("only %d fsyncs failed", n)
	}
}

// restartAfterFailedSync returns the name of the file whose fsync failed, or "" if there are fewer than n fsyncs.
func restartAfterFailedSync(n int) (failed string, err error) {
	r := newCompactRig(rand.New(rand.NewPCG(5, 2)).IntN)
	r.cfg.SegmentBytes = 1000
	mem := vfs.NewMem()
	rule := vfs.FailNth(n, vfs.Fault{Err: syscall.EIO, LosesWrites: true}, vfs.OpSync)
	err = r.openOn(vfs.NewFaulty(mem, func(op vfs.Op) *vfs.Fault {
		fault := rule(op)
		if fault != nil {
			failed = op.Name
		}
		return fault
	}))
	for i := 0; i < 30 && err == nil; i++ {
		if err = r.append(); err == nil && i%4 == 3 {
			err = r.l.Flush()
		}
		r.m.AwaitIdle()
	}
	if r.m != nil {
		err = r.m.Close(context.Background())
	}
	if failed == "" {
		return "", err
	}

	if err := r.openOn(mem); err != nil {
		return failed, fmt.Errorf("restart: %w", err)
	}
	if err := r.appendData(-1, false); err != nil {
		return failed, err
	}
	if err := r.l.Flush(); err != nil {
		return failed, err
	}
	want, err := flushedState(r.l)
	if err != nil {
		return failed, err
	}
	for seed := range uint64(3) {
		m, err := Open(Options{FS: mem.CrashClone(seed), Dirs: []string{"/data"}, Defaults: r.cfg, NodeID: 1})
		if err != nil {
			return failed, fmt.Errorf("after the power cut: %w", err)
		}
		if got, err := flushedState(m.Log(compactPartition)); err != nil || !slices.Equal(got, want) {
			return failed, fmt.Errorf("after the power cut: %v\n%v, want\n%v", err, got, want)
		}
	}
	return failed, nil
}

// flushedState describes what a log shows to consumers and producers.
func flushedState(l *Log) ([]string, error) {
	l.SetHighWatermark(l.LogEndOffset())
	records, err := readCommitted(l, 1<<20)
	state := []string{fmt.Sprint(l.ID(), l.LogEndOffset(), l.LastStableOffset())}
	for _, p := range l.ActiveProducers() {
		state = append(state, fmt.Sprint("producer ", p.ProducerID, p.LastSequence))
	}
	for _, rec := range records {
		state = append(state, fmt.Sprint(rec.offset))
	}
	return state, err
}
