package proxy

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func dialDistant(t *testing.T, roundTrip time.Duration) (*Set, *fakeBroker, net.Conn) {
	t.Helper()
	b := startBroker(t)
	s, err := NewDistant(roundTrip, b.l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	c, err := net.Dial("tcp", s.Addrs()[0])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return s, b, c
}

func TestFirstRequestTakesTwoRoundTrips(t *testing.T) {
	const roundTrip = 50 * time.Millisecond
	began := time.Now()
	_, _, c := dialDistant(t, roundTrip)
	if _, err := ask(t, c, metadata(8), 1); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took < 2*roundTrip {
		t.Errorf("the response came after %s", took)
	}
}

func TestFreezeLosesNothing(t *testing.T) {
	s, b, c := dialDistant(t, 0)
	thaw := s.Freeze()
	if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, metadata(8), 1)); err != nil {
		t.Fatal(err)
	}
	c.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
	if _, err := readFrame(c); !errors.Is(err, os.ErrDeadlineExceeded) || len(b.requests) > 0 {
		t.Fatalf("while frozen, the client got %v, and the broker %d requests", err, len(b.requests))
	}
	thaw()
	c.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, err := readFrame(c); err != nil {
		t.Fatal(err)
	}
}

func TestResponsesOnThePathOutliveTheConnection(t *testing.T) {
	s, _, c := dialDistant(t, 200*time.Millisecond)
	if _, err := ask(t, c, metadata(8), 1); err != nil {
		t.Fatal(err)
	}
	// The proxy closes the connection at the second response, when the first has just entered the path.
	s.Use(&Rule{Match: Keys(kmsg.EndTxn), Action: DropAnswer})
	for i, req := range []kmsg.Request{metadata(8), endTxn()} {
		if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, int32(2+i))); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := readFrame(c); err != nil {
		t.Fatal(err)
	}
	if _, err := readFrame(c); !errors.Is(err, io.EOF) {
		t.Errorf("after the response: %v", err)
	}
}
