package storage

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// Each fsync of a log's life fails in turn, and leaves its pages in the cache only. The operator restarts the broker, but not the
// machine. What the broker then reports as flushed has to survive a power cut.
func TestRecoveryAfterAFailedSyncDoesNotTrustTheCache(t *testing.T) {
	for _, like := range vfs.Losses {
		n := 0
		for ; ; n += testutil.Size(4, 1) {
			failed, err := restartAfterFailedSync(n, like)
			if err != nil {
				t.Errorf("%v, fsync %d, of %s: %v", like, n, failed, err)
			}
			if failed == "" {
				break
			}
		}
		if n < 15 {
			t.Errorf("only %d fsyncs failed", n)
		}
	}
}

// restartAfterFailedSync returns the name of the file whose fsync failed, or "" if there are fewer than n fsyncs.
func restartAfterFailedSync(n int, like vfs.Loss) (failed string, err error) {
	r := newCompactRig(rand.New(rand.NewPCG(5, 2)).IntN)
	r.cfg.SegmentBytes = 1000
	mem := vfs.NewMem()
	rule := vfs.FailNth(n, vfs.Fault{Err: syscall.EIO, LosesWrites: true, Like: like}, vfs.OpSync)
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
		m, err := openStopped(Options{FS: mem.CrashClone(seed), Dirs: []string{"/data"}, Defaults: r.cfg, NodeID: 1})
		if err != nil {
			return failed, fmt.Errorf("after the power cut: %w", err)
		}
		if got, err := flushedState(m.Log(compactPartition)); err != nil || !slices.Equal(got, want) {
			return failed, fmt.Errorf("after the power cut: %v\n%v, want\n%v", err, got, want)
		}
	}
	return failed, nil
}

// The journal has records whose only other copy is in pages that a failed fsync has left. The next start removes the journal.
func TestJournaledRecordsSurviveAFailedSyncOfTheirSegment(t *testing.T) {
	for _, like := range vfs.Losses {
		t.Run(like.String(), func(t *testing.T) {
			r := newJournalRig(t, 1, 1<<20)
			for range 5 {
				r.appendAndSync(0)
			}
			r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
				if op.Kind == vfs.OpSync && strings.HasSuffix(op.Name, format.LogSuffix) {
					return &vfs.Fault{Err: syscall.EIO, LosesWrites: true, Like: like}
				}
				return nil
			})
			if r.logs[0].Flush() == nil {
				t.Fatal("the flush has not failed")
			}
			r.mem = r.mem.KillClone()
			must(t, r.checkDisk(r.mem))
			r.checkPowerCuts()
		})
	}
}

func TestRecoveryWritesOnlyTheTailAgainAndSyncsNoSegment(t *testing.T) {
	r := newJournalRig(t, 2, 1<<20)
	r.append(0, 0)
	r.append(1, 0)
	must(t, errors.Join(r.logs[0].Flush(), r.logs[1].Flush(), r.m.checkpoint(r.m.dirs[0], format.RecoveryPointFile)))
	for range 100 {
		r.append(1, 0)
	}
	var got []string
	m, err := openJournaled(vfs.NewFaulty(r.mem.KillClone(), func(op vfs.Op) *vfs.Fault {
		if (op.Kind == vfs.OpWrite || op.Kind == vfs.OpSync) && strings.HasSuffix(op.Name, format.LogSuffix) {
			got = append(got, fmt.Sprint(op.Kind, " ", path.Dir(op.Name)))
		}
		return nil
	}), 1<<20)
	must(t, err)
	defer m.unlock()
	if want := []string{"write data/t-1"}; !slices.Equal(got, want) {
		t.Errorf("the start did %q, want %q", got, want)
	}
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
