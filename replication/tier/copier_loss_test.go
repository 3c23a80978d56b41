package tier

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// copyObjects produces objects of 15 records each, and returns the footers of all objects.
func (l *copyLab) copyObjects(objects int) []*object.Footer {
	for range objects {
		l.produce(15)
		l.wait(20 * time.Second)
	}
	_, footers := l.copied()
	return footers
}

func (l *copyLab) failCalls(op remote.Op, prefix string) {
	l.store.SetRule(func(c remote.Call) remote.Fault {
		if c.Op == op && strings.HasPrefix(c.Name, prefix) {
			return remote.Unavailable
		}
		return remote.NoFault
	})
}

// reader returns a Reader that reports losses to the copier, and what it needs to know of the partition now.
func (l *copyLab) reader() (*Reader, replication.ColdLog) {
	r := NewReader(ReaderOptions{
		Store: l.store, ClusterID: func() string { return labCluster }, CacheBytes: 16 << 20, BytesPerSecond: func() int64 { return math.MaxInt64 },
		Log: zerolog.Nop(), Lost: func(_ string, _ int32, end int64) { l.copier.NoteLoss(l.p, end) },
	})
	l.t.Cleanup(r.Close)
	return r, replication.ColdLog{Topic: "t", Key: l.p.Tier(), End: l.log().LogStartOffset(), Local: l.log(), Arrived: func() {}}
}

func (l *copyLab) readCold(offset int64) error {
	r, cold := l.reader()
	return replication.Await(l.t.Context(), func() error {
		slice, _, err := r.Read(cold, offset, 1, cold.End, true)
		slice.Release()
		return err
	})
}

func TestALossThatAConsumerMeetsIsRepaired(t *testing.T) {
	withCopier(t, "", tieredTopic+"local.retention.bytes=30000", func(t *testing.T, l *copyLab) {
		footers := l.copyObjects(4)
		localStart := l.log().LogStartOffset()
		l.lose(footers[0])
		l.lose(footers[2])
		if l.readCold(0) == nil || localStart > footers[2].Start {
			t.Fatalf("offset 0 was read, or the disk begins too late, at %d", localStart)
		}
		l.configure(shortDisk)
		l.wait(recovery)
		if key := l.key(); !slices.Equal(l.unreadable(), offsetsFrom(0, 15)) || key.Damaged || key.LostStart != 0 || key.LostEnd != 15 || l.log().Segments() > 1 {
			t.Errorf("the offsets %v are lost, and the key is %+v", l.unreadable(), key)
		}
	})
}

// changeBit damages an object without changing its size.
func (l *copyLab) changeBit(f *object.Footer, position int64) {
	name, size := l.folder()+f.Self().Name.String(), f.Self().Size()
	content, err := l.memory.Get(l.t.Context(), name, 0, size)
	l.must(err)
	content[position] ^= 1
	l.must(l.memory.Put(l.t.Context(), name, remote.Bytes(content), size))
}

// A listing does not show the damage. The disk has the last five records of the first object.
func TestDamageThatAConsumerMeetsIsRepaired(t *testing.T) {
	for _, inFooter := range []bool{false, true} {
		withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
			damaged, position := l.copyObjects(1)[0], int64(100)
			l.configure("local.retention.bytes=-1")
			if l.copyObjects(1); inFooter {
				position += damaged.Self().Bytes
			}
			if l.changeBit(damaged, position); l.readCold(0) == nil {
				t.Fatal("offset 0 was read")
			}
			l.configure(shortDisk)
			l.wait(recovery)
			if err := l.readCold(10); err != nil || l.log().LogStartOffset() != 20 {
				t.Errorf("in the footer: %v; the disk begins at %d: %v", inFooter, l.log().LogStartOffset(), err)
			}
		})
	}
}

