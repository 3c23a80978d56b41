package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier"
	"github.com/gregor-broker/gregor/storage/remote"
)

// failBundles keeps broker 2 from reporting its cuts, as a bucket does that has no room for its bundles.
func (l *lab) failBundles() {
	l.deliver = func(message []byte, send func() []byte) ([]byte, error) {
		if isStep(message, stepBundle) {
			return nil, remote.ErrFull
		}
		return send(), nil
	}
}

func (l *lab) changeKey(partition int32, change func(*metadata.Tier)) {
	key := *l.Image().Tier(labTopic, partition)
	change(&key)
	l.commit(metadata.PutTier(metadata.PartitionID{Topic: labTopic, Partition: partition}, key, 0).Op)
	l.apply()
}

func TestDeletedRecordsOfAPartitionThatIsBehindLeaveTheBucket(t *testing.T) {
	for start, want := range map[int64]string{1: "|bcd", 2: "|cd", 3: "|d"} {
		inLab(t, func(t *testing.T, l *lab) {
			l.markBucket()
			l.produce(1, "a")
			deleted := l.copyOut(1, 0)
			l.produce(1, "b")
			l.copyOut(1, 0)
			l.produce(1, "c", "d")
			complete := l.point()
			l.failBundles()
			l.changeKey(1, func(key *metadata.Tier) {
				if key.Start = start; start >= key.End {
					key.End, key.Object = start, metadata.TierObject{}
				}
			})
			l.age()
			_, err := l.term.cleanUpOnce(t.Context(), labKeep)
			if must(t, err); slices.Contains(l.names(""), deleted) {
				t.Errorf("log start %d: the bucket has %q", start, l.names(""))
			}
			l.wantRestored(l.point(), want)
			missing, _, err := complete.findMissing(t.Context(), l.bucket, fullReadBudget, complete.Cuts, true)
			if must(t, err); len(missing) != 1 || missing[0].To > start {
				t.Errorf("log start %d: the last complete restore point lacks %v", start, missing)
			}
		})
	}
}

func TestTheLastCompleteRestorePointStaysUntilThereIsAnother(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.keepForAnHour()
		l.produce(0, "a")
		replaced := l.copyOut(0, 0)
		l.produce(0, "b")
		complete := l.point()
		l.failBundles()
		l.changeKey(0, func(key *metadata.Tier) { *key = metadata.Tier{Folder: labTopic, Series: 2, Epoch: -1} })
		l.copyOut(0, 0)
		l.age()
		l.age()
		if !l.term.deleteExpiredPoint(t.Context()) || l.cleanUp() == 0 {
			t.Error("the other restore points have not expired")
		}
		l.wantRestored(complete, "ab|")
		chosen, err := Choose(t.Context(), l.bucket, Selection{})
		if must(t, err); !strings.Contains(fmt.Sprint(chosen.PassedOver()), complete.Name) {
			t.Errorf("a restore passes over %q", chosen.PassedOver())
		}
		l.deliver = nil
		l.point()
		l.cleanUp()
		if left := l.names(""); slices.Contains(left, replaced) || slices.Contains(left, pointsFolder(labCluster)+complete.Name) {
			t.Errorf("the bucket has %q", left)
		}
	})
}

func TestACutWithoutTheNewestRecordsFollowsTheLogEnd(t *testing.T) {
	for name, change := range map[string]func(*lab){
		"no bundles":  (*lab).failBundles,
		"no response": func(l *lab) { l.deliver = func([]byte, func() []byte) ([]byte, error) { return nil, errDown } },
		"no backup": func(l *lab) {
			l.changeKey(1, func(key *metadata.Tier) { key.Tiered = true })
			for _, b := range l.brokers {
				b.o.Config = configOf(l.t, "remote.storage.url=memory://lab", "remote.backup.enable=false")
			}
		},
	} {
		inLab(t, func(t *testing.T, l *lab) {
			const perMinute = 300
			var p *Point
			for minute := range 4 {
				l.produce(1, slices.Repeat([]string{"x"}, perMinute)...)
				if p = l.point(); minute == 1 {
					l.copyOut(1, 0)
					change(l)
				}
			}
			if c := p.Cuts[len(p.Cuts)-1]; c.End != 2*perMinute || c.Latest < 4*perMinute || c.Rate == 0 {
				t.Errorf("%s: the cut is %+v", name, c)
			}
			done, err := describeUndelete(l.Image(), p, UndeleteRequest{Topic: "t"}, nil)
			if must(t, err); len(done.Behind)+len(done.Missing) != 1 {
				t.Errorf("%s: an undelete reports %+v", name, done)
			}
		})
	}
}

