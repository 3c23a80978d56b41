package storage

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestRollMakesNoSyncWaitForAFlush(t *testing.T) {
	for _, padding := range []int{0, 2 * longestJournaledTail} {
		r := newJournalRig(t, 1, 1<<20)
		r.appendAndSync(0)
		r.append(0, padding)
		r.roll(0)
		r.roll(0)
		if got := fmt.Sprint(r.countSyncs(func() { r.appendAndSync(0) })); got != "map[gregor.journal.a:1]" {
			t.Errorf("a tail of %d bytes across two rolls: %s", padding, got)
		}
		r.checkPowerCuts()

		// Recovery would drop this segment if the journal had to complete an earlier one.
		r.append(0, 2*longestJournaledTail)
		if got := fmt.Sprint(r.countSyncs(func() { r.appendAndSync(0) })); got != "map[gregor.journal.a:1]" {
			t.Errorf("a long tail before the flush of the old segments: %s", got)
		}
		r.checkPowerCuts()

		r.m.AwaitIdle()
		r.append(0, longestJournaledTail)
		if got := r.countSyncs(func() { r.appendAndSync(0) }); len(got) != 1 || got["gregor.journal.a"] > 0 {
			t.Errorf("a long tail after that flush: %v", got)
		}
		r.checkPowerCuts()
	}
}

func TestNewLogSyncsOnlyItsNamesBeforeItUsesTheJournal(t *testing.T) {
	r := newJournalRig(t, 3, 1<<20)
	r.appendAndSync(0)
	r.recreate(1)
	r.recreate(2)
	if got := fmt.Sprint(r.countSyncs(func() { r.appendAndSync(1) })); got != "map[data:1 gregor.journal.a:1 partition.metadata:1 t-1:1]" {
		t.Errorf("the first sync: %s", got)
	}
	if got := fmt.Sprint(r.countSyncs(func() { r.appendAndSync(2) })); got != "map[gregor.journal.a:1 partition.metadata:1 t-2:1]" {
		t.Errorf("the first sync of another new log: %s", got)
	}
	r.checkPowerCuts()
	r.recreate(1)
	r.appendAndSync(1)
	r.checkPowerCuts()
}

func TestNewLogsAreSyncedBeforeTheirFirstWrite(t *testing.T) {
	r := newJournalRig(t, 3, 1<<20)
	r.appendAndSync(0)
	r.recreate(1)
	r.recreate(2)
	if got := r.countSyncs(func() { r.m.syncNewLogs(r.m.dirs[0], stoppedClock()) }); len(got) > 0 {
		t.Errorf("while logs are being made: %v", got)
	}
	r.m.Tick(stoppedClock())
	if got := fmt.Sprint(r.countSyncs(func() { r.appendAndSync(1, 2) })); got != "map[gregor.journal.a:1]" {
		t.Errorf("the first sync: %s", got)
	}
	r.checkPowerCuts()
}

func TestRollByTimeSyncsNothingInTheAppend(t *testing.T) {
	r := newJournalRig(t, 1, 1<<20)
	l, began := r.logs[0], stoppedClock()
	appendAfter := func(d time.Duration) {
		params := protocol.BatchParams{BaseTimestamp: began.Add(d).UnixMilli()}
		_, err := l.AppendAsLeader(protocol.AppendBatch(nil, params, three()), AppendOptions{Version: 9, Now: began.Add(d)})
		must(t, err)
	}
	longest := time.Duration(l.Config().SegmentMs) * time.Millisecond
	appendAfter(0)
	appendAfter(longest - spareLead/2)
	r.m.AwaitIdle()
	if got := r.countSyncs(func() { appendAfter(longest + time.Second) }); len(got) > 0 || l.Segments() != 2 {
		t.Errorf("the append that leads to %d segments syncs %v", l.Segments(), got)
	}
}

