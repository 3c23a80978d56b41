package tier

import (
	"fmt"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/storage/remote"
)

func TestAnIdlePartitionAtItsSizeLimitCostsNoRequests(t *testing.T) {
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		l.produce(1)
		l.configure(fmt.Sprint("retention.bytes=", 35*l.log().Size()))
		addObject := func() {
			l.produce(10)
			l.wait(time.Minute)
		}
		for range 5 {
			addObject()
		}
		l.expect(11, 51, 11)
		before := l.store.Count(remote.OpGet)
		l.wait(10 * time.Minute)
		if requests := l.store.Count(remote.OpGet) - before; requests != 0 {
			t.Errorf("%d requests in ten idle minutes", requests)
		}
		addObject()
		l.expect(21, 61, 21)
	})
}

func TestALimitThatWasTakenBackDeletesNothing(t *testing.T) {
	for limit, value := range map[string]string{"retention.bytes=": "20000", "retention.ms=": "70000"} {
		withCopier(t, "", shortDisk, func(_ *testing.T, l *copyLab) {
			l.copyObjects(5)
			l.store.SetLatency(10 * time.Second)
			gets := l.store.Count(remote.OpGet)
			for l.configure(limit + value); l.store.Count(remote.OpGet) == gets; {
				l.wait(time.Second)
			}
			l.configure(limit + "-1")
			l.wait(time.Minute)
			l.expect(0, 75, 70)
		})
	}
}
