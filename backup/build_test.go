package backup

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// filled returns a restore point with "abc|xy". "ab" is in an object, and the rest is in three bundles.
func (l *lab) filled() (p *Point, object string) {
	l.produce(0, "a", "b")
	object = l.copyOut(0, 0)
	l.produce(1, "x")
	l.point()
	l.produce(0, "c")
	l.produce(1, "y")
	return l.point(), object
}

func TestABuildThatIsKilledAtAnyRequestLeavesNoPartialLog(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		p, _ := l.filled()
		for request, done := int64(1), false; !done; request++ {
			disk := vfs.NewMem()
			r := l.restorer(p, openLogs(t, disk, 1))
			var requests atomic.Int64
			var killed *vfs.Mem
			l.bucket.SetRule(func(remote.Call) remote.Fault {
				if requests.Add(1) == request {
					killed = disk.CrashClone(uint64(request))
				}
				return remote.NoFault
			})
			must(t, r.BuildLogs(t.Context()))
			l.bucket.Fail(remote.NoFault)
			if done = killed == nil; done {
				killed = disk.CrashClone(0)
			}
			logs := openLogs(t, killed, 1)
			if got := describe(t, logs); done && got != "abc|xy" || !done && got != "?|?" {
				t.Errorf("a power cut at request %d left %q", request, got)
			}
			must(t, l.restorer(p, logs).BuildLogs(t.Context()))
			if got := describe(t, logs); got != "abc|xy" || logs.Dirs()[0].Strays.Strays > 0 {
				t.Errorf("after a power cut at request %d the logs have %q", request, got)
			}
		}
	})
}

func TestABuildThatIsKilledOrStoppedKeepsWhatItHasDownloaded(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		p, object := l.filled()
		disk := vfs.NewMem()
		var killed *vfs.Mem
		ctx, stop := context.WithCancel(t.Context())
		kill := sync.OnceFunc(func() { killed = disk.KillClone(); stop() })
		l.bucket.SetRule(func(c remote.Call) remote.Fault {
			if !strings.HasPrefix(c.Name, bundlesFolder(labCluster)) {
				return remote.NoFault
			}
			kill()
			return remote.Unavailable
		})
		if err := l.restorer(p, openLogs(t, disk, 1)).BuildLogs(ctx); !errors.Is(err, context.Canceled) {
			t.Fatalf("a stopped build returned %v", err)
		}
		l.bucket.Fail(remote.NoFault)
		l.markBucket()
		must(t, l.bucket.Delete(t.Context(), object))
		for name, left := range map[string]*vfs.Mem{"kill": killed, "stop": disk.KillClone()} {
			logs := openLogs(t, left, 1)
			must(t, l.restorer(p, logs).BuildLogs(t.Context()))
			if got := describe(t, logs); got != "abc|xy" {
				t.Errorf("after a %s, the logs have %q", name, got)
			}
		}
	})
}

func TestABuildWaitsForABucketThatIsDown(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		p, _ := l.filled()
		var requests atomic.Int64
		l.bucket.SetRule(func(remote.Call) remote.Fault {
			if n := requests.Add(1); n > 2 && n < 20 {
				return remote.Unavailable
			}
			return remote.NoFault
		})
		l.wantRestored(p, "abc|xy")

		r := l.restorer(p, openLogs(t, vfs.NewMem(), 1))
		ctx, stop := context.WithCancel(t.Context())
		l.bucket.SetRule(func(remote.Call) remote.Fault {
			stop()
			return remote.Unavailable
		})
		if err := r.BuildLogs(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("a stopped build returned %v", err)
		}
	})
}

