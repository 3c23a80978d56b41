package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/journal"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// journalRig has several logs in one directory, and knows what their syncs have promised.
type journalRig struct {
	t      *testing.T
	mem    *vfs.Mem
	faulty *vfs.Faulty
	m      *Manager
	logs   []*Log
	// written has the values of each log's records, one in each batch, and durable how many of them a sync has confirmed.
	written [][]string
	durable []int
	epoch   int32
	values  int
}

// longestJournaledTail is lower than the default, so that the logs stay small.
const longestJournaledTail = 64 << 10

func journalPartition(i int) TopicPartition { return TopicPartition{Topic: "t", Partition: int32(i)} }

func openJournaled(fs vfs.FS, fileBytes int64, dirs ...string) (*Manager, error) {
	limits := defaultThresholds()
	limits.journalFileBytes, limits.journaledTail, limits.replayedAtOnce = fileBytes, longestJournaledTail, 2
	return openStopped(Options{FS: fs, Dirs: append([]string{"data"}, dirs...), NodeID: 1, thresholds: limits})
}

// newJournalRig returns flushed logs, whose next short tails use the journal.
func newJournalRig(t *testing.T, logs int, fileBytes int64, moreDirs ...string) *journalRig {
	t.Helper()
	r := &journalRig{t: t, mem: vfs.NewMem(), logs: make([]*Log, logs), written: make([][]string, logs), durable: make([]int, logs)}
	r.faulty = vfs.NewFaulty(r.mem, nil)
	var err error
	r.m, err = openJournaled(r.faulty, fileBytes, moreDirs...)
	must(t, err)
	for i := range logs {
		r.create(i)
		must(t, r.logs[i].Flush())
	}
	return r
}

func (r *journalRig) create(i int) {
	cfg := logconfig.Default()
	cfg.SegmentBytes = 256 << 10
	var err error
	r.logs[i], err = r.m.CreateLogIn("data", journalPartition(i), TopicID{7}, cfg)
	must(r.t, err)
}

func (r *journalRig) append(i, padding int) {
	r.values++
	value := fmt.Sprintf("value %d.%s", r.values, strings.Repeat("x", padding))
	r.written[i] = append(r.written[i], value)
	batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: stoppedClock().UnixMilli()}, []protocol.Record{{Value: []byte(value)}})
	_, err := r.logs[i].AppendAsLeader(batch, AppendOptions{LeaderEpoch: r.epoch, Version: 9})
	must(r.t, err)
}

// roll appends a record that begins a new segment. The old segment is flushed only by AwaitIdle.
func (r *journalRig) roll(i int) {
	cfg := r.logs[i].Config()
	tiny := cfg
	tiny.SegmentBytes = 150
	r.logs[i].SetConfig(tiny)
	r.append(i, 0)
	r.logs[i].SetConfig(cfg)
}

// trySync syncs some logs in one round.
func (r *journalRig) trySync(logs ...int) (err error) {
	var waits []*SyncWait
	for _, i := range logs {
		waits = append(waits, r.logs[i].BeginSync())
	}
	var confirmed []int
	for n, w := range waits {
		if failure := w.Wait(); failure != nil {
			err = failure
		} else {
			confirmed = append(confirmed, logs[n])
		}
	}
	r.m.awaitSyncs()
	for _, i := range confirmed {
		if r.durable[i] = len(r.written[i]); r.logs[i].Durable() != int64(r.durable[i]) {
			r.t.Errorf("log %d is durable up to %d after a sync of %d records", i, r.logs[i].Durable(), r.durable[i])
		}
	}
	return err
}

func (r *journalRig) appendAndSync(logs ...int) {
	r.t.Helper()
	for _, i := range logs {
		r.append(i, 0)
	}
	must(r.t, r.trySync(logs...))
}

func (r *journalRig) truncate(i, to int) {
	r.durable[i] = min(r.durable[i], to)
	must(r.t, r.logs[i].TruncateTo(int64(to)))
	r.m.awaitSyncs()
	r.written[i] = r.written[i][:to]
	r.epoch++
}