// A follower may have these records, and keeps them while the key names them.
func TestTheKeyNamesDamageBelowTheDisk(t *testing.T) {
	withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
		damaged := l.copyObjects(3)[0]
		if l.changeBit(damaged, 100); l.readCold(0) == nil {
			t.Fatal("offset 0 was read")
		}
		l.wait(time.Minute)
		l.elect(metadata.NoLeader) // the broker forgets the report
		l.wait(5 * time.Second)
		l.elect(1)
		l.markDamaged()
		if l.wait(time.Minute); l.key().Damaged || l.key().LostEnd != 15 {
			t.Errorf("the key is %+v", l.key())
		}
		l.changeBit(damaged, 100)
		l.markDamaged()
		if l.wait(time.Minute); l.p.Tier().HasLoss() {
			t.Errorf("the object is intact again, and the key is %+v", l.key())
		}
	})
}

// The records are older than their arrival, as in a replay.
func TestASearchForATimeOnDiskNeedsNoBucket(t *testing.T) {
	withCopier(t, "", tieredTopic+"local.retention.bytes=25000", func(t *testing.T, l *copyLab) {
		firstMs := time.Now().Add(-time.Hour).UnixMilli()
		for offset := range int64(60) {
			if l.must(l.append(protocol.BatchParams{BaseTimestamp: firstMs + offset}, "filler", make([]byte, labValueBytes))); offset%15 == 14 {
				l.wait(time.Minute)
			}
		}
		found, err := l.p.ListOffset(firstMs+59, replication.ListOptions{ReplicaID: -1, CurrentLeaderEpoch: -1})
		if err != nil || found.Offset != 59 || l.log().LogStartOffset() == 0 {
			t.Errorf("found %+v, %v; the disk begins at %d", found, err, l.log().LogStartOffset())
		}
	})
}

func TestTheLeaderKeepsItsDiskDuringARepairUnderAnOldController(t *testing.T) {
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		l.mu.Lock()
		l.oldController = true
		l.mu.Unlock()
		l.lose(l.copyObjects(2)[1])
		l.failCalls(remote.OpPut, "")
		l.produce(15)
		l.wait(5 * time.Second)
		l.configure(shortDisk)
		if l.wait(recovery); l.log().LogStartOffset() != 0 {
			t.Errorf("the disk begins at %d", l.log().LogStartOffset())
		}
		l.store.Fail(remote.NoFault)
		l.wait(recovery)
		l.expect(0, 45, 40)
	})
}

// Some stores report a damaged object as unavailable.
func TestANewestObjectThatKeepsFailingCostsOnlyItsOwnRecords(t *testing.T) {
	withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
		newest := l.copyObjects(3)[2]
		l.failCalls(remote.OpGet, l.folder()+newest.Self().Name.String())
		if intact, failing := l.readCold(newest.Start-1), l.readCold(newest.Start); intact != nil || failing == nil {
			t.Errorf("the read of an intact object: %v; of the failing object: %v", intact, failing)
		}
		l.produce(15)
		if l.wait(recovery); l.key().End != 60 || l.key().Damaged {
			t.Errorf("the key is %+v", l.key())
		}
		if l.store.Fail(remote.NoFault); len(l.unreadable()) > 0 {
			t.Errorf("the object works again, and the offsets %v are lost", l.unreadable())
		}
	})
}

// The records are older than their arrival, as in a replay.
func TestALostObjectFailsNoSearchForALaterTime(t *testing.T) {
	withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
		const firstMs = 1000
		for offset := range int64(45) {
			if offset == 30 {
				_, footers := l.copied()
				l.lose(footers[len(footers)-1])
			}
			if l.must(l.append(protocol.BatchParams{BaseTimestamp: firstMs + offset}, "filler", make([]byte, labValueBytes))); offset%15 == 14 {
				l.wait(time.Minute)
			}
		}
		r, cold := l.reader()
		l.must(replication.Await(t.Context(), func() error {
			found, err := r.OffsetForTime(cold, firstMs+35)
			if err == nil && (found.Offset != 35 || len(l.unreadable()) == 0) {
				t.Errorf("found %+v, and the offsets %v are lost", found, l.unreadable())
			}
			return err
		}))
	})
}