func TestAPartitionWithAMissingOrDamagedObjectGetsNoLog(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.markBucket()
		p, object := l.filled()
		if findings, err := p.Check(t.Context(), l.bucket, "", true); len(findings) > 0 || err != nil {
			t.Errorf("an intact bucket has the findings %q, %v", findings, err)
		}
		for name, want := range map[string]struct{ logs, finding string }{
			object: {"?|xy", "t-0: the offsets 0 to 1"},
			bundlesFolder(labCluster) + p.Bundles[0].name(): {"abc|?", "t-1: "},
			bundlesFolder(labCluster) + p.Bundles[1].name(): {"?|xy", "t-0: "},
		} {
			intact, err := remote.ReadAll(t.Context(), l.bucket, name, 1<<20)
			must(t, err)
			damaged := [][]byte{nil, intact[:len(intact)-1]}
			for _, position := range []int{5, len(intact) - 3} {
				flipped := append([]byte(nil), intact...)
				flipped[position] ^= 1
				damaged = append(damaged, flipped)
			}
			for _, content := range damaged {
				must(t, l.bucket.Delete(t.Context(), name))
				if content != nil {
					must(t, putChecked(t.Context(), l.bucket, name, content))
				}
				l.wantRestored(p, want.logs)
				if findings, err := p.Check(t.Context(), l.bucket, "", true); len(findings) != 1 || !strings.HasPrefix(findings[0], want.finding) || err != nil {
					t.Errorf("%s: the check found %q, %v", name, findings, err)
				}
			}
			must(t, putChecked(t.Context(), l.bucket, name, intact))
		}
	})
}

func TestALongerLogSurvivesAndAShorterOneIsCompleted(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		l.produce(1, "x", "y")
		older := l.point()
		l.produce(0, "b")
		newer := l.point()
		logs := openLogs(t, vfs.NewMem(), 1)
		for _, p := range []*Point{older, newer, older} {
			must(t, l.restorer(p, logs).BuildLogs(t.Context()))
		}
		if got := describe(t, logs); got != "ab|xy" || logs.SetAside(storage.TopicPartition{Topic: "t"}, storage.TopicID(labTopic)) != "" {
			t.Errorf("the logs have %q", got)
		}
		r := l.restorer(older, logs)
		for range 2 {
			must(t, r.SkipOffsets(t.Context(), func(string) bool { return false }))
		}
		if got, end := describe(t, logs), logs.Logs()[1].LogEndOffset(); got != "ab|xy.." || end != 2+skipMargin {
			t.Errorf("after the skip the logs have %q, and t-1 ends at %d", got, end)
		}
	})
}

// An operator restores with --at, finds that the time was too early, and restores again on the same directories.
func TestALogFromAnEarlierRestorePointIsBuiltAgain(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		l.produce(1, "x")
		older := l.point()
		l.produce(0, "b")
		newer := l.point()
		logs := openLogs(t, vfs.NewMem(), 1)
		for _, p := range []*Point{older, newer} {
			r := l.restorer(p, logs)
			must(t, r.BuildLogs(t.Context()))
			must(t, r.SkipOffsets(t.Context(), func(string) bool { return false }))
		}
		if got := describe(t, logs); got != "ab..|x.." {
			t.Errorf("the logs have %q", got)
		}
	})
}

// The restore point ends with a record of epoch 2, in the epoch 4. The surviving log has other records there.
func TestTheUncommittedRecordsOfADeposedLeaderAreSetAside(t *testing.T) {
	for _, copied := range []bool{false, true} {
		for epoch, want := range map[int32]string{0: "ab|", 3: "ab|", 5: "a..|"} { // the leader of epoch 5 was elected later
			inLab(t, func(t *testing.T, l *lab) {
				l.produce(0, "a")
				logs := openLogs(t, vfs.NewMem(), 1)
				must(t, l.restorer(l.point(), logs).BuildLogs(t.Context()))
				for offset := int64(1); offset < 3; offset++ {
					_, err := logs.Logs()[0].AppendAsFollower(emptyBatch(offset, epoch), epoch)
					must(t, err)
				}
				l.lead(0, 1, 2)
				l.apply()
				if l.produce(0, "b"); copied {
					l.copyOut(0, 0)
				}
				l.lead(0, 1, 4)
				l.apply()
				must(t, l.restorer(l.point(), logs).BuildLogs(t.Context()))
				if got := describe(t, logs); got != want {
					t.Errorf("copied: %t, epoch %d: the logs have %q", copied, epoch, got)
				}
			})
		}
	}
}

