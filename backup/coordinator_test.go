package backup

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/remote"
)

func inLab(t *testing.T, test func(t *testing.T, l *lab)) {
	synctest.Test(t, func(t *testing.T) { test(t, newLab(t, remote.NewMemory())) })
}

func TestEachRestorePointHasTheRecordsOfItsMoment(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		empty := l.point()
		l.produce(0, "a", "b")
		first := l.point()
		l.produce(0, "c")
		l.produce(1, "x")
		second := l.point()
		puts := l.bucket.Count(remote.OpPut)
		idle := l.point()
		if got := l.bucket.Count(remote.OpPut) - puts; got != 1 {
			t.Errorf("an idle cluster made %d puts for a restore point", got)
		}
		l.produce(0, "d")
		l.copyOut(0, 0)
		l.produce(0, "e")
		copied := l.point()
		must(t, l.log(0).SetLogStartOffset(2))
		l.lead(1, 2, 1)
		l.apply()
		l.produce(1, "y")
		last := l.point()
		for p, want := range map[*Point]string{empty: "|", first: "ab|", second: "abc|x", idle: "abc|x", copied: "abcde|x", last: "cde|xy"} {
			l.wantRestored(p, want)
		}
		if len(last.Bundles) != 3 { // those of e, x and y
			t.Errorf("the last restore point needs the bundles %v", last.Bundles)
		}
	})
}

// A client writes "cause" to broker 1, and after the response "effect" to broker 2, while the hold is on its way to broker 2.
func TestOnlyTheHoldKeepsAnEffectOutOfAPointWithoutItsCause(t *testing.T) {
	for holds, want := range map[bool]string{true: "|", false: "|effect"} {
		inLab(t, func(t *testing.T, l *lab) {
			written := make(chan struct{})
			l.deliver = func(message []byte, send func() []byte) ([]byte, error) {
				if !isStep(message, stepHold) {
					return send(), nil
				}
				synctest.Wait() // broker 1 holds
				first := l.brokers[1]
				if !holds {
					first.hold.Release()
				}
				go func() {
					l.produce(0, "cause")
					l.produce(1, "effect")
					close(written)
				}()
				synctest.Wait()
				return send(), nil
			}
			// This is holdAll without its check that the holds have overlapped.
			name, brokers := pointName(1, 1), []int32{1, 2}
			_, err := l.term.askAll(t.Context(), brokers, stepRequest{Step: stepHold, Point: name, HoldMs: 25}, time.Second)
			must(t, err)
			if _, err = l.term.askAll(t.Context(), brokers, stepRequest{Step: stepRelease, Point: name}, time.Second); (err == nil) != holds {
				t.Errorf("the release reported %v", err)
			}
			<-written
			a := &assembly{name: name, records: true, responses: l.term.bundleAll(t.Context(), name, map[int32]stepResponse{1: {}, 2: {}})}
			a.metadata.KVs, a.metadata.Revision, err = l.store.Get(t.Context(), "")
			must(t, err)
			p, _, err := a.assemble()
			must(t, err)
			data, err := p.encode()
			must(t, errors.Join(err, putChecked(t.Context(), l.bucket, pointsFolder(labCluster)+name, data)))
			l.wantRestored(p, want)
		})
	}
}

func TestNoRestorePointIsWrittenAfterAHoldThatEndedEarly(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.deliver = func(message []byte, send func() []byte) ([]byte, error) {
			if isStep(message, stepHold) {
				time.Sleep(26 * time.Millisecond)
			}
			return send(), nil
		}
		err := l.term.writePoint(t.Context())
		if err == nil || !strings.Contains(err.Error(), "remote.backup.hold.ms") || len(l.names("")) > 0 {
			t.Errorf("%v, and the bucket has %v", err, l.names(""))
		}
		for range holdsToRelax {
			l.point() // with twice the limit
		}
		if err := l.term.writePoint(t.Context()); !errors.Is(err, errHoldMissed) {
			t.Errorf("the limit has not come down again: %v", err)
		}
	})
}

