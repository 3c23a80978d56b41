package balancer

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// unequalDisks makes /full look 90% used, and all other directories empty.
type unequalDisks struct{ vfs.FS }

func (unequalDisks) Usage(dir string) (total, usable int64, err error) {
	if dir == "/full" {
		return 100 * gib, 10 * gib, nil
	}
	return 100 * gib, 100 * gib, nil
}

func openLocal(w *world, files vfs.FS, dirs ...string) *Local {
	logs, err := storage.Open(storage.Options{Dirs: dirs, FS: files, Now: time.Now, ClusterID: "lab", NodeID: 1})
	if err != nil {
		w.t.Fatal(err)
	}
	return &Local{NodeID: 1, Config: w.values, Image: w.Image, Logs: logs, Now: time.Now, DirDegradation: func(string) metadata.Degradation { return metadata.Healthy }}
}

func (l *Local) create(w *world, dir string, partition int32) (storage.TopicPartition, *storage.Log) {
	tp := storage.TopicPartition{Topic: "t", Partition: partition}
	log, err := l.Logs.CreateLogIn(dir, tp, w.Image().Topic("t").ID, logconfig.Default())
	if err != nil {
		w.t.Fatal(err)
	}
	return tp, log
}

func TestOnlyObsoleteLogsAreDeleted(t *testing.T) {
	inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 1)
		files := vfs.NewMem()
		l := openLocal(w, files, "/d")
		for _, setAside := range []func(storage.TopicPartition) error{l.Logs.StrayLog, l.Logs.StrayObsoleteLog, l.Logs.StrayLog} {
			if tp, _ := l.create(w, "/d", 0); setAside(tp) != nil {
				t.Fatal("the log was not set aside")
			}
		}
		l.Logs.Close(t.Context())
		time.Sleep(keepObsolete - time.Minute)
		l = openLocal(w, files, "/d")
		defer l.Logs.Close(t.Context())
		expect := func(when string, want int) {
			l.tend(t.Context())
			l.Logs.Tick(time.Now())
			l.Logs.AwaitIdle()
			entries, _ := files.List("/d")
			if logs := slices.DeleteFunc(entries, func(e vfs.Info) bool { return !strings.HasPrefix(e.Name, "t-0") }); len(logs) != want {
				t.Errorf("%s: %v", when, logs)
			}
		}
		expect("within a day", 3)
		time.Sleep(time.Minute)
		w.set(0, "log.deletion.paused", "true")
		expect("while deletion is paused", 3)
		w.set(0, "log.deletion.paused", "false")
		w.set(0, pausedKey, "true") // stops only moves
		expect("after a day", 2)
		expect("later", 2)
	})
}

func TestReplicasLeaveAFillingDirectoryUnlessAnOperatorChoseIt(t *testing.T) {
	inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 2)
		l := openLocal(w, unequalDisks{vfs.NewMem()}, "/full", "/empty")
		defer l.Logs.Close(t.Context())
		for n := range int32(2) {
			tp, log := l.create(w, "/full", n)
			if _, err := log.AppendAsFollower(protocol.AppendBatch(nil, protocol.BatchParams{}, []protocol.Record{{Value: []byte("x")}}), 0); err != nil {
				t.Fatal(err)
			}
			if n == 0 {
				l.Logs.Prefer(tp, "/full")
			}
		}
		var moved []placedLog
		l.MoveReplica = func(_ context.Context, topic string, n int32, dir string) error {
			moved = append(moved, placedLog{TopicPartition: storage.TopicPartition{Topic: topic, Partition: n}, dir: dir})
			return nil
		}
		if l.tend(t.Context()); moved != nil {
			t.Errorf("with balancer.mode=off: %v", moved)
		}
		w.set(0, modeKey, balance.ModeHeal)
		if r := l.Report(ReportRequest{}); r.DirExcess > 0 {
			t.Errorf("the broker can help itself: %+v", r)
		}
		healthy := l.DirDegradation
		l.DirDegradation = func(dir string) metadata.Degradation {
			return map[string]metadata.Degradation{"/empty": metadata.OnProbation}[dir]
		}
		l.tend(t.Context())
		if r := l.Report(ReportRequest{}); moved != nil || r.DirExcess != 15*gib || !slices.Equal(r.InHighDir[metadata.FormatID(w.Image().Topic("t").ID)], []int{1}) {
			t.Errorf("with the other directory on probation: %v, %+v", moved, r)
		}
		l.DirDegradation = healthy
		l.tend(t.Context())
		l.tend(t.Context())
		if len(moved) != 1 || moved[0].Partition != 1 || moved[0].dir != "/empty" {
			t.Error(moved)
		}
	})
}

