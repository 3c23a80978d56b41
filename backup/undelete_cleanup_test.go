package backup

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/remote"
)

// undeleteLab is a lab whose brokers build logs, and which plays the controller of an undelete. Each hook that is set runs once.
type undeleteLab struct {
	*lab
	remote.Store
	beforeDownload, beforeCreation, beforeDelete func()
	hooks                                        sync.Mutex
	// losesLogs is a broker that does not install the logs that it has built, or 0.
	losesLogs int32
}

func (u *undeleteLab) runOnce(hook *func()) {
	u.hooks.Lock()
	f := *hook
	*hook = nil
	u.hooks.Unlock()
	if f != nil {
		f()
	}
}

func (u *undeleteLab) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	if strings.HasPrefix(name, bundlesFolder(labCluster)) {
		u.runOnce(&u.beforeDownload)
	}
	return u.Store.Get(ctx, name, offset, length)
}

func (u *undeleteLab) Delete(ctx context.Context, name string) error {
	u.runOnce(&u.beforeDelete)
	return u.Store.Delete(ctx, name)
}

func (u *undeleteLab) Await(ctx context.Context, met func(*metadata.Image) bool) (err error) {
	for err == nil && !met(u.Image()) {
		err = backoff.Sleep(ctx, 5*time.Second)
	}
	return err
}

func (u *undeleteLab) Undelete(_ context.Context, asked metadata.Undeletion) (metadata.TopicResult, error) {
	u.runOnce(&u.beforeCreation)
	var err error
	for _, a := range asked.Topic.Assignment {
		if id := a.Replicas[0]; id != u.losesLogs {
			tp := storage.TopicPartition{Topic: asked.Topic.Name, Partition: a.Partition}
			_, failure := u.brokers[id].logs.CreateLogIn("/d", tp, storage.TopicID(asked.Topic.ID), logconfig.Default())
			err = errors.Join(err, failure)
		}
	}
	u.create(asked.Topic.Name, asked.Topic.ID, asked.Tiers)
	return metadata.TopicResult{}, err
}

// create makes a topic without leaders, so that restore points have what its tier keys say.
func (u *undeleteLab) create(name string, id metadata.ID, tiers []metadata.UndeletedTier) {
	for _, t := range tiers {
		t.Key.Folder = t.Folder
		u.commit(metadata.PutTier(metadata.PartitionID{Topic: id, Partition: t.Partition}, t.Key, 0).Op)
	}
	for n := range 2 {
		u.put(fmt.Sprintf("parts/%s/%d", metadata.FormatID(id), n), map[string]any{"leader": metadata.NoLeader, "replicas": []int32{9}})
	}
	u.put("topics/"+name, map[string]any{"id": metadata.FormatID(id), "partitions": 2})
	u.term.restarts = maxRestarts
}

// withDeletedTopic runs a test shortly before the last restore point of the topic t expires. t-0 has one record in a tiered
// object, and one in a bundle.
func withDeletedTopic(t *testing.T, test func(t *testing.T, u *undeleteLab)) {
	withDeletedReplicas(t, []int32{1}, test)
}

// withDeletedReplicas is withDeletedTopic with the given replicas of t-0.
func withDeletedReplicas(t *testing.T, replicas []int32, test func(t *testing.T, u *undeleteLab)) {
	inLab(t, func(t *testing.T, l *lab) {
		l.markBucket()
		u := &undeleteLab{lab: l, Store: l.bucket}
		l.config = configOf(t, "remote.storage.url=memory://lab", "remote.backup.enable=true", fmt.Sprint("remote.storage.keep.ms=", labKeep.Milliseconds()))
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		for _, b := range l.brokers {
			b.o.Config, b.o.Bucket, b.o.Cluster, b.o.Logs, b.o.IsOwnTopic = l.config, u, u, b.logs, func(string) bool { return false }
			running.Go(func() { b.runBuilds(t.Context(), &running) })
		}
		l.produce(0, "a")
		l.copyOut(0, 0)
		key := *l.Image().Tier(labTopic, 0)
		key.Tiered = true
		l.commit(metadata.PutTier(metadata.PartitionID{Topic: labTopic}, key, 0).Op)
		l.apply()
		l.produce(0, "b")
		l.put("parts/"+metadata.FormatID(labTopic)+"/0", map[string]any{"leader": 1, "replicas": replicas, "isr": []int32{1}})
		l.point()
		l.commit(metadata.Op{Kind: metadata.OpDelete, Key: "topics/t"})
		l.apply()
		l.point()
		time.Sleep(labKeep - 2*time.Minute - 10*time.Second) // two restore points take two minutes and their requests
		l.point()
		test(t, u)
	})
}

// runBuilds is Run without the coordinator.
func (s *Service) runBuilds(ctx context.Context, running *sync.WaitGroup) {
	for {
		select {
		case job := <-s.builds:
			running.Go(func() { s.runBuild(ctx, job) })
		case <-ctx.Done():
			return
		}
	}
}