func (r *journalRig) recreate(i int) {
	r.durable[i] = 0
	must(r.t, r.m.DeleteLog(journalPartition(i)))
	r.m.takingOut.Wait()
	must(r.t, r.mem.SyncDir("data")) // or a power cut could bring the deleted log back
	r.create(i)
	r.m.awaitSyncs()
	r.written[i] = nil
}

func storedValues(l *Log) (values []string, err error) {
	if l == nil {
		return nil, nil
	}
	batches, err := readAll(l, 1<<20)
	for _, b := range batches {
		values = append(values, string(b[bytes.Index(b, []byte("value ")):len(b)-1]))
	}
	return values, err
}

// checkDisk starts on a disk, and requires a prefix of each log that has all confirmed records.
func (r *journalRig) checkDisk(disk *vfs.Mem) error {
	m, err := openJournaled(disk, 1<<20, r.m.DirPaths()[1:]...)
	if err != nil {
		return err
	}
	defer m.unlock()
	for i, written := range r.written {
		got, err := storedValues(m.Log(journalPartition(i)))
		if err != nil {
			return err
		}
		if len(got) < r.durable[i] || len(got) > len(written) || !slices.Equal(got, written[:len(got)]) {
			return fmt.Errorf("log %d has %.12q; %d of %.12q were confirmed", i, got, r.durable[i], written)
		}
	}
	return nil
}

func (r *journalRig) checkPowerCuts() {
	r.t.Helper()
	for seed := range uint64(20) {
		must(r.t, r.checkDisk(r.mem.CrashClone(seed)))
	}
}

// countSyncs returns the fsyncs of files during work, by the last element of their names.
func (r *journalRig) countSyncs(work func()) map[string]int {
	counts := map[string]int{}
	r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir {
			counts[op.Name[strings.LastIndexByte(op.Name, '/')+1:]]++
		}
		return nil
	})
	work()
	r.faulty.SetRule(nil)
	return counts
}

func (r *journalRig) failJournal(kind vfs.OpKind, fault vfs.Fault) {
	r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == kind && strings.Contains(op.Name, "gregor.journal") {
			return &fault
		}
		return nil
	})
}

func journalFilesIn(dir string) [2]string {
	return [2]string{dir + "/" + journal.Files[0], dir + "/" + journal.Files[1]}
}

func journalBytes(disk vfs.FS) (all []byte) {
	for _, name := range journalFilesIn("data") {
		data, _ := format.ReadFile(disk, name, 256<<20) // a missing file has no bytes
		all = append(all, data...)
	}
	return all
}

// awaitSyncs returns when no round and no release is running.
func (m *Manager) awaitSyncs() {
	for _, d := range m.dirs {
		d.journal.AwaitIdle()
	}
}

// The power is cut before every operation on the journal and before every fsync, and a second time during the start that follows.
func TestPowerCutAtEveryWriteAndSyncOfTheJournal(t *testing.T) {
	for seed := range seedCount(8) {
		rng, r := rand.New(rand.NewPCG(seed, 3)), newJournalRig(t, 3, 4*vfs.Page)
		cuts := 0
		r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind != vfs.OpSync && op.Kind != vfs.OpSyncDir && !strings.Contains(op.Name, "gregor.journal") {
				return nil
			}
			cuts++
			if err := r.checkDisk(cutDuringStart(r.mem.CrashClone(seed<<32+uint64(cuts)), cuts%3*cuts%97)); err != nil {
				t.Errorf("seed %d, cut %d, before %+v: %v", seed, cuts, op, err)
			}
			return nil
		})
		for range 40 {
			switch i, kind := rng.IntN(3), rng.IntN(20); {
			case t.Failed():
				return
			case kind < 2 && len(r.written[i]) > 0:
				r.truncate(i, max(len(r.written[i])-1-rng.IntN(3), 0))
			case kind == 2:
				r.recreate(i)
			case kind == 3:
				r.m.dirs[0].journal.Erase()
			case kind == 4:
				r.append(i, longestJournaledTail)
			case kind == 5:
				r.roll(i)
			case kind == 6:
				r.m.AwaitIdle()
			case kind < 9:
				r.append(i, rng.IntN(2*vfs.Page))
			default:
				r.appendAndSync(rng.Perm(3)[i:]...)
			}
		}
		if r.m.dirs[0].journal.Switches() < 2 {
			t.Errorf("seed %d has used no file of the journal twice", seed)
		}
	}
}