func TestAPartitionWithoutACutKeepsItsPreviousOneAndIsNamed(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "x")
		complete := l.point()
		l.produce(0, "a")
		l.produce(1, "y")
		l.deliver = func([]byte, func() []byte) ([]byte, error) { return nil, errDown }
		l.term.previous = nil // as for a new coordinator
		p := l.point()
		l.wantRestored(p, "a|x")
		if want := []string{"t-1 ends at offset 1: " + behindNoResponse}; !slices.Equal(p.Behind(), want) || l.Image().Backup().Behind != 1 {
			t.Errorf("behind are %q", p.Behind())
		}
		chosen, err := Choose(t.Context(), l.bucket, Selection{})
		if must(t, err); chosen.Name != complete.Name {
			t.Errorf("a restore takes %s, and not the last complete restore point", chosen.Name)
		}
		time.Sleep(lookBack)
		newest := l.point()
		if chosen, err = Choose(t.Context(), l.bucket, Selection{}); err != nil || chosen.Name != newest.Name {
			t.Errorf("after %v a restore takes %v, %v", lookBack, chosen, err)
		}
		l.deliver = nil
		l.wantRestored(l.point(), "a|xy")
	})
}

func TestABrokerKeepsBundlesThatTookLongerThanSeveralRestorePoints(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "x")
		l.deliver = func(message []byte, send func() []byte) ([]byte, error) {
			response := send()
			if isStep(message, stepBundle) {
				l.deliver = func([]byte, func() []byte) ([]byte, error) { return nil, errBusy }
				return nil, errDown
			}
			return response, nil
		}
		slow := l.point()
		l.point()
		l.deliver = nil
		p := l.point()
		if l.wantRestored(p, "|x"); len(p.Bundles) != 1 || p.Bundles[0].Point != slow.Name {
			t.Errorf("the bundles are %v", p.Bundles)
		}
	})
}

func TestTheCutOfALeaderThatWasReplacedIsNotAccepted(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "x")
		l.lead(1, 2, 1) // broker 2 does not hear of it
		if err := l.term.writePoint(t.Context()); !errors.Is(err, errPartitionChanged) {
			t.Errorf("the first attempt ended with %v", err)
		}
		l.term.restarts = maxRestarts
		if p := l.point(); len(p.Behind()) != 1 {
			t.Errorf("behind are %q", p.Behind())
		}
	})
}

func TestBundlesOfFailedAttemptsLeaveNoGap(t *testing.T) {
	for _, fault := range []remote.Fault{remote.Unavailable, remote.NotStored, remote.ResponseLost} {
		for _, folder := range []string{pointsFolder(labCluster), bundlesFolder(labCluster)} {
			inLab(t, func(t *testing.T, l *lab) {
				l.produce(0, "a")
				l.point()
				l.produce(0, "b")
				l.bucket.SetRule(func(c remote.Call) remote.Fault {
					if c.Op == remote.OpPut && strings.HasPrefix(c.Name, folder) {
						return fault
					}
					return remote.NoFault
				})
				if err := l.term.writePoint(t.Context()); err == nil && len(l.term.previous.Behind()) == 0 {
					t.Errorf("the fault %v in %s was not noticed", fault, folder)
				}
				l.bucket.Fail(remote.NoFault)
				l.produce(0, "c")
				l.wantRestored(l.point(), "abc|")
			})
		}
	}
}

func TestALogThatDoesNotContinueItsKeyIsBundledWhole(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a", "lost")
		l.copyOut(0, 0)
		l.point()
		must(t, l.log(0).TruncateTo(1)) // as an unclean election does
		l.lead(0, metadata.NoLeader, 1)
		l.apply()
		l.lead(0, 1, 2)
		l.apply()
		l.produce(0, "b", "c")
		l.wantRestored(l.point(), "abc|")
	})
}

// clone returns a cluster with a copy of the metadata, which writes to the same bucket.
func (l *lab) clone(kvs []metadata.KV) *lab {
	other := newLab(l.t, l.bucket)
	for _, kv := range kvs {
		other.commit(metadata.Op{Key: kv.Key, Value: kv.Value})
	}
	return other
}