func TestRoundReadsOnlyLongerTailsBack(t *testing.T) {
	r := newJournalRig(t, 1, 1<<20)
	for padding, want := range map[int]int{0: 0, longestKeptTail: 1} {
		reads := 0
		r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind == vfs.OpRead {
				reads++
			}
			return nil
		})
		r.append(0, padding)
		r.appendAndSync(0)
		r.faulty.SetRule(nil)
		if reads != want {
			t.Errorf("a tail of more than %d bytes takes %d reads", padding, reads)
		}
		r.checkPowerCuts()
	}
}

func TestTailsBeyondAFullRoundMakeTheNextRound(t *testing.T) {
	const logs = 100
	r := newJournalRig(t, logs, 64<<20)
	r.appendAndSync(0)
	var all []int
	for i := range logs {
		r.append(i, longestJournaledTail-1000)
		all = append(all, i)
	}
	if got := fmt.Sprint(r.countSyncs(func() { must(t, r.trySync(all...)) })); got != "map[gregor.journal.a:2]" {
		t.Errorf("6 MiB of short tails: %s", got)
	}
	must(t, r.checkDisk(r.mem.CrashClone(1)))
}

func TestReleaseTakesOneFsyncForEachLog(t *testing.T) {
	r := newJournalRig(t, 3, 1<<20)
	r.appendAndSync(0, 1, 2)
	got := r.countSyncs(r.m.dirs[0].journal.Erase)
	if delete(got, "gregor.journal.a"); fmt.Sprint(got) != "map[00000000000000000000.log:3]" {
		t.Errorf("a release: %v", got)
	}
	r.checkPowerCuts()
	r.m.Tick(stoppedClock().Add(2 * time.Minute))
	if l := r.logs[0]; l.RecoveryPoint() != l.LogEndOffset() {
		t.Errorf("a while later, the recovery point is %d", l.RecoveryPoint())
	}
	r.checkPowerCuts()
}

func TestBusyJournalIsNotErasedInAddition(t *testing.T) {
	r := newJournalRig(t, 1, 2*vfs.Page)
	for range 6 {
		r.appendAndSync(0)
	}
	if got := r.countSyncs(r.m.dirs[0].journal.Erase); len(got) > 0 {
		t.Errorf("after the rounds have overwritten both files: %v", got)
	}
	if all := string(journalBytes(r.mem)); strings.Count(all, "value ") > 2 {
		t.Errorf("the journal has %d records", strings.Count(all, "value "))
	}
}

func liveHeap() uint64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc
}

func TestReplayKeepsNoRecordsInMemory(t *testing.T) {
	testutil.OnlyInFull(t, "writes and replays a journal of 40 MiB")
	const rounds = 400
	dir := t.TempDir()
	opts := Options{FS: vfs.Volatile{FS: vfs.OS{}}, Dirs: []string{dir}, NodeID: 1}
	m, err := openStopped(opts)
	must(t, err)
	r := &journalRig{t: t, m: m, logs: make([]*Log, 1), written: make([][]string, 1), durable: make([]int, 1)}
	r.logs[0], err = m.CreateLogIn(dir, journalPartition(0), TopicID{7}, logconfig.Default())
	must(t, err)
	for range rounds {
		r.append(0, 100<<10)
		must(t, r.trySync(0))
	}
	r.logs[0].shut()
	m.unlock()
	r.written = nil
	must(t, vfs.WriteFileAtomic(opts.FS, dir+"/t-0/"+format.FileName(0, format.LogSuffix), nil))

	before, most, writes := liveHeap(), uint64(0), 0
	opts.FS = vfs.NewFaulty(opts.FS, func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpWrite && strings.HasSuffix(op.Name, format.LogSuffix) {
			if writes++; writes%100 == 0 {
				most = max(most, liveHeap())
			}
		}
		return nil
	})
	m, err = openStopped(opts)
	must(t, err)
	defer func() { must(t, m.Close(t.Context())) }()
	if end := m.Log(journalPartition(0)).LogEndOffset(); end != rounds || most == 0 || most > before+10<<20 {
		t.Errorf("the replay of 40 MiB has recovered %d of %d records, and the heap has grown from %d to %d bytes", end, rounds, before, most)
	}
}

