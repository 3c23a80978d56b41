package etcdembed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestJoinWaitsForThoseBehind: a member that has not heard of the new one yet
// would have the new one refuse to start.
func TestJoinWaitsForThoseBehind(t *testing.T) {
	const self = "127.0.0.1:1"
	var asked atomic.Int32
	member := func(behind int32) remoteMember {
		var times atomic.Int32
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/members" {
				return
			}
			asked.Add(1)
			known := []remoteMember{{Name: "1", PeerURLs: []string{"http://elsewhere:1"}}}
			if times.Add(1) > behind {
				known = append(known, remoteMember{PeerURLs: []string{"http://" + self}})
			}
			if err := json.NewEncoder(w).Encode(known); err != nil {
				t.Error(err)
			}
		}))
		t.Cleanup(s.Close)
		return remoteMember{PeerURLs: []string{s.URL}}
	}
	dead := "http://" + testutil.ClosedPort(t)
	members := []remoteMember{member(0), member(2), {PeerURLs: []string{dead}}, {PeerURLs: []string{"http://" + self}}}
	if err := awaitListed(t.Context(), &Options{}, members, self); err != nil {
		t.Fatal(err)
	}
	if n := asked.Load(); n != 1+3 {
		t.Errorf("asked %d times", n)
	}
}

// TestWhoFormsACluster: a member without data asks two others, and becomes one of the
// first members, waits, or is told that it lost what it had. A cluster that has worked
// is never formed anew beside a member that knows it.
func TestWhoFormsACluster(t *testing.T) {
	testutil.OnlyInFull(t, "waits for the elections and timeouts of several etcd members")
	const self = "127.0.0.1:1"
	type others struct{ one, two string }
	const forms, waits, joins, lost = "forms", "waits", "joins", "lost"
	for o, want := range map[others]string{
		{"new", "new"}:                       forms,
		{"new", "down"}:                      forms,
		{"down", "down"}:                     waits,
		{"new", "starts"}:                    waits, // what it has may be a cluster
		{"down", "starts"}:                   waits,
		{"down", "blank"}:                    waits, // the one that is down may know more
		{"new", "blank"}:                     forms,
		{"new", "restored"}:                  waits, // it is a cluster of one that has not said so yet
		{"down", "restored"}:                 waits,
		{"blank", "blank"}:                   forms,
		{"new", "worked with me"}:            lost,
		{"down", "worked with me"}:           lost,
		{"blank", "worked with me"}:          lost,
		{"down", "worked without"}:           waits, // the one that is down may know that this one worked
		{"blank", "worked without"}:          joins,
		{"worked without", "worked without"}: joins,
		{"worked without", "worked with me"}: lost,
	} {
		for _, former := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s and %s, former %v", o.one, o.two, former), func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				var addresses []string
				var rounds atomic.Int32
				start := func(kind string) {
					s := httptest.NewUnstartedServer(nil)
					addresses = append(addresses, s.Listener.Addr().String())
					s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
						if rounds.Add(1) == 6 {
							cancel() // it asks again and again
						}
						if kind == "new" {
							w.Header().Set(memberHeader, memberNew)
						}
						if kind == "new" || kind == "starts" {
							http.Error(w, "starting", http.StatusServiceUnavailable)
							return
						}
						members := []remoteMember{{PeerURLs: []string{"http://" + self}}, {PeerURLs: []string{"http://" + addresses[0]}}, {PeerURLs: []string{"http://" + addresses[1]}}}
						if kind != "blank" {
							members[2].ClientURLs = members[2].PeerURLs
						}
						if kind == "restored" {
							members = []remoteMember{{PeerURLs: members[2].PeerURLs}}
						}
						if kind == "worked with me" {
							members[0].ClientURLs = members[0].PeerURLs
						}
						if err := json.NewEncoder(w).Encode(members); err != nil {
							t.Error(err)
						}
					})
					t.Cleanup(s.Close)
					if kind == "down" {
						s.Listener.Close()
						return
					}
					s.Start()
				}
				start(o.one)
				start(o.two)
				if o == (others{"down", "down"}) {
					time.AfterFunc(3*askPause, cancel)
				}
				opts := &Options{
					Dir: t.TempDir(), Name: "1", Former: former, Log: zerolog.Nop(),
					Members: map[string]string{"1": self, "2": addresses[0], "3": addresses[1]},
				}
				err := prepare(ctx, opts)
				got := forms
				switch {
				case errors.Is(err, ErrLostData):
					got = lost
				case errors.Is(err, context.Canceled):
					got = waits
				case err != nil:
					t.Fatal(err)
				case opts.Join:
					got = joins
				}
				want := want
				if former && want == forms {
					want = waits
				}
				if got != want {
					t.Errorf("it %s, want %s", got, want)
				}
			})
		}
	}
}