func TestATieredPartitionIsBehindDuringItsRepair(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		l.copyOut(0, 0)
		for _, damaged := range []bool{false, true, true, false} {
			l.changeKey(0, func(key *metadata.Tier) { key.Tiered, key.Damaged = true, damaged })
			l.produce(0, "b")
			p := l.point()
			if behind := l.Image().Backup().Behind > 0; behind != damaged || p.Cuts[0].End != l.log(0).LogEndOffset() {
				t.Errorf("damaged %t: the cut is %+v", damaged, p.Cuts[0])
			}
			chosen, err := Choose(t.Context(), l.bucket, Selection{})
			if must(t, err); chosen.Name != p.Name {
				t.Error("a restore goes back to a restore point that needs the same objects")
			}
		}
	})
}

func TestAWrongTimeNeitherEndsNorHastensTheExpiry(t *testing.T) {
	for _, c := range []struct {
		hours []int64
		want  int
	}{
		{[]int64{1, 2, 3, 4, 5}, 2},
		{[]int64{999, 2, 3, 4, 5}, 2},
		{[]int64{1, 999, 3, 4, 5}, 1},
		{[]int64{1, 2, 3, -999, 5}, 2},
		{[]int64{1, 2, 3, 4, -999}, 0},
	} {
		var listed []Listed
		for i, hour := range c.hours {
			listed = append(listed, Listed{Name: fmt.Sprint(i), Time: time.Unix(hour*3600, 0)})
		}
		if got := oldestKept(metadata.BackupState{Newest: "4"}, listed, 2*time.Hour); got != c.want {
			t.Errorf("%v: the oldest kept restore point is %d, want %d", c.hours, got, c.want)
		}
	}
}

func TestADeputyCarriesOutATakeOver(t *testing.T) {
	for _, drill := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			l.commit(metadata.BackupState{Drill: drill, TakeOver: true}.Put().Then...)
			if must(t, l.brokers[2].replaceCoordinator(t.Context(), l.Image())); l.Image().Backup().Deputy != 2 {
				t.Errorf("the state is %+v", l.Image().Backup())
			}
		})
	}
}

func (l *lab) setBackup(enable bool) {
	for _, b := range l.brokers {
		b.o.Config = configOf(l.t, "remote.storage.url=memory://lab", fmt.Sprint("remote.backup.enable=", enable))
	}
}

func TestTheBackupEndsWhileABrokerWaitsForSpace(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.bucket.SetRule(func(c remote.Call) remote.Fault {
			if c.Op == remote.OpPut && strings.Contains(c.Name, "/bundles/") {
				return remote.Full
			}
			return remote.NoFault
		})
		l.brokers[2].o.Config = configOf(t, "remote.storage.url=memory://lab", "remote.backup.enable=false")
		l.produce(1, "x")
		l.point()
		l.brokers[1].o.Config = l.brokers[2].o.Config
		if l.point().Records {
			t.Error("the backup has not ended")
		}
		if l.point(); l.brokers[2].busy() {
			t.Error("the broker still tries to store its bundle")
		}
	})
}

func TestATopicThatIsLeftOutLeavesTheBucketWhileItIsBehind(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "a")
		copied := l.copyOut(1, 0)
		complete := l.point()
		l.failBundles()
		// Another topic stays behind, so that no later restore point is complete.
		other := metadata.FormatID(metadata.ID{2})
		l.put("parts/"+other+"/0", map[string]any{"leader": 2, "replicas": []int32{2}, "isr": []int32{2}})
		l.put("topics/other", map[string]any{"id": other, "partitions": 1})
		l.leaveOut()
		l.changeKey(1, func(key *metadata.Tier) { *key = metadata.Tier{Folder: labTopic, Series: 2, Epoch: -1} })
		l.age()
		_, err := l.term.cleanUpOnce(t.Context(), labKeep)
		if must(t, err); slices.Contains(l.names(""), copied) || l.Image().Backup().Complete != complete.Name {
			t.Errorf("the bucket has %q", l.names(""))
		}
	})
}

func TestTheRecordsBeforeADamagedBatchAreNotUploadedAgainAndAgain(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "a", "b")
		segment, err := l.brokers[2].disk.OpenOrCreate("/d/t-1/00000000000000000000.log")
		must(t, err)
		defer segment.Close()
		setLastValue := func(value string) {
			_, err := segment.WriteAt([]byte(value), l.log(1).Size()-2)
			must(t, err)
		}
		setLastValue("!")
		for range 3 {
			if p, bundles := l.point(), l.names(bundlesFolder(labCluster)); p.Cuts[1].Behind != behindUnreadable || len(bundles) > 1 {
				t.Errorf("behind are %q, and the bucket has %q", p.Behind(), bundles)
			}
		}
		setLastValue("b")
		l.wantRestored(l.point(), "|ab")
	})
}

