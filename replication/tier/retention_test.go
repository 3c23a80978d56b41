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
