package peer

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/replication"
)

// TestSilentLeaders: a leader is silent from the end of the long poll, through failed attempts, until a byte arrives.
func TestSilentLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, poll = 3 * time.Second, 2 * time.Second
		ours, theirs := net.Pipe()
		go io.Copy(io.Discard, theirs)
		var dialed atomic.Bool
		p := New(Options{
			Address: func(int32) (string, bool) { return "leader", true },
			Dial: func(context.Context, string, string) (net.Conn, error) {
				if dialed.Swap(true) {
					return nil, errors.New("no route")
				}
				return ours, nil
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() {
			l := p.Leader(7, "fetcher")
			defer l.Close()
			for ctx.Err() == nil {
				_ = l.Fetch(ctx, &replication.FetchRequest{MaxWait: poll}, &replication.FetchResponse{})
			}
		}()
		after := func(d time.Duration, when string, want ...int32) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if got := p.SilentLeaders(limit); !slices.Equal(got, want) {
				t.Errorf("%s: %v, want %v", when, got, want)
			}
		}
		after(poll+limit-time.Millisecond, "during the long poll and the limit")
		after(time.Millisecond, "after the limit", 7)
		for _, b := range []byte{0, 0, 1, 0, 0} {
			theirs.Write([]byte{b})
			after(limit-time.Millisecond, "while a response arrives slowly")
		}
		theirs.Close()
		after(5*time.Second, "while the leader cannot be connected", 7)
		cancel()
		after(0, "after the fetcher has ended")
	})
}

// A connection that failed once, and is not needed again, must not get its leader marked as unreachable.
func TestAnUnusedConnectionAccusesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(Options{
			Address: func(int32) (string, bool) { return "leader", true },
			Dial:    func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("no route") },
		})
		l := p.Leader(7, "fetcher")
		defer l.Close()
		for _, step := range []struct {
			name    string
			attempt bool
			want    []int32
		}{
			{"after one failure", true, nil},
			{"after the second failure", true, []int32{7}},
			{"long after the last attempt", false, nil},
		} {
			if step.attempt && l.Connect(t.Context()) == nil {
				t.Fatal("connected")
			}
			time.Sleep(debtLapse * 2 / 3)
			if got := p.SilentLeaders(time.Second); !slices.Equal(got, step.want) {
				t.Errorf("%s: %v, want %v", step.name, got, step.want)
			}
		}
	})
}