func TestABrokerWithoutItsMountWritesNoBundles(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.point()
		l.brokers[2].o.Verify = func(context.Context) error { return tier.ErrWrongBucket }
		l.produce(1, "a")
		if p, bundles := l.point(), l.names(bundlesFolder(labCluster)); len(p.Behind()) != 1 || len(bundles) > 0 {
			t.Errorf("behind are %q, and the bucket has %q", p.Behind(), bundles)
		}
		l.brokers[2].o.Verify = accept
		l.wantRestored(l.point(), "|a")
	})
}

func TestARestorePointFromBeforeTheBackupIsNotComplete(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.setBackup(false)
		l.point()
		l.setBackup(true)
		l.failBundles()
		for range 2 {
			if l.point(); l.Image().Backup().Complete != "" {
				t.Errorf("the state is %+v", l.Image().Backup())
			}
		}
	})
}

func TestARestoreCountsTheDeletedRecordsOfTheLastCompleteRestorePoint(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "a", "b", "c")
		l.copyOut(1, 0)
		l.point()
		l.failBundles()
		l.changeKey(1, func(key *metadata.Tier) { key.Start = 2 })
		l.produce(0, "x")
		time.Sleep(lookBack)
		l.point()
		chosen, err := Choose(t.Context(), l.bucket, Selection{})
		if must(t, err); !strings.Contains(fmt.Sprint(chosen.PassedOver()), "1 fewer records at the log ends, and up to 2 more records") {
			t.Errorf("a restore passes over %q", chosen.PassedOver())
		}
	})
}

// t-1 stands for __consumer_offsets, whose old commits lie below the new log start of t-0.
func TestARestoreCountsTheDeletedRecordsOfPartitionsThatAreNotBehind(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a", "b", "c")
		l.produce(1, "0")
		l.point()
		l.failBundles()
		must(t, l.log(0).SetLogStartOffset(2))
		time.Sleep(lookBack) // simulated time, so that a restore does not prefer the complete restore point
		l.point()
		chosen, err := Choose(t.Context(), l.bucket, Selection{})
		if must(t, err); !strings.Contains(fmt.Sprint(chosen.PassedOver()), "up to 2 more records at the log starts") {
			t.Errorf("a restore passes over %q", chosen.PassedOver())
		}
	})
}

func TestARestoreTakesAnOldCompleteRestorePointIfThatUndoesNothing(t *testing.T) {
	for name, meanwhile := range map[string]func(*lab){
		"nothing":  func(*lab) {},
		"a record": func(l *lab) { l.produce(0, "x") },
		"a setting": func(l *lab) {
			l.put("topics/t", map[string]any{"id": metadata.FormatID(labTopic), "partitions": 2, "configs": map[string]string{"retention.ms": "-1"}})
		},
		"the keep time": func(*lab) { time.Sleep(time.Hour) },
	} {
		inLab(t, func(t *testing.T, l *lab) {
			l.keepForAnHour()
			l.produce(1, "a", "b", "c")
			l.copyOut(1, 0)
			complete := l.point()
			l.failBundles()
			l.changeKey(1, func(key *metadata.Tier) { key.Start = 2 })
			meanwhile(l)
			time.Sleep(lookBack)
			l.point()
			chosen, err := Choose(t.Context(), l.bucket, Selection{})
			if must(t, err); (chosen.Name == complete.Name) != (name == "nothing") || len(chosen.PassedOver()) != 1 {
				t.Errorf("after %s, a restore takes %s and passes over %q", name, chosen.Name, chosen.PassedOver())
			}
		})
	}
}

func TestShareStateThatIsBehindKeepsItsPrunedRecords(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.markBucket()
		l.produce(1, "a")
		l.copyOut(1, 0)
		l.produce(1, "b")
		previous, id := l.point(), metadata.PartitionID{Topic: labTopic, Partition: 1}
		a := &assembly{name: previous.Name, records: true, previous: previous, metadata: previous.Metadata}
		a.metadata.KVs = withKeys(slices.Clone(a.metadata.KVs), map[metadata.PartitionID]*metadata.Tier{id: {Folder: labTopic, Start: 6, End: 6}})
		for i, kv := range a.metadata.KVs {
			if strings.HasPrefix(kv.Key, "topics/") {
				a.metadata.KVs[i].Key = "topics/" + metadata.ShareStateTopic
			}
		}
		p, _, err := a.assemble()
		must(t, err)
		if cut, key := p.rangesByID()[id], p.image.Tier(labTopic, 1); cut.Start != 0 || cut.End != 2 || key.End != 1 {
			t.Errorf("the cut is %+v, with the key %+v", cut, key)
		}
	})
}