func (l *lab) wantStopped() {
	l.t.Helper()
	before := l.names("")
	for range 2 {
		if err := l.term.writePoint(l.t.Context()); err == nil || !l.Image().BucketReadOnly() || !slices.Equal(l.names(""), before) {
			l.t.Errorf("the cluster went on: %v", err)
		}
	}
}

func TestOnlyOneOfTwoClustersWritesToABucket(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.point()
		kvs, _, err := l.store.Get(t.Context(), "")
		must(t, err)
		clone := l.clone(kvs)
		clone.point()
		l.wantStopped()
		clone.point()
		must(t, l.brokers[2].TakeOver(t.Context(), false))
		l.point()
		clone.wantStopped()
		l.point()
	})
}

func TestARestoredClusterClaimsTheBucketAsItWasTold(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.point()
		restore := func(claim Claim) (*lab, error) {
			chosen, err := Choose(t.Context(), l.bucket, Selection{})
			must(t, err)
			s, _, err := chosen.Restoration(claim, time.Now())
			return l.clone(s.KVs), err
		}
		if _, err := restore(Continue); err == nil || !strings.Contains(err.Error(), "--take-over") {
			t.Errorf("a restore beside a running cluster: %v", err)
		}
		drill, err := restore(Drill)
		must(t, err)
		drill.wantStopped()
		successor, err := restore(Seize)
		must(t, err)
		l.point() // before the successor has started
		successor.point()
		l.wantStopped()
		time.Sleep(mayBeAlive)
		third, err := restore(Continue)
		must(t, err)
		third.point()
	})
}

func TestAnEmptyDirectoryIsNotTakenForTheBucket(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		must(t, l.bucket.Delete(t.Context(), pointsFolder(labCluster)+l.point().Name))
		if err := l.term.writePoint(t.Context()); !errors.Is(err, remote.ErrNotFound) || len(l.names("")) > 0 {
			t.Errorf("%v, and the bucket has %v", err, l.names(""))
		}
	})
}

func TestBundlesInAnotherBucketDoNotCount(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "x")
		l.point()
		l.brokers[2].o.Bucket = remote.NewMemory() // as if its file system were not mounted
		l.produce(1, "y")
		for range 2 {
			p := l.point()
			if l.wantRestored(p, "|x"); len(p.Behind()) != 1 {
				t.Errorf("behind are %q", p.Behind())
			}
		}
		l.brokers[2].o.Bucket = l.bucket
		p := l.point()
		if l.wantRestored(p, "|xy"); len(p.Behind()) > 0 {
			t.Errorf("after the mount, behind are %q", p.Behind())
		}
	})
}

func TestChooseGoesByTimeAndCluster(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		before := time.Now()
		first, at := l.point(), time.Now()
		l.point()
		if chosen, err := Choose(t.Context(), l.bucket, Selection{At: at}); err != nil || chosen.Name != first.Name {
			t.Errorf("%v, %v", chosen, err)
		}
		if _, err := Choose(t.Context(), l.bucket, Selection{At: before}); err == nil {
			t.Error("a restore point from after the time was chosen")
		}
		for _, name := range []string{"README", "B/points/" + first.Name, "C/id", "C/zzzzz"} {
			must(t, putChecked(t.Context(), l.bucket, name, []byte("x")))
		}
		if _, err := Choose(t.Context(), l.bucket, Selection{}); err == nil || !strings.Contains(err.Error(), labCluster+", B:") {
			t.Errorf("two clusters: %v", err)
		}
		if _, err := Choose(t.Context(), l.bucket, Selection{Cluster: "B"}); !errors.Is(err, errDamaged) {
			t.Errorf("a damaged restore point: %v", err)
		}
	})
}