// sharedDisk is a volume of 64 GiB, of which another program uses some.
type sharedDisk struct {
	vfs.FS
	used atomic.Int64
}

func (d *sharedDisk) Usage(string) (total, usable int64, err error) {
	return 64 * gib, 64*gib - d.used.Load(), nil
}

func TestAPlanSeesWhatWasJustWritten(t *testing.T) {
	inWorld(t, 1, balance.ModeOff, func(t *testing.T, w *world) {
		disk := &sharedDisk{FS: vfs.NewMem()}
		l := openLocal(w, disk, "/d")
		defer l.Logs.Close(t.Context())
		disk.used.Store(44 * gib)
		if d := l.Report(ReportRequest{Sizes: true}).Disks[0]; d.Free != 20*gib {
			t.Errorf("%+v", d)
		}
	})
}

func TestAReportHasTheLogsThatAreBehind(t *testing.T) {
	inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 1, 2, 1)
		l := openLocal(w, vfs.NewMem(), "/a", "/b")
		defer l.Logs.Close(t.Context())
		l.create(w, "/b", 0)
		w.lag(1, "t")
		if r := l.Report(ReportRequest{}); !slices.Equal(r.Behind[metadata.FormatID(w.Image().Topic("t").ID)], [][3]int64{{0, 0, 1}}) {
			t.Errorf("%+v", r)
		}
	})
}

func TestAReportCountsPreallocatedSegments(t *testing.T) {
	inWorld(t, 1, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 1, 1)
		l := openLocal(w, vfs.NewMem(), "/d")
		defer l.Logs.Close(t.Context())
		id, cfg := w.Image().Topic("t").ID, logconfig.Default()
		cfg.Preallocate, cfg.SegmentBytes = true, 1<<20
		if _, err := l.Logs.CreateLogIn("/d", storage.TopicPartition{Topic: "t"}, id, cfg); err != nil {
			t.Fatal(err)
		}
		if r := l.Report(ReportRequest{Sizes: true}); r.Logs[metadata.FormatID(id)][0][1] != 1<<20 || l.movableLogs()[0].size != 1<<20 {
			t.Errorf("%+v, %v", r, l.movableLogs())
		}
	})
}

func TestObsoleteLogsGiveWayToHealing(t *testing.T) {
	inWorld(t, 4, balance.ModeHeal, func(t *testing.T, w *world) {
		w.create("t", 1, 2, 3, 4)
		w.alter(1, func(m *machine) { m.obsolete = 800*gib - 1 })
		w.stop(4)
		l := openLocal(w, vfs.NewMem(), "/d")
		defer l.Logs.Close(t.Context())
		if tp, _ := l.create(w, "/d", 0); l.Logs.StrayObsoleteLog(tp) != nil {
			t.Fatal("the log was not set aside")
		}
		for _, asked := range []int32{2, 1} {
			l.Report(ReportRequest{NeedsRoom: []int32{asked}})
			if l.tend(t.Context()); (l.Logs.ObsoleteLogs() == nil) != (asked == l.NodeID) {
				t.Errorf("broker %d needs room: %v", asked, l.Logs.ObsoleteLogs())
			}
		}
		w.pass(35 * time.Minute)
		w.expect("idle 1 1 1 0")
	})
}

func TestBrokersFollowTheModeInTheControllersFile(t *testing.T) {
	inWorld(t, 1, balance.ModeOff, func(t *testing.T, w *world) {
		w.stopControllers()
		w.AlterConfigs(t.Context(), []metadata.ConfigAlteration{{
			Resource: metadata.ConfigResource{Type: metadata.ConfigBroker}, Ops: []metadata.ConfigOp{{Key: modeKey, Kind: metadata.ConfigDelete}},
		}}, false)
		for _, heals := range []bool{true, false} {
			w.balancers[100].observe()
			if err := w.balancers[100].remember(t.Context(), heals); err != nil || settingsOf(w.values).movesBetweenDirs(w.Image()) != heals {
				t.Errorf("%+v, %v", w.Image().BalancerMemory(), err)
			}
		}
	})
}

func TestAMoveBetweenDirectoriesEndsBeforeItsTargetIsFull(t *testing.T) {
	for from, to := range map[string]string{"/full": "/empty", "/empty": "/full"} {
		inWorld(t, 1, balance.ModeHeal, func(t *testing.T, w *world) {
			w.create("t", 1, 1)
			l := openLocal(w, unequalDisks{vfs.NewMem()}, from, to)
			defer l.Logs.Close(t.Context())
			_, log := l.create(w, from, 0)
			if _, err := l.Logs.BeginAutomaticMove(log, to); err != nil {
				t.Fatal(err)
			}
			cancelled := false
			l.MoveReplica = func(context.Context, string, int32, string) error {
				cancelled = true
				return nil
			}
			if l.tend(t.Context()); cancelled != (to == "/full") {
				t.Errorf("the move to %s: cancelled %v", to, cancelled)
			}
		})
	}
}