// expire lets the restore points of the deleted topic expire, in less time than the lease of a build.
func (u *undeleteLab) expire() {
	time.Sleep(11 * time.Second)
	u.point()
}

// tryCleanUp is for a hook, which does not run in the goroutine of the test.
func (u *undeleteLab) tryCleanUp() {
	if _, err := u.term.cleanUpOnce(u.t.Context(), labKeep); err != nil {
		u.t.Error(err)
	}
}

// undelete fails the test if the undelete creates a topic that lacks objects.
func (u *undeleteLab) undelete() error {
	_, err := u.brokers[2].Undelete(u.t.Context(), UndeleteRequest{Topic: "t"})
	u.wantNoLoss()
	return err
}

func (u *undeleteLab) wantNoLoss() {
	if losses, err := findLosses(u.t.Context(), u.bucket, u.Image(), u.term.o.Verify); len(losses) > 0 || err != nil {
		u.t.Errorf("the undeleted topic lacks objects: %v, %v", losses, err)
	}
}

func TestACleanupWaitsForASlowUndelete(t *testing.T) {
	for name, hook := range map[string]func(*undeleteLab) *func(){
		"download": func(u *undeleteLab) *func() { return &u.beforeDownload },
		"creation": func(u *undeleteLab) *func() { return &u.beforeCreation },
	} {
		t.Run(name, func(t *testing.T) {
			withDeletedTopic(t, func(t *testing.T, u *undeleteLab) {
				*hook(u) = func() {
					u.expire()
					u.tryCleanUp()
				}
				must(t, u.undelete())
				time.Sleep(buildLease)
				u.point()
				if u.cleanUp() == 0 {
					t.Error("the cleanup still waits after the undelete")
				}
				u.wantNoLoss()
			})
		})
	}
}

// A build that hangs in a call, as on a stalled disk, cannot be cancelled.
func TestACleanupDoesNotWaitForAnAbandonedBuildThatHangs(t *testing.T) {
	withDeletedTopic(t, func(t *testing.T, u *undeleteLab) {
		stall := make(chan struct{})
		defer close(stall)
		u.beforeDownload = func() { <-stall }
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := u.brokers[2].Undelete(ctx, UndeleteRequest{Topic: "t"}); err == nil {
			t.Fatal("the undelete has succeeded")
		}
		time.Sleep(2 * buildLease)
		if u.point(); u.cleanUp() == 0 {
			t.Error("the cleanup still waits")
		}
	})
}

// chooseEarly begins an undelete, which stops when it has chosen its restore point. finish lets it go on, and returns its result.
func (u *undeleteLab) chooseEarly() (finish func() error) {
	chosen, resume, result := make(chan struct{}), make(chan struct{}), make(chan error)
	stop := func() {
		close(chosen)
		<-resume
	}
	u.brokers[2].o.Now = func() time.Time { // Undelete reads the clock before it orders the builds
		u.runOnce(&stop)
		return time.Now()
	}
	go func() { result <- u.undelete() }()
	<-chosen
	return func() error {
		close(resume)
		return <-result
	}
}

func TestAnUndeleteThatOvertakesACleanupKeepsItsObjects(t *testing.T) {
	for name, pause := range map[string]time.Duration{"its builds are kept": 0, "its builds have ended": 2 * buildLease} {
		t.Run(name, func(t *testing.T) {
			withDeletedTopic(t, func(t *testing.T, u *undeleteLab) {
				finish := u.chooseEarly()
				u.expire()
				u.beforeDelete = func() {
					must(t, finish())
					time.Sleep(pause)
				}
				u.tryCleanUp()
				if u.wantNoLoss(); u.Image().Topic("t") == nil {
					t.Error("the topic is not back")
				}
			})
		})
	}
}

func TestAnUndeleteAfterTheCleanupCreatesNothing(t *testing.T) {
	withDeletedTopic(t, func(t *testing.T, u *undeleteLab) {
		finish := u.chooseEarly()
		u.expire()
		u.tryCleanUp()
		if err := finish(); err == nil || u.Image().Topic("t") != nil {
			t.Errorf("the undelete ended with %v", err)
		}
	})
}

func TestAnUndeleteThatACleanupHasMissedCreatesNothing(t *testing.T) {
	withDeletedTopic(t, func(t *testing.T, u *undeleteLab) {
		first := u.names(pointsFolder(labCluster))[0]
		u.beforeDownload = func() {
			time.Sleep(5 * time.Second) // until both brokers have read the restore point
			_ = u.bucket.Delete(t.Context(), first)
		}
		if err := u.undelete(); err == nil || !strings.Contains(err.Error(), "expired") || u.Image().Topic("t") != nil {
			t.Errorf("the undelete ended with %v", err)
		}
	})
}