// cutDuringStart returns what a power cut before an operation of the start leaves. With 0, or beyond the start, the disk is unchanged.
func cutDuringStart(disk *vfs.Mem, operation int) *vfs.Mem {
	if operation == 0 {
		return disk
	}
	used, left := disk.KillClone(), disk
	m, err := openJournaled(vfs.NewFaulty(used, func(op vfs.Op) *vfs.Fault {
		if op.Index == operation {
			left = used.CrashClone(uint64(operation))
		}
		return nil
	}), 1<<20)
	if err == nil { // otherwise the caller's start fails too
		m.unlock()
	}
	return left
}

func TestShortTailsShareOneFsync(t *testing.T) {
	r := newJournalRig(t, 3, 1<<20)
	r.appendAndSync(0)
	if got := fmt.Sprint(r.countSyncs(func() { r.appendAndSync(0, 1, 2) })); got != "map[gregor.journal.a:1]" {
		t.Errorf("three short tails: %s", got)
	}
	r.append(1, longestJournaledTail)
	if got := fmt.Sprint(r.countSyncs(func() { r.appendAndSync(1) })); got != "map[00000000000000000000.log:1]" {
		t.Errorf("a long tail: %s", got)
	}
	if got := r.countSyncs(func() { must(t, r.trySync(0, 1, 2)) }); len(got) > 0 {
		t.Errorf("no tail: %v", got)
	}
	r.appendAndSync(1)
	r.checkPowerCuts()
}

func TestCleanShutdownLeavesOnlyZerosForTheNextStart(t *testing.T) {
	r := newJournalRig(t, 2, 1<<20)
	r.appendAndSync(0, 1)
	size := len(journalBytes(r.mem))
	must(t, r.m.Close(t.Context()))
	checkpoint, err := format.ReadFile(r.mem, "data/"+format.RecoveryPointFile, format.SmallFileLimit)
	must(t, err)
	if left := journalBytes(r.mem.CrashClone(1)); !bytes.Equal(left, make([]byte, size)) || bytes.Contains(checkpoint, []byte("gregor:journal")) {
		t.Errorf("the journal has %d of %d bytes, or not only zeros, or its mark is in %q", len(left), size, checkpoint)
	}
	if has, err := journal.NeedsReplay(r.mem.CrashClone(1), "data"); has || err != nil {
		t.Errorf("HasJournal: %t, %v", has, err)
	}

	r.m, err = openJournaled(r.faulty, 1<<20)
	must(t, err)
	r.logs = r.m.Logs()
	r.appendAndSync(0)
	if got := fmt.Sprint(r.countSyncs(func() { r.appendAndSync(1) })); got != "map[gregor.journal.a:1]" {
		t.Errorf("the first tail after a clean start: %s", got)
	}
	all := journalBytes(r.mem)
	if used := len(bytes.TrimRight(all, "\x00")); len(all) != size || (used+vfs.Page-1)/vfs.Page != 3 {
		t.Errorf("after the start, %d of %d bytes are used", used, len(all))
	}
	r.checkPowerCuts()
}

