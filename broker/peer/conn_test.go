package peer

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// sendSlowly responds to a connection's first request with eight pieces of a mebibyte. It sends the first few, with a pause before each.
func sendSlowly(to net.Conn, sent int, pause time.Duration) {
	const pieces, pieceBytes, correlation = 8, 1 << 20, 1
	_, _ = to.Read(make([]byte, 1000))
	head := binary.BigEndian.AppendUint32(nil, minResponseBytes+pieces*pieceBytes)
	_, _ = to.Write(binary.BigEndian.AppendUint32(head, correlation))
	for range sent {
		time.Sleep(pause) // simulated time
		if _, err := to.Write(make([]byte, pieceBytes)); err != nil {
			return
		}
	}
}

func TestALargeResponseTimesOutOnlyIfItStopsArriving(t *testing.T) {
	const timeout, pause = 30 * time.Second, 20 * time.Second
	for name, tc := range map[string]struct {
		sent     int
		waits    time.Duration
		want     error
		wantTook time.Duration
	}{
		"a slow network":      {sent: 8, waits: time.Hour, wantTook: 8 * pause},
		"the response stops":  {sent: 3, waits: time.Hour, want: os.ErrDeadlineExceeded, wantTook: 3*pause + timeout},
		"the caller gives up": {sent: 8, waits: 2 * pause, want: context.DeadlineExceeded, wantTook: 2 * pause},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				here, there := net.Pipe()
				ended := make(chan struct{})
				go func() {
					defer close(ended)
					sendSlowly(there, tc.sent, pause)
				}()
				dial := func(context.Context, string, string) (net.Conn, error) { return here, nil }
				c := peersTo(t, func() string { return "broker:9092" }, Options{Dial: dial, RequestTimeout: timeout}).Conn(2, "test")
				ctx, cancel := context.WithTimeout(t.Context(), tc.waits)
				defer cancel()
				began := time.Now()
				_, err := c.Do(ctx, heartbeat(), nil)
				if took := time.Since(began).Round(time.Second); !errors.Is(err, tc.want) || took != tc.wantTook {
					t.Errorf("got %v after %v, want %v after %v", err, took, tc.want, tc.wantTook)
				}
				c.Close()
				<-ended
			})
		})
	}
}