// The undeleted topic needs objects that the restore points before it did not need, and then lets them expire.
func TestTheRestorePointsOfAnUndeletedTopicKeepTheirObjects(t *testing.T) {
	withDeletedTopic(t, func(t *testing.T, u *undeleteLab) {
		must(t, u.undelete())
		u.expire()
		id := metadata.PartitionID{Topic: u.Image().Topic("t").ID}
		key := *u.Image().Tier(id.Topic, 0)
		key.Start, key.Object = key.End, metadata.TierObject{}
		u.commit(metadata.PutTier(id, key, 0).Op)
		u.point()
		u.cleanUp()
		folder := object.Topics(labCluster)
		if len(u.names(folder)) != 1 {
			t.Fatal("the object is gone while a restore point needs it")
		}
		u.age()
		if u.cleanUp(); len(u.names(folder)) > 0 {
			t.Errorf("%q is left", u.names(folder))
		}
	})
}

func TestAnUndeleteGoesOnWithoutABrokerThatIsLost(t *testing.T) {
	withDeletedTopic(t, func(t *testing.T, u *undeleteLab) {
		u.deliver = func([]byte, func() []byte) ([]byte, error) { return nil, errDown }
		if err := u.undelete(); !errors.Is(err, errDown) {
			t.Errorf("while broker 1 is active, the undelete ended with %v", err)
		}
		u.deliver = func([]byte, func() []byte) ([]byte, error) {
			time.AfterFunc(time.Second, func() { // the connection ends first
				u.put("brokers/reg/1", map[string]any{"incarnation": metadata.FormatID(metadata.ID{1}), "fenced": true})
			})
			return nil, errDown
		}
		if err := u.undelete(); err != nil || u.Image().Topic("t") == nil {
			t.Errorf("the undelete ended with %v", err)
		}
	})
}

func TestAnUndeleteFailsIfABrokerLosesTheOnlyLogThatWasBuilt(t *testing.T) {
	for _, fenced := range []bool{false, true} {
		withDeletedTopic(t, func(t *testing.T, u *undeleteLab) {
			u.losesLogs = 1
			u.beforeCreation = func() {
				u.put("brokers/reg/1", map[string]any{"incarnation": metadata.FormatID(metadata.ID{1}), "fenced": fenced})
			}
			if err := u.undelete(); err == nil || !strings.Contains(err.Error(), "may lack records") {
				t.Errorf("fenced %t: the undelete ended with %v", fenced, err)
			}
		})
	}
}

func TestAnInterruptedUndeleteEndsItsBuilds(t *testing.T) {
	withDeletedTopic(t, func(t *testing.T, u *undeleteLab) {
		ctx, cancel := context.WithCancel(t.Context())
		u.beforeDownload = cancel
		if _, err := u.brokers[2].Undelete(ctx, UndeleteRequest{Topic: "t"}); err == nil {
			t.Fatal("the undelete has succeeded")
		}
		time.Sleep(time.Second)
		for id, b := range u.brokers {
			if b.buildsBelow(math.MaxInt64) {
				t.Errorf("broker %d keeps its build", id)
			}
		}
	})
}

func TestAnUndeleteContinuesAboveTheEpochsOfTheObjectsThatItGivesUp(t *testing.T) {
	withDeletedTopic(t, func(t *testing.T, u *undeleteLab) {
		u.changeKey(0, func(key *metadata.Tier) {
			head, _ := object.Head(key)
			head.Name.Epoch = 7
			key.Object = head.InKey()
		})
		p, err := readPoint(t.Context(), u.bucket, labCluster, strings.TrimPrefix(u.names(pointsFolder(labCluster))[0], pointsFolder(labCluster)))
		must(t, err)
		plan, err := planUndeletion(u.Image(), p, p.image.Topic("t"), "t")
		if must(t, err); plan.LeaderEpoch <= 7 {
			t.Errorf("the leader epoch is %d", plan.LeaderEpoch)
		}
	})
}

func TestAnUndeleteWaitsForAStalledBrokerOnlyIfAPartitionNeedsIt(t *testing.T) {
	withDeletedReplicas(t, []int32{1, 2}, func(t *testing.T, u *undeleteLab) {
		u.put("brokers/reg/1", map[string]any{"incarnation": metadata.FormatID(metadata.ID{1}), "degraded": metadata.Stalled})
		u.deliver = func([]byte, func() []byte) ([]byte, error) { return nil, errDown }
		if err := u.undelete(); err != nil {
			t.Errorf("the undelete ended with %v", err)
		}
		only := metadata.NewTopic{Assignment: []metadata.PartitionAssignment{{Replicas: []int32{1, 2}}, {Replicas: []int32{1, 3}}}}
		if isStalledSpare(u.Image(), 1, only, map[int32]int64{1: 1, 2: 1}) {
			t.Error("the only builder of a partition is left out")
		}
	})
}

func TestAnUndeleteTellsOfALowerReplicationFactor(t *testing.T) {
	withDeletedReplicas(t, []int32{1, 2}, func(t *testing.T, u *undeleteLab) {
		u.commit(metadata.Op{Kind: metadata.OpDelete, Key: "brokers/reg/1"})
		done, err := u.brokers[2].Undelete(t.Context(), UndeleteRequest{Topic: "t"})
		if must(t, err); done.FormerReplicationFactor != 2 {
			t.Errorf("%+v", done)
		}
	})
}