func TestRetentionFindsObjectsThatWerePutBack(t *testing.T) {
	// The oldest object expires after 20 minutes, and is back before or after that time.
	for _, away := range []time.Duration{time.Minute, 9 * time.Minute} {
		withCopier(t, "", shortDisk+"retention.ms=1200000", func(t *testing.T, l *copyLab) {
			l.copyObjects(1)
			l.wait(11 * time.Minute)
			l.copyObjects(1)
			putBack := l.takeAway(l.folder())
			l.produce(15)
			l.wait(away)
			putBack()
			l.wait(12*time.Minute - away)
			requests := l.store.Count(remote.OpList)
			if l.wait(5 * time.Minute); l.key().Start != 15 || len(l.unreadable()) > 0 || l.store.Count(remote.OpList) > requests+5 {
				t.Errorf("after %v: the key is %+v, and %d more listings", away, l.key(), l.store.Count(remote.OpList)-requests)
			}
		})
	}
}

func TestErasedRecordsLeaveAnObjectThatWasPutBack(t *testing.T) {
	withCopier(t, shortKeep, shortDisk, func(t *testing.T, l *copyLab) {
		l.copyObjects(1)
		putBack := l.takeAway(l.folder())
		l.markDamaged()
		if l.wait(time.Minute); !slices.Equal(l.unreadable(), offsetsFrom(0, 10)) {
			t.Fatalf("the offsets %v are lost", l.unreadable())
		}
		putBack()
		l.markDamaged()
		l.deleteRecords(4)
		if l.wait(5 * time.Minute); l.cleanUp() != 4 {
			t.Errorf("the bucket begins at %d, and the key is %+v", l.cleanUp(), l.key())
		}
		l.expect(4, 15, 10)
	})
}

func TestManyUnreadableObjectsCostOnlyTheirOwnRecords(t *testing.T) {
	for _, failing := range []int{6, 40} {
		withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
			footers := l.copyObjects(3 + failing)[3:]
			l.store.SetRule(func(c remote.Call) remote.Fault {
				if slices.ContainsFunc(footers, func(f *object.Footer) bool { return c.Name == l.folder()+f.Self().Name.String() }) {
					return remote.Unavailable
				}
				return remote.NoFault
			})
			began := time.Now()
			if err := l.readCold(44); err != nil || time.Since(began) > time.Minute {
				t.Errorf("the read of an intact object took %v: %v", time.Since(began), err)
			}
			l.produce(15)
			if l.wait(2 * recovery); l.key().End != l.log().LogEndOffset() || l.key().Damaged {
				t.Errorf("the key is %+v", l.key())
			}
			if l.store.Fail(remote.NoFault); len(l.unreadable()) > 0 {
				t.Errorf("the objects work again, and the offsets %v are lost", l.unreadable())
			}
		})
	}
}

func TestDamageIsRepairedOnRequest(t *testing.T) {
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		l.changeBit(l.copyObjects(3)[1], 100)
		key := l.key()
		key.Damaged, key.ReadBack = true, true
		l.setKey(key)
		l.configure(shortDisk)
		l.wait(recovery)
		if l.expect(0, 45, 40); l.key().ReadBack {
			t.Errorf("the key is %+v", l.key())
		}
	})
}