func TestOnlyAnExplicitFalseOnAllBrokersEndsTheBackupOfRecords(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		l.produce(1, "x")
		const missing = "log.retention.hours=1"
		for _, step := range []struct {
			first, second string
			records       bool
		}{
			{missing, missing, false},
			{missing, "remote.backup.enable=true", true},
			{missing, missing, true},
			{"remote.backup.enable=false", missing, true},
			{"remote.backup.enable=false", "remote.backup.enable=false", false},
			{missing, missing, false},
		} {
			l.brokers[1].o.Config = configOf(t, "remote.storage.url=memory://lab", step.first)
			l.brokers[2].o.Config = configOf(t, "remote.storage.url=memory://lab", step.second)
			p := l.point()
			if p.Records != step.records || l.Image().Backup().Records != step.records || (len(p.Cuts) > 0) != step.records {
				t.Fatalf("%+v: the restore point has the cuts %v, and the metadata %+v", step, p.Cuts, l.Image().Backup())
			}
			if step.records {
				l.wantRestored(p, "a|x")
			}
		}
	})
}

func TestABackupThatNoBrokerEnablesIsLoggedOnce(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var logged strings.Builder
		l.brokers[1].o.Log = zerolog.New(zerolog.SyncWriter(&logged))
		l.brokers[1].o.Config = configOf(t, "remote.storage.url=memory://lab")
		for warnings, second := range []string{"remote.backup.enable=true", "log.retention.hours=1"} {
			l.brokers[2].o.Config = configOf(t, "remote.storage.url=memory://lab", second)
			l.point()
			l.point()
			if strings.Count(logged.String(), "set remote.backup.enable=false") != warnings {
				t.Errorf("with %s on broker 2: %s", second, logged.String())
			}
		}
	})
}

func TestTheBackupDoesNotEndWhileABrokerIsDown(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.point()
		l.brokers[1].o.Config = configOf(t, "remote.storage.url=memory://lab", "remote.backup.enable=false")
		l.put("brokers/reg/2", map[string]any{"incarnation": metadata.FormatID(metadata.ID{2}), "fenced": true})
		if !l.point().Records {
			t.Error("one broker has ended the backup")
		}
	})
}

func TestACopyOfTheBucketHasTheSameTimes(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var points []*Point
		for range 7 {
			points = append(points, l.point())
		}
		time.Sleep(time.Hour)
		copied, damaged := remote.NewMemory(), map[int]bool{0: true, 3: true, 4: true, 6: true}
		for i, p := range points {
			data, err := p.encode()
			if must(t, err); damaged[i] {
				data = data[:10]
			}
			must(t, putChecked(t.Context(), copied, pointsFolder(labCluster)+p.Name, data))
		}
		for at, want := range map[int]int{1: 1, 2: 2, 3: 2, 4: 2, 5: 5, 6: 5} {
			chosen, err := Choose(t.Context(), copied, Selection{At: points[at].taken()})
			if must(t, err); chosen.Name != points[want].Name || !chosen.Time.Equal(points[want].taken()) {
				t.Errorf("the time of the restore point %d selects %s of %v", at+1, chosen.Name, chosen.Time)
			}
			if _, source, err := chosen.Restoration(Drill, time.Now()); err != nil || source.ElapsedMs < time.Hour.Milliseconds() {
				t.Errorf("the gap in the offsets would count %d ms, %v", source.ElapsedMs, err)
			}
		}
		if _, err := Choose(t.Context(), copied, Selection{}); !errors.Is(err, errDamaged) || !strings.Contains(err.Error(), "--at "+formatTime(points[5].taken())) {
			t.Errorf("the newest restore point is damaged: %v", err)
		}
	})
}

