package source

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/internal/neterr"
)

func TestOnlyAClosedConnectionIsASignOfALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listens := false
		s, err := New(Options{Servers: []string{"source:9092"}, Dial: func(context.Context, string, string) (net.Conn, error) {
			if !listens {
				return nil, neterr.Refused
			}
			here, there := net.Pipe()
			go func() {
				_, _ = there.Read(make([]byte, 1000))
				_ = there.Close()
			}()
			return here, nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		for _, listens = range []bool{false, true} {
			if _, err := s.Refresh(t.Context()); s.limitsConnections() != listens {
				t.Errorf("after %v, the source counts as limited: %t", err, !listens)
			}
		}
		time.Sleep(rejectionLasts) // simulated time
		if s.limitsConnections() {
			t.Error("the rejection still counts")
		}
	})
}