// A follower never syncs, and its first sync as a leader must not take a flush.
func TestFollowersLogIsReadyForTheJournalAfterAWhile(t *testing.T) {
	r := newJournalRig(t, 2, 1<<20)
	r.appendAndSync(0)
	r.recreate(1)
	r.append(1, 0)
	r.m.Tick(stoppedClock().Add(2 * time.Minute))
	r.appendAndSync(0)
	if got := fmt.Sprint(r.countSyncs(func() { r.appendAndSync(1) })); got != "map[gregor.journal.b:1]" {
		t.Errorf("the first sync: %s", got)
	}
	r.checkPowerCuts()
}

// A process that is killed between the write and the fsync of a release leaves a first page that is erased only in the page cache.
func TestPowerCutBringsNoFileOfAKilledProcessBack(t *testing.T) {
	r := newJournalRig(t, 1, 1<<20)
	r.appendAndSync(0)
	r.m.dirs[0].journal.Erase()
	r.appendAndSync(0) // in the second file, with a later generation than the next process begins with
	r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpSync && strings.HasSuffix(op.Name, journal.Files[1]) {
			return &vfs.Fault{Err: syscall.EINTR}
		}
		return nil
	})
	r.m.dirs[0].journal.Erase()
	r.m.unlock()

	var err error
	r.m, err = openJournaled(r.mem, 1<<20)
	must(t, err)
	r.logs = r.m.Logs()
	must(t, r.logs[0].Flush())
	r.appendAndSync(0)
	r.checkPowerCuts()
}

func TestStartAfterAKillWritesNoOldTailAgain(t *testing.T) {
	for _, c := range []struct {
		caching, rewrites bool
		periods           int
	}{{false, true, 0}, {false, false, 1}, {true, true, 1}, {true, false, 2}} {
		r := newJournalRig(t, 1, 1<<20)
		cfg := r.logs[0].Config()
		cfg.WriteCaching = c.caching
		r.logs[0].SetConfig(cfg)
		r.append(0, 0)
		must(t, r.m.checkpoint(r.logs[0].dir, format.RecoveryPointFile))
		for n := range c.periods {
			r.m.Tick(stoppedClock().Add(time.Duration(n+1) * 2 * time.Minute))
		}
		rewrites := false
		_, err := openJournaled(vfs.NewFaulty(r.mem.KillClone(), func(op vfs.Op) *vfs.Fault {
			rewrites = rewrites || op.Kind == vfs.OpWrite && strings.HasSuffix(op.Name, format.LogSuffix)
			return nil
		}), 1<<20)
		if must(t, err); rewrites != c.rewrites {
			t.Errorf("%+v: the start writes to the segment: %v", c, rewrites)
		}
	}
}

// The records of the journal may be only in the page cache after a kill, and the start takes the journal out of use.
func TestPowerCutAfterAKillLosesNoSyncedRecord(t *testing.T) {
	r := newJournalRig(t, 2, 1<<20)
	r.appendAndSync(0, 1)
	r.m.unlock()
	var err error
	r.m, err = openJournaled(r.faulty, 1<<20)
	must(t, err)
	requireJournalOutOfUse(t, r.mem)
	r.checkPowerCuts()
	for period := range 2 {
		r.m.Tick(stoppedClock().Add(time.Duration(period+1) * (journal.EraseInterval + time.Second)))
	}
	if bytes.Contains(journalBytes(r.mem), []byte("value ")) {
		t.Error("the journal keeps records of the earlier process")
	}
}

func TestRecordsLeaveTheJournalWithinThreePeriods(t *testing.T) {
	for rounds := range 12 { // the files are in each state when the load ends
		r := newJournalRig(t, 2, 4*vfs.Page)
		for range rounds + 1 {
			r.appendAndSync(0, 1)
		}
		if !bytes.Contains(journalBytes(r.mem), []byte("value ")) {
			t.Fatal("the journal has no record")
		}
		for period := range 3 {
			r.m.Tick(stoppedClock().Add(time.Duration(period+1) * (journal.EraseInterval + time.Second)))
		}
		if left := bytes.Trim(journalBytes(r.mem.CrashClone(1)), "\x00"); len(left) > 0 {
			t.Errorf("after %d rounds, the journal keeps %.40q", rounds+1, left)
		}
		if got := r.countSyncs(r.m.dirs[0].journal.Erase); len(got) > 0 {
			t.Errorf("an idle journal syncs %v", got)
		}
		r.checkPowerCuts()
	}
}