func grow(t *testing.T, log *storage.Log, bytes int) {
	batch := protocol.AppendBatch(nil, protocol.BatchParams{}, []protocol.Record{{Key: []byte("k"), Value: make([]byte, bytes)}})
	protocol.Batch(batch).SetBaseOffset(log.LogEndOffset())
	if _, err := log.AppendAsFollower(batch, 0); err != nil {
		t.Fatal(err)
	}
}

func TestAMoveBetweenDirectoriesThatProducersOutrunIsLeftToOtherBrokers(t *testing.T) {
	for _, compact := range []bool{true, false} {
		inWorld(t, 1, balance.ModeHeal, func(t *testing.T, w *world) {
			w.create("t", 1, 1)
			l := openLocal(w, unequalDisks{vfs.NewMem()}, "/full", "/empty")
			defer l.Logs.Close(t.Context())
			l.setReserve(l.Logs.Space("/full").FreeBytes - 100_000)
			cfg := logconfig.Default()
			cfg.Compact = compact
			log, err := l.Logs.CreateLogIn("/full", storage.TopicPartition{Topic: "t"}, w.Image().Topic("t").ID, cfg)
			if err != nil {
				t.Fatal(err)
			}
			var move *storage.Move
			l.MoveReplica = func(_ context.Context, _ string, _ int32, dir string) (err error) {
				if dir == log.Dir() {
					return move.Abandon()
				}
				move, err = l.Logs.BeginAutomaticMove(log, dir)
				return err
			}
			for _, step := range []struct {
				bytes int
				after time.Duration
				moves bool
			}{{1, 0, true}, {1000, 0, true}, {60_000, 0, !compact}, {1, targetTimeout, false}, {1, afterShed, false}} {
				grow(t, log, step.bytes)
				time.Sleep(step.after)
				if l.tend(t.Context()); (l.Logs.Moves() != nil) != step.moves {
					t.Fatalf("compact %v, %+v: %v", compact, step, l.Logs.Moves())
				}
			}
			if r := l.Report(ReportRequest{}); len(r.InHighDir) == 0 {
				t.Errorf("%+v", r)
			}
		})
	}
}

func (l *Local) setReserve(bytes int64) {
	l.Logs.SetSpaceLimits(storage.SpaceLimits{MinFreeBytes: bytes})
	time.Sleep(time.Second)
	l.Logs.Tick(time.Now())
	l.Logs.AwaitIdle()
}

func TestADirectoryWithALargeReserveDeletesItsObsoleteLogs(t *testing.T) {
	inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 1, 2, 3)
		l := openLocal(w, unequalDisks{vfs.NewMem()}, "/full")
		defer l.Logs.Close(t.Context())
		w.set(0, highKey, "95")
		if tp, _ := l.create(w, "/full", 0); l.Logs.StrayObsoleteLog(tp) != nil {
			t.Fatal("the log was not set aside")
		}
		l.setReserve(6 * gib)
		if l.tend(t.Context()); l.Logs.ObsoleteLogs() != nil {
			t.Error("the log is still there")
		}
	})
}

func TestOnlyAnOperatorsMoveIsResumedAndKeepsItsLogInPlace(t *testing.T) {
	inWorld(t, 1, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 4, 1)
		files := vfs.NewMem()
		l := openLocal(w, files, "/a", "/b")
		for n, begin := range slices.Repeat([]func(*storage.Log, string) (*storage.Move, error){l.Logs.BeginMove, l.Logs.BeginAutomaticMove}, 2) {
			_, log := l.create(w, "/a", int32(n))
			move, err := begin(log, "/b")
			if err != nil || move.Copy(t.Context()) != nil {
				t.Fatal("the log was not copied: ", err)
			}
			if n < 2 {
				move.Leave()
			} else if _, err := move.Switch(); err != nil || move.Finish() != nil {
				t.Fatal("the log was not moved: ", err)
			}
		}
		if logs := l.movableLogs(); len(logs) != 3 || slices.ContainsFunc(logs, func(p placedLog) bool { return p.Partition == 2 }) {
			t.Errorf("movable: %v", logs)
		}
		l.Logs.Close(t.Context())
		l = openLocal(w, files, "/a", "/b")
		defer l.Logs.Close(t.Context())
		if left := l.Logs.Leftovers(); len(left) != 1 || left[storage.TopicPartition{Topic: "t"}] != "/b" {
			t.Errorf("resumed: %v", left)
		}
	})
}