func TestOnlyADrillOnFewerBrokersLowersMinISR(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		two := map[string]string{"min.insync.replicas": "2"}
		l.put("configs/brokers/", map[string]any{"configs": two})
		l.put("topics/t", map[string]any{"id": metadata.FormatID(labTopic), "partitions": 2, "configs": two})
		l.point()
		chosen, err := Choose(t.Context(), l.bucket, Selection{})
		must(t, err)
		for _, c := range []struct {
			claim   Claim
			brokers []int32
			want    int32
		}{{Drill, []int32{1}, 1}, {Drill, nil, 2}, {Seize, []int32{1}, 2}} {
			s, source, err := chosen.Restoration(c.claim, time.Now())
			must(t, err)
			_, ops, err := metadata.RestorationFrom(source, s.KVs, s.Revision, 1, c.brokers, time.Now())
			must(t, err)
			restored := newLab(t, l.bucket)
			restored.commit(ops...)
			img := restored.Image()
			must(t, restored.config.SetDynamic(img.Config(metadata.ConfigResource{Type: metadata.ConfigBroker}), nil))
			if got := restored.config.Topic(img.Topic("t").Configs).MinInsyncReplicas; got != c.want {
				t.Errorf("%+v: the topic has min.insync.replicas=%d", c, got)
			}
		}
	})
}

func TestAPartitionThatIsBehindKeepsItsLogStart(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "x", "y", "z")
		l.copyOut(1, 0)
		must(t, l.log(1).SetLogStartOffset(2))
		l.point()
		l.deliver = func([]byte, func() []byte) ([]byte, error) { return nil, errDown }
		l.point()
		l.wantRestored(l.point(), "|z")
	})
}

func TestANewLeaderKeepsTheRateOfItsPartition(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.point().Cuts[1].Rate = 500
		o := l.brokers[2].o
		o.Calls = rpc.New(2, l.send)
		restarted := New(o)
		l.brokers[2].Service = restarted
		go restarted.writeBundles(t.Context())
		for _, want := range []int64{500, 0} {
			if got := l.point().Cuts[1].Rate; got != want {
				t.Errorf("the rate is %d, want %d", got, want)
			}
		}
	})
}

// slowBundles is a bucket in which each bundle takes two thirds of the coordinator's timeout.
type slowBundles struct{ remote.Store }

func (s slowBundles) Put(ctx context.Context, name string, body io.Reader, size int64) error {
	time.Sleep(bundleTimeout * 2 / 3)
	return s.Store.Put(ctx, name, body, size)
}

func TestTheCoordinatorWaitsForABrokerThatMakesProgress(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.brokers[2].o.Bucket = slowBundles{l.bucket}
		l.produce(1, slices.Repeat([]string{strings.Repeat("x", 1_000_000)}, bundleBytes/1_000_000+2)...)
		asked := make(chan error)
		before := l.Image()
		time.AfterFunc(time.Minute+bundleTimeout, func() { asked <- l.brokers[2].replaceCoordinator(t.Context(), before) })
		if p := l.point(); len(p.Behind()) > 0 || len(p.Bundles) != 2 {
			t.Errorf("the restore point has the bundles %v, and behind are %q", p.Bundles, p.Behind())
		}
		if err := <-asked; err != nil || l.Image().Backup().Deputy != 0 {
			t.Errorf("a deputy has tried to replace the coordinator: %v", err)
		}
	})
}

func TestARestorePointLacksTheNamesOfFailedAttempts(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.bucket.SetRule(func(c remote.Call) remote.Fault {
			if c.Op == remote.OpPut {
				return remote.Full
			}
			return remote.NoFault
		})
		if err := l.term.writePoint(t.Context()); !errors.Is(err, remote.ErrFull) {
			t.Fatal(err)
		}
		l.bucket.Fail(remote.NoFault)
		if p := l.point(); !slices.Equal(p.image.Backup().Noted, []string{p.Name}) {
			t.Errorf("the restore point has the state %+v", p.image.Backup())
		}
	})
}

func TestTheEndOfATopicThatWasLeftOutDoesNotBecomeItsLogStart(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "x", "y")
		for _, leftOut := range []string{"true", "false"} {
			l.put("topics/t", map[string]any{"id": metadata.FormatID(labTopic), "partitions": 2, "configs": map[string]string{"remote.log.copy.disable": leftOut}})
			l.apply()
			l.point()
			l.deliver = func([]byte, func() []byte) ([]byte, error) { return nil, errDown }
		}
		if cut := l.term.previous.Cuts[1]; cut.Start != 0 || cut.Latest != 2 {
			t.Errorf("the cut is %+v", cut)
		}
	})
}