func (l *lab) leaveOut() {
	l.put("topics/t", map[string]any{
		"id": metadata.FormatID(labTopic), "partitions": 2, "configs": map[string]string{"remote.log.copy.disable": "true"},
	})
	l.apply()
}

func TestARestoreDoesNotGoBackForATopicThatIsLeftOut(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.leaveOut()
		l.produce(1, "x")
		l.point()
		l.deliver = func([]byte, func() []byte) ([]byte, error) { return nil, errDown }
		newest := l.point()
		chosen, err := Choose(t.Context(), l.bucket, Selection{})
		if must(t, err); chosen.Name != newest.Name {
			t.Errorf("a restore takes %s instead of %s", chosen.Name, newest.Name)
		}
	})
}

func TestAShorterLogOfATopicThatIsLeftOutStays(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		logs := openLogs(t, vfs.NewMem(), 1)
		must(t, l.restorer(l.point(), logs).BuildLogs(t.Context())) // stands for a log that has lost its end
		l.produce(0, "b")
		l.leaveOut()
		p := l.point()
		l.wantRestored(p, "|")
		must(t, l.restorer(p, logs).BuildLogs(t.Context()))
		if got := describe(t, logs); got != "a|" {
			t.Errorf("the logs have %q", got)
		}
	})
}

func TestABrokerNamesTheLogsThatAreNewerThanTheRestorePoint(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		older := l.point()
		l.produce(0, "b")
		newer := l.point()
		logs := openLogs(t, vfs.NewMem(), 1)
		for _, p := range []*Point{newer, older} {
			var logged strings.Builder
			r := l.restorer(p, logs)
			r.o.Log = zerolog.New(&logged)
			must(t, r.BuildLogs(t.Context()))
			if strings.Contains(logged.String(), `"first":["t-0"]`) != (p == older) {
				t.Errorf("the restore point %d logs %q", numberOf(p.Name), logged.String())
			}
		}
		must(t, logs.Logs()[0].SetLogStartOffset(1))
		var logged strings.Builder
		r := l.restorer(newer, logs)
		r.o.Log = zerolog.New(&logged)
		if must(t, r.BuildLogs(t.Context())); !strings.Contains(logged.String(), `"first":["t-0"]`) {
			t.Errorf("with a log that has deleted records, the restore logs %q", logged.String())
		}
	})
}

func TestOnlyTheRestorePointsOfThisReleaseMoveCommittedOffsets(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		logs := openLogs(t, vfs.NewMem(), 1)
		r := l.restorer(l.point(), logs)
		must(t, r.BuildLogs(t.Context()))
		gapOf := func() *metadata.Gap {
			reports := []metadata.ReportedLog{{Name: "t", PartitionID: metadata.PartitionID{Topic: labTopic}, LogEnd: metadata.LogEnd{Offset: 1}}}
			must(t, r.CompareWithPoint(t.Context(), reports, func(string) bool { return false }))
			return reports[0].Gap
		}
		if gap := gapOf(); gap == nil || gap.From != 1 {
			t.Errorf("the gap is %+v", gap)
		}
		if r.point.MovesOffsets = false; gapOf() != nil {
			t.Error("a restore point of release 0.4.0 moves committed offsets")
		}
	})
}

func TestSkipPassesWhatTheLostClusterMayHaveUsed(t *testing.T) {
	restored, newest := Cut{End: 100, Latest: 110, Rate: 1}, Cut{End: 5000, Latest: 5010, Rate: 50}
	if got, want := skipTo(restored, newest, 60_000), int64(5010+skipMargin+2*50*60); got != want {
		t.Errorf("%d, want %d", got, want)
	}
	if got := skipTo(Cut{Rate: 1 << 62}, Cut{}, 1<<62); got != skipMargin+maxSkip {
		t.Errorf("absurd figures give %d", got)
	}
}