// withoutRecords returns the disk after a power cut that has taken all records from the first segment of log 0.
func (r *journalRig) withoutRecords() *vfs.Mem {
	disk := r.mem.KillClone()
	must(r.t, vfs.WriteFileAtomic(disk, "data/t-0/"+format.FileName(0, format.LogSuffix), nil))
	return disk
}

func recoveredValues(t *testing.T, disk *vfs.Mem) []string {
	t.Helper()
	m, err := openJournaled(disk, 1<<20)
	must(t, err)
	defer m.unlock()
	values, err := storedValues(m.Log(journalPartition(0)))
	must(t, err)
	requireJournalOutOfUse(t, disk)
	return values
}

func requireJournalOutOfUse(t *testing.T, disk *vfs.Mem) {
	t.Helper()
	if names, err := journal.FilesInUse(disk.CrashClone(1), "data"); len(names) > 0 || err != nil {
		t.Errorf("the start has left %v in use: %v", names, err)
	}
}

func TestJournalIsNotReplayedAfterAnotherProgramHasRun(t *testing.T) {
	r := newJournalRig(t, 1, 1<<20)
	r.appendAndSync(0)
	for name, c := range map[string]struct {
		change  func(disk *vfs.Mem) error
		records int
	}{
		"no other program":           {func(*vfs.Mem) error { return nil }, 1},
		"the checkpoint was removed": {func(disk *vfs.Mem) error { return disk.Remove("data/" + format.RecoveryPointFile) }, 1},
		"another program has written the checkpoint": {func(disk *vfs.Mem) error {
			return vfs.WriteFileAtomic(disk, "data/"+format.RecoveryPointFile, []byte("0\n1\nt 0 0\n"))
		}, 0},
		"another program was shut down": {func(disk *vfs.Mem) error {
			return vfs.WriteFileAtomic(disk, "data/"+format.CleanShutdownFile, format.EncodeCleanShutdown(format.CleanShutdown{BrokerEpoch: 1}))
		}, 0},
	} {
		disk := r.withoutRecords()
		must(t, c.change(disk))
		if got := recoveredValues(t, disk); len(got) != c.records {
			t.Errorf("%s: the log has %q", name, got)
		}
	}
}

func TestDamagedJournalLeavesAPrefixOfEachLog(t *testing.T) {
	r := newJournalRig(t, 2, 1<<20)
	for _, i := range []int{0, 1, 0, 0} { // one round in each page after the first
		r.appendAndSync(i)
	}
	for page, records := range []int{0, 0, 3, 1, 2} {
		disk := r.withoutRecords()
		f, err := disk.Open(journalFilesIn("data")[0])
		must(t, err)
		must(t, errors.Join(vfs.WriteFull(f, []byte("rot"), int64(page)*vfs.Page+20), f.Close()))
		var logged strings.Builder
		must(t, ReplayJournals(Options{FS: disk.KillClone(), Dirs: []string{"data"}, NodeID: 1, Log: zerolog.New(&logged)}))
		if damaged := strings.Contains(logged.String(), "the journal is damaged"); damaged != (page < 4) { // the last round may have been torn
			t.Errorf("page %d: damaged is %t", page, damaged)
		}
		if got := recoveredValues(t, disk); !slices.Equal(got, r.written[0][:records]) {
			t.Errorf("page %d: the log has %q", page, got)
		}
	}
}

