package tier

import (
	"slices"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

// withOldKey has four objects up to offset 60 and a disk that begins at 50. The key that it passes knows only the first object.
func withOldKey(t *testing.T, test func(t *testing.T, l *copyLab, old metadata.Tier, newest string)) {
	withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
		l.copyObjects(1)
		old := l.key()
		newest := l.copyObjects(3)[3]
		l.expect(0, 60, 50)
		test(t, l, old, l.folder()+newest.Self().Name.String())
	})
}

func TestTheLastObjectBehindAnOldKeyIsPutBack(t *testing.T) {
	for _, meanwhile := range []int{0, 15} {
		withOldKey(t, func(t *testing.T, l *copyLab, old metadata.Tier, newest string) {
			l.configure("local.retention.bytes=-1 remote.log.copy.disable=true")
			putBack := l.takeAway(newest)
			l.elect(metadata.NoLeader)
			l.setKey(old)
			l.elect(1)
			if l.wait(time.Minute); meanwhile > 0 {
				l.configure("remote.log.copy.disable=false")
				l.produce(meanwhile)
				l.wait(time.Minute)
			}
			if key, got := l.key(), l.unreadable(); key.Start != 0 || key.LostStart != 45 || key.LostEnd != 50 || !slices.Equal(got, offsetsFrom(45, 50)) {
				t.Fatalf("the offsets %v of the key %+v are lost", got, key)
			}
			putBack()
			l.markDamaged()
			l.wait(time.Minute)
			l.configure("remote.log.copy.disable=false")
			l.produce(15)
			l.wait(time.Minute)
			if key, got := l.key(), l.unreadable(); key.Start != 0 || key.End != l.log().LogEndOffset() || key.HasLoss() || len(got) > 0 {
				t.Errorf("the object is back, and the offsets %v of the key %+v are lost", got, key)
			}
		})
	}
}

// A power cut has taken records from the log that the newest object has, and the log uses their offsets again.
func TestALogThatLostItsEndKeepsTheObjectsBehindAnOldKey(t *testing.T) {
	withOldKey(t, func(t *testing.T, l *copyLab, old metadata.Tier, _ string) {
		l.elect(metadata.NoLeader)
		l.setKey(old)
		l.wait(time.Second)
		l.must(l.log().TruncateTo(55))
		l.elect(1)
		l.produce(15)
		l.wait(time.Minute)
		if key, got := l.key(), l.unreadable(); key.Start != 0 || key.End != 70 || !slices.Equal(got, offsetsFrom(45, 50)) {
			t.Errorf("the offsets %v of the key %+v are lost", got, key)
		}
	})
}

func TestAnOldKeyWithoutAnyObjectStartsAtTheDisk(t *testing.T) {
	withOldKey(t, func(_ *testing.T, l *copyLab, old metadata.Tier, _ string) {
		l.takeAway(l.folder())
		l.setKey(old)
		l.produce(10)
		l.wait(time.Minute)
		l.expect(50, 70, 60)
	})
}

func TestANewLeadersRetentionWasAheadWhenTheTopicBecameTiered(t *testing.T) {
	withCopier(t, "", "", func(_ *testing.T, l *copyLab) {
		l.produce(15)
		l.wait(time.Minute)
		l.produce(30)
		l.configure(tieredTopic + "remote.copy.lag.ms=50000 remote.copy.lag.bytes=1000000")
		l.wait(10 * time.Second)
		l.expect(0, 10, 0)
		l.elect(metadata.NoLeader)
		l.must(l.log().SetLogStartOffset(30))
		l.elect(1)
		l.wait(2 * time.Minute)
		l.expect(30, 45, 30)
	})
}