func TestReplayOfAPurgedLogDoesNotRoll(t *testing.T) {
	r := newJournalRig(t, 1, 1<<20)
	for range 20 {
		r.appendAndSync(0)
	}
	r.logs[0].SetHighWatermark(20)
	must(t, errors.Join(r.logs[0].SetLogStartOffset(19), r.m.CheckpointLogStarts()))
	m, err := openJournaled(r.withoutRecords(), 1<<20)
	must(t, err)
	defer m.unlock()
	if l := m.Log(journalPartition(0)); l.Segments() != 1 || l.LogEndOffset() != 20 {
		t.Errorf("the log has %d segments, and ends at %d", l.Segments(), l.LogEndOffset())
	}
}

func TestReplayRollsASegmentThatHasNoRoom(t *testing.T) {
	r := newJournalRig(t, 1, 1<<20)
	for range 20 {
		r.append(0, 1000)
		must(t, r.trySync(0))
	}
	disk, cfg := r.withoutRecords(), logconfig.Default()
	cfg.SegmentBytes = 5000
	m, err := openStopped(Options{FS: disk, Dirs: []string{"data"}, NodeID: 1, Defaults: cfg})
	must(t, err)
	defer m.unlock()
	if segments := m.Log(journalPartition(0)).Segments(); segments != 5 {
		t.Errorf("the log has %d segments", segments)
	}
	must(t, r.checkDisk(disk.CrashClone(1)))
}

func TestReplayKeepsFewLogsOpen(t *testing.T) {
	r := newJournalRig(t, 5, 1<<20)
	r.appendAndSync(0, 1, 2, 3, 4)
	r.appendAndSync(0, 1, 2, 3, 4)
	disk := r.mem.KillClone()
	for i := range r.logs {
		must(t, vfs.WriteFileAtomic(disk, fmt.Sprintf("data/t-%d/%s", i, format.FileName(0, format.LogSuffix)), nil))
	}
	counted := &openSegmentCounter{FS: disk}
	m, err := openJournaled(counted, 1<<20)
	must(t, err)
	m.unlock()
	if most := counted.mostAtAWrite.Load(); most != 2 {
		t.Errorf("the replay has had %d segments open", most)
	}
	must(t, r.checkDisk(disk.CrashClone(1)))
}

type openSegmentCounter struct {
	vfs.FS
	open, mostAtAWrite atomic.Int32
}

type countedSegment struct {
	vfs.File
	counter *openSegmentCounter
}

func (c *openSegmentCounter) Open(name string) (vfs.File, error) {
	f, err := c.FS.Open(name)
	if err != nil || !strings.HasSuffix(name, format.LogSuffix) {
		return f, err
	}
	c.open.Add(1)
	return countedSegment{f, c}, nil
}

func (s countedSegment) WriteAt(p []byte, off int64) (int, error) {
	s.counter.mostAtAWrite.Store(max(s.counter.mostAtAWrite.Load(), s.counter.open.Load()))
	return s.File.WriteAt(p, off)
}

func (s countedSegment) Close() error {
	s.counter.open.Add(-1)
	return s.File.Close()
}

func TestShutdownRemovesAJournalThatItCannotEraseInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newJournalRig(t, 1, 16<<20)
		for range 100 {
			r.append(0, 50_000)
			must(t, r.trySync(0))
		}
		r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind != vfs.OpWrite || !strings.Contains(op.Name, "gregor.journal") {
				return nil
			}
			written := make(chan struct{})
			time.AfterFunc(time.Second, func() { close(written) })
			return &vfs.Fault{Until: written}
		})
		began := time.Now()
		must(t, r.m.Close(t.Context()))
		_, err := r.mem.Stat("data/" + format.CleanShutdownFile)
		if took := time.Since(began); took > 3*time.Second || len(journalBytes(r.mem)) > 0 || err != nil {
			t.Errorf("the shutdown took %v, and has left %d bytes of the journal; the marker: %v", took, len(journalBytes(r.mem)), err)
		}
	})
}
