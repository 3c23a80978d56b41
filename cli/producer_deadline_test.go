package cli

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestEachResponseGetsTheTimeoutAfterTheThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit := newResponseLimit(2 * time.Second)
		client, _ := net.Pipe()
		dial := limitResponses(func(context.Context, string, string) (net.Conn, error) { return client, nil }, []kgo.Opt{limit})
		conn, err := dial(t.Context(), "", "")
		if err != nil {
			t.Fatal(err)
		}
		for _, throttle := range []time.Duration{0, 5 * time.Second, 0} {
			began := time.Now()
			limit.OnBrokerThrottle(kgo.BrokerMetadata{}, throttle, true)
			if err := conn.SetReadDeadline(began.Add(20 * time.Second)); err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Read(make([]byte, 1)); err == nil || time.Since(began) != throttle+limit.timeout {
				t.Errorf("with a throttle of %v: %v after %v", throttle, err, time.Since(began))
			}
		}
	})
}
