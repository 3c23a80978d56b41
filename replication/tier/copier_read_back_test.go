package tier

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

func (l *copyLab) askForReadBack() {
	key := l.key()
	key.Damaged, key.ReadBack = true, true
	l.setKey(key)
}

// copyChunks stores one object of three chunks with three records each. The record at offset n has the time 1000+n.
func (l *copyLab) copyChunks() *object.Footer {
	l.configure("internal.segment.bytes=700000 retention.ms=-1")
	for offset := range int64(9) {
		l.must(l.append(protocol.BatchParams{BaseTimestamp: 1000 + offset}, "filler", make([]byte, 340_000)))
	}
	l.wait(20 * time.Second)
	_, footers := l.copied()
	if len(footers) != 1 || len(footers[0].Chunks) != 3 {
		l.t.Fatalf("%d objects for the key %+v", len(footers), l.key())
	}
	return footers[0]
}

func TestARepairedObjectCountsOnlyForItsFirstOffsets(t *testing.T) {
	withCopier(t, shortKeep, tieredTopic, func(t *testing.T, l *copyLab) {
		f := l.copyChunks()
		l.must(l.log().SetLogStartOffset(2))
		l.changeBit(f, f.Self().Bytes-1)
		l.askForReadBack()
		l.wait(time.Minute)
		r, cold := l.reader()
		l.must(replication.Await(t.Context(), func() error {
			found, err := r.OffsetForTime(cold, 1001)
			if err == nil && found.Offset != 1 {
				t.Errorf("found %+v", found)
			}
			return err
		}))
		l.deleteRecords(1)
		if l.wait(5 * time.Minute); l.cleanUp() != 1 {
			t.Errorf("the bucket begins at %d", l.cleanUp())
		}
		l.expect(1, 9, 2)
	})
}

func TestAReadBackKeepsItsPlaceAndWaitsOutAFailure(t *testing.T) {
	for lasts, wantsCopy := range map[time.Duration]bool{15 * time.Second: false, time.Hour: true} {
		withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
			footers, before := l.copyObjects(4), l.key()
			var reads atomic.Int32
			until := time.Now().Add(lasts)
			l.store.SetRule(func(c remote.Call) remote.Fault {
				if strings.HasSuffix(c.Name, footers[1].Self().Name.String()) && c.Offset == 0 {
					reads.Add(1)
				}
				if strings.HasSuffix(c.Name, footers[2].Self().Name.String()) && time.Now().Before(until) {
					return remote.Unavailable
				}
				return remote.NoFault
			})
			l.askForReadBack()
			l.copier.NoteLoss(l.p, 1)
			if l.wait(5 * time.Minute); l.key().Damaged || (l.key().Object != before.Object) != wantsCopy || reads.Load() != 1 {
				t.Errorf("a failure for %v: %d reads of an intact chunk, and the key is %+v", lasts, reads.Load(), l.key())
			}
		})
	}
}

func TestAStepOfAReadBackIsShort(t *testing.T) {
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		f := l.copyChunks()
		l.store.SetLatency(readBackStep)
		led, _ := l.p.Led()
		led.Key = new(*led.Key)
		led.Key.ReadBack = true
		part := &partition{p: l.p, dir: new(directory)}
		if l.must(l.copier.mend(t.Context(), part, led)); part.readBack.next != f.Chunks[0].End {
			t.Errorf("one step has read up to offset %d", part.readBack.next)
		}
	})
}