func TestASearchByTimeFindsRepairedRecords(t *testing.T) {
	withCopier(t, "", tieredTopic+"local.retention.bytes=35000", func(t *testing.T, l *copyLab) {
		footers := l.copyObjects(5)
		l.takeAway(l.folder())
		l.markDamaged()
		search := func(f *object.Footer) (offset int64, err error) {
			r, cold := l.reader()
			err = replication.Await(t.Context(), func() error {
				found, err := r.OffsetForTime(cold, f.Self().MaxTimestamp)
				offset = found.Offset
				return err
			})
			return offset, err
		}
		for _, want := range []int64{replication.Unknown, 60} { // first the disk has the record, and then only the bucket
			l.wait(recovery)
			if got, err := search(footers[4]); got != want || err != nil {
				t.Errorf("found %d, want %d: %v", got, want, err)
			}
			if got, err := search(footers[0]); err == nil {
				t.Errorf("found %d for a lost record", got)
			}
			l.configure(shortDisk)
		}
	})
}

func TestErasedRecordsLeaveAlthoughAnObjectThatIsBackListsThem(t *testing.T) {
	withCopier(t, shortKeep, shortDisk, func(t *testing.T, l *copyLab) {
		putBack := l.takeAway(l.folder() + l.copyObjects(3)[2].Self().Name.String())
		l.produce(15)
		l.wait(time.Minute)
		putBack()
		l.markDamaged()
		l.deleteRecords(4)
		if l.wait(5 * time.Minute); l.cleanUp() != 4 || len(l.unreadable()) > 0 {
			t.Errorf("the bucket begins at %d, and the offsets %v are lost", l.cleanUp(), l.unreadable())
		}
	})
}

func TestAReassignmentSetsTheLastCopyOfLostRecordsAside(t *testing.T) {
	for _, lostEnd := range []int64{0, 5} {
		withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
			l.copyObjects(1)
			l.elect(metadata.NoLeader)
			key := l.key()
			key.LostEnd = lostEnd
			l.setKey(key)
			l.put("parts/"+metadata.FormatID(labTopic)+"/0", map[string]any{
				"leader": 2, "leaderEpoch": 9, "partitionEpoch": 9, "replicas": []int32{2}, "isr": []int32{2},
			})
			l.wait(time.Second)
			if kept := l.logs.SetAside(l.p.TopicPartition(), labTopic) != ""; kept != (lostEnd > 0) || l.log() != nil {
				t.Errorf("with %d lost records, the log was set aside: %v", lostEnd, kept)
			}
		})
	}
}

// losses is a partition whose objects are lost and put back at random.
type losses struct {
	*copyLab
	r     *rand.Rand
	steps []string
	// away has the objects that have yet to be put back.
	away     []object.Item
	putBacks []func()
	hasLost  bool
}

func (l *losses) note(step ...any) { l.steps = append(l.steps, fmt.Sprint(step...)) }

func (l *losses) failf(format string, args ...any) {
	l.t.Helper()
	l.t.Fatalf("%s\nkey %+v\n%s", fmt.Sprintf(format, args...), l.key(), strings.Join(l.steps, "; "))
}

// settle waits for repairs and trims. Then a single lost object costs at most its own offsets.
func (l *losses) settle() {
	l.t.Helper()
	if l.wait(200 * time.Second); l.key().Damaged || l.key().End < l.log().LogEndOffset()-11 {
		l.failf("the copy does not continue")
	}
	for _, offset := range l.unreadable() {
		if len(l.away) == 0 || len(l.away) == 1 && (offset < l.away[0].Start || offset >= l.away[0].Name.End) {
			l.failf("offset %d cannot be read", offset)
		}
	}
}

// loseSome loses up to three objects in a row, and prefers the newest.
func (l *losses) loseSome() {
	key := l.key()
	var intact []object.Item
	for item, err := range (object.Chain{Store: l.memory, Folder: l.folder(), Key: &key}).Walk(l.t.Context(), object.Above(0)) {
		if l.must(err); item.Lost == nil {
			intact = append(intact, item)
		}
	}
	end := min(1+l.r.IntN(len(intact)+2), len(intact))
	for _, item := range intact[max(end-1-l.r.IntN(3), 0):end] {
		l.note("lose ", item.Start, " to ", item.Name.End)
		l.hasLost = true
		l.away, l.putBacks = append(l.away, item), append(l.putBacks, l.takeAway(l.folder()+item.Name.String()))
	}
	l.verify()
}