func TestFullDiskStopsOnlyTheJournal(t *testing.T) {
	for _, kind := range []vfs.OpKind{vfs.OpCreate, vfs.OpWrite} {
		r := newJournalRig(t, 2, 1<<20)
		r.failJournal(kind, vfs.Fault{Err: syscall.ENOSPC})
		r.appendAndSync(0, 1)
		if err := r.logs[0].Err(); err != nil {
			t.Errorf("%s: the directory has failed: %v", kind, err)
		}
		r.checkPowerCuts()
	}
}

// The flush waits a minute for a descriptor, so the time is simulated.
func TestJournalStaysUntilItsLogsAreFlushed(t *testing.T) { synctest.Test(t, testJournalStays) }

func testJournalStays(t *testing.T) {
	r := newJournalRig(t, 1, 2*vfs.Page)
	r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpCreate && strings.Contains(op.Name, format.EpochFile) {
			return &vfs.Fault{Err: syscall.EMFILE}
		}
		return nil
	})
	r.appendAndSync(0)
	r.roll(0) // so that the release needs a flush
	r.appendAndSync(0)
	r.checkPowerCuts()
	if inUse, err := journal.FilesInUse(r.mem, "data"); r.m.dirs[0].journal.Switches() != 1 || len(inUse) != 2 || err != nil {
		t.Errorf("after %d switches, %v are in use: %v", r.m.dirs[0].journal.Switches(), inUse, err)
	}
	r.faulty.SetRule(nil)
	r.m.dirs[0].journal.Erase()
	r.appendAndSync(0)
	if n := r.m.dirs[0].journal.Switches(); n != 2 {
		t.Errorf("with descriptors, the journal has switched %d times", n)
	}
	r.checkPowerCuts()
}

func TestFailedFsyncIsNeverFollowedByASuccess(t *testing.T) {
	for name, padding := range map[string]int{"gregor.journal": 0, format.LogSuffix: longestJournaledTail} {
		r := newJournalRig(t, 2, 1<<20)
		r.appendAndSync(0, 1)
		failed := false
		r.faulty.SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind != vfs.OpSync || !strings.Contains(op.Name, name) || failed {
				return nil
			}
			failed = true
			return &vfs.Fault{Err: syscall.EIO, LosesWrites: true}
		})
		r.append(0, padding)
		r.append(1, 0)
		for _, i := range []int{0, 0, 1} {
			if err := r.trySync(i); !errors.Is(err, kerr.KafkaStorageError) || r.logs[i].Durable() != 1 {
				t.Errorf("%s: log %d is durable up to %d after %v", name, i, r.logs[i].Durable(), err)
			}
		}
		r.checkPowerCuts()
	}
}

func TestLogThatMovesBackGetsNoRecordsFromItsFormerStay(t *testing.T) {
	r := newJournalRig(t, 1, 1<<20, "other")
	move := func(to string) {
		mv, err := r.m.BeginMove(r.logs[0], to)
		must(t, err)
		must(t, mv.Copy(t.Context()))
		r.logs[0], err = mv.Switch()
		must(t, err)
		must(t, mv.Finish())
	}
	r.appendAndSync(0)
	r.appendAndSync(0)
	move("other")
	r.truncate(0, 1)
	move("data")
	r.checkPowerCuts()
}

func TestPurgeSurvivesAPowerCutAfterSyncStart(t *testing.T) {
	for _, caching := range []bool{false, true} {
		r := newJournalRig(t, 1, 1<<20)
		cfg := r.logs[0].Config()
		cfg.WriteCaching = caching
		r.logs[0].SetConfig(cfg)
		r.appendAndSync(0)
		r.appendAndSync(0)
		r.logs[0].SetHighWatermark(2)
		must(t, errors.Join(r.logs[0].SetLogStartOffset(1), r.logs[0].SyncStart()))
		for seed := range uint64(20) {
			disk := r.mem.CrashClone(seed)
			reboot(disk)
			if got := recoveredValues(t, disk); len(got) == 1 == caching {
				t.Fatalf("with write.caching=%t, the log has %q", caching, got)
			}
		}
	}
}
