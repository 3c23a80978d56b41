package tier

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/replication"
)

func TestStatsHaveTheUseOfRetention(t *testing.T) {
	withCopier(t, "", "remote.storage.enable=true retention.bytes=100000 local.retention.bytes=50000", func(t *testing.T, l *copyLab) {
		l.produce(25)
		l.wait(time.Minute)
		led, _ := l.p.Led()
		size := led.Log.Size()
		want := []RetentionUse{{Topic: l.p.Topic(), Total: size / 1000, Local: size / 500}}
		if got := l.copier.Stats().Retention; l.key().Bytes == 0 || !slices.Equal(got, want) {
			t.Errorf("%+v, not %+v, with %d bytes in the bucket", got, want, l.key().Bytes)
		}
	})
}

func TestStatsCountRequestsForProducers(t *testing.T) {
	withCopier(t, "", "remote.storage.enable=true", func(t *testing.T, l *copyLab) {
		for _, want := range []error{nil, errors.New("the leader is down")} {
			l.copier.o.AskProducers = func(context.Context, int32, replication.ProducersRequest) ([]byte, error) { return nil, want }
			var req replication.ProducersRequest
			req.Topic = labTopic
			if _, err := l.copier.LeadersProducers(t.Context(), 2, req); err != want {
				t.Error(err)
			}
		}
		if got := l.copier.Stats().Topics[l.p.Topic()]; got.ProducerRequests != 2 || got.ProducerErrors != 1 {
			t.Errorf("%+v", got)
		}
	})
}