// verify does what the backup coordinator does after a loss, and while the key names lost offsets.
func (l *losses) verify() {
	if len(l.away) > 0 || l.p.Tier().HasLoss() {
		l.markDamaged()
	}
	l.settle()
}

func (l *losses) putBack() {
	l.note("put back")
	for _, back := range l.putBacks {
		back()
	}
	l.away, l.putBacks = nil, nil
	l.verify()
}

// keepsErasedRecords cleans up, and says whether the bucket still has erased records. After a put-back, they may stay in an object whose
// other records a second object has too, until the log start has passed the former.
func (l *losses) keepsErasedRecords() bool {
	key := l.key()
	if l.cleanUp() >= key.Start {
		return false
	}
	listing, err := object.Chain{Store: l.memory, Folder: l.folder(), Key: &key}.List(l.t.Context())
	l.must(err)
	var ends []int64
	for name, o := range listing {
		ref, err := object.ReadRef(l.t.Context(), l.memory, l.folder(), name, o.Size)
		l.must(err)
		f, err := object.ReadFooter(l.t.Context(), l.memory, l.folder(), ref)
		if l.must(err); f.Start <= key.Start {
			ends = append(ends, f.End)
		}
	}
	if !l.hasLost || len(ends) < 2 {
		return true
	}
	l.deleteRecords(slices.Max(ends))
	l.settle()
	return l.keepsErasedRecords()
}

func (l *losses) step() {
	switch key, op := l.key(), l.r.IntN(10); {
	case op < 5 || !hasObjects(&key):
		l.produce(5 + l.r.IntN(4)*5)
		l.wait(12 * time.Second)
		l.note("copied to ", l.key().End, ", disk from ", l.log().LogStartOffset())
	case op == 5:
		l.note("election")
		l.elect(1)
		l.wait(3 * time.Second)
	case op == 6:
		before := key.Start + 1 + l.r.Int64N(min(key.End-key.Start, 20))
		l.note("delete before ", before)
		if l.deleteRecords(before); l.r.IntN(2) == 0 {
			l.settle()
		}
	case op == 7:
		l.loseSome()
	case op == 8:
		l.putBack()
	default:
		l.note("cleanup")
		l.settle()
		key = l.key()
		for o, err := range remote.All(l.t.Context(), l.memory, l.folder(), "") {
			if name, _ := object.ParseName(strings.TrimPrefix(o.Name, l.folder())); err == nil && !name.NeededBy(&key) {
				err = l.memory.Delete(l.t.Context(), o.Name)
			}
			l.must(err)
		}
		l.cleanUp()
		l.settle()
	}
}

// Once all lost objects are back, all records can be read, erased records leave the bucket, and the key counts its bytes.
func TestRandomLossesRepairsAndErasures(t *testing.T) {
	seeds := []uint64{357, 658} // overlapping objects have erased records; a replaced object lists deleted objects
	for seed := range uint64(testutil.Cases(1, 300)) {
		seeds = append(seeds, seed)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			withCopier(t, shortKeep, fmt.Sprint(tieredTopic, "local.retention.bytes=", 1+r.IntN(60_000)), func(_ *testing.T, lab *copyLab) {
				l := &losses{copyLab: lab, r: r}
				l.produce(1)
				batchBytes := l.log().Size()
				for range 25 {
					l.step()
				}
				l.putBack()
				l.produce(11)
				l.settle()
				key := l.key()
				if l.keepsErasedRecords() {
					l.failf("the bucket has erased records from offset %d on", l.cleanUp())
				}
				l.settle()
				// The bytes of a lost range are an estimate.
				if counted, records := key.Bytes/batchBytes, key.End-key.Start; counted < records-25 || counted > records+25 {
					l.failf("the key counts the bytes of %d records, and has %d", counted, records)
				}
			})
		})
	}
}
