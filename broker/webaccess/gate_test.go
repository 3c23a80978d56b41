package webaccess

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/auth"
)

// users are a cluster's credentials of SCRAM, which count how often somebody asks.
type users struct {
	mu    sync.Mutex
	known map[string]*auth.ScramCredential
}

func (u *users) set(t *testing.T, name, password, salt string) {
	t.Helper()
	salted, err := auth.SaltPassword(auth.ScramSHA512, password, []byte(salt), auth.MinScramIterations)
	if err != nil {
		t.Fatal(err)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.known[name] = auth.NewScramCredential(auth.ScramSHA512, salted, []byte(salt), auth.MinScramIterations)
}

func (u *users) find(mechanism, name string, _ bool) *auth.ScramCredential {
	u.mu.Lock()
	defer u.mu.Unlock()
	if mechanism != auth.ScramSHA512 {
		return nil
	}
	return u.known[name]
}

func newGate(t *testing.T) (*Gate, *users) {
	t.Helper()
	u := &users{known: map[string]*auth.ScramCredential{}}
	u.set(t, "alice", "alice-pw", "one")
	return New(Options{
		Plain: []auth.PlainUsers{{"bob": "bob-pw", "empty": ""}}, Mechanisms: []string{auth.ScramSHA256, auth.ScramSHA512}, Scram: u.find,
	}), u
}

func TestIdentify(t *testing.T) {
	g, _ := newGate(t)
	for name, tc := range map[string]struct {
		user, password, header string
		want                   string
		status                 int
	}{
		"nobody":          {want: "User:ANONYMOUS"},
		"scram":           {user: "alice", password: "alice-pw", want: "User:alice"},
		"plain":           {user: "bob", password: "bob-pw", want: "User:bob"},
		"wrong":           {user: "alice", password: "bob-pw", status: 401},
		"unknown":         {user: "carol", password: "x", status: 401},
		"no password":     {user: "empty", status: 401},
		"another scheme":  {header: "Bearer x", status: 401},
		"broken encoding": {header: "Basic !", status: 401},
	} {
		t.Run(name, func(t *testing.T) {
			r := httptest.NewRequest(http.MethodGet, "/", nil)
			if tc.user != "" {
				r.SetBasicAuth(tc.user, tc.password)
			}
			if tc.header != "" {
				r.Header.Set("Authorization", tc.header)
			}
			c, err := g.Authenticate(r, auth.UseAPI)
			if tc.status != 0 {
				h := http.Header{}
				if status := Refuse(h, err); err == nil || status != tc.status || h.Get("WWW-Authenticate") == "" {
					t.Fatalf("%v, %v: status %d, headers %v", c, err, status, h)
				}
				return
			}
			if err != nil || c.Principal.String() != tc.want || c.Address != netip.MustParseAddr("192.0.2.1") {
				t.Fatalf("%v, %v; want %s", c, err, tc.want)
			}
		})
	}
}

// A password that changed, or a user that is gone, is noticed at once, though what fitted
// before is remembered.
func TestChangedPasswords(t *testing.T) {
	g, u := newGate(t)
	from := netip.MustParseAddr("192.0.2.1")
	login := func(password string) error {
		_, err := g.Login(t.Context(), from, "alice", password)
		return err
	}
	for range 2 {
		if err := login("alice-pw"); err != nil {
			t.Fatal(err)
		}
	}
	stamp := g.Stamp("alice")
	if again := g.Stamp("alice"); again != stamp || g.Stamp("bob") == stamp {
		t.Error("stamps tell users apart, and change with their passwords only")
	}
	u.set(t, "alice", "other", "two")
	if g.Stamp("alice") == stamp {
		t.Error("the stamp is that of the old password")
	}
	if err := login("alice-pw"); !errors.Is(err, ErrLogin) {
		t.Errorf("the old password: %v", err)
	}
	if err := login("other"); err != nil {
		t.Errorf("the new password: %v", err)
	}
	u.mu.Lock()
	clear(u.known)
	u.mu.Unlock()
	if err := login("other"); !errors.Is(err, ErrLogin) {
		t.Errorf("a user that is gone: %v", err)
	}
}

// Whoever guesses is stopped soon, without another password being looked at; who was let in
// before from the same address goes on, and so do other addresses.
func TestGuessing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newGate(t)
		here, there := netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("2001:db8:1::1")
		login := func(from netip.Addr, user, password string) error {
			_, err := g.Login(t.Context(), from, user, password)
			return err
		}
		if err := login(here, "bob", "bob-pw"); err != nil {
			t.Fatal(err)
		}
		for i := range mostFailures {
			if err := login(here, "alice", string(rune('a'+i))); !errors.Is(err, ErrLogin) {
				t.Fatalf("attempt %d: %v", i, err)
			}
		}
		var many *TooManyError
		if err := login(netip.MustParseAddr("2001:db8::2"), "alice", "alice-pw"); !errors.As(err, &many) || many.Wait != failurePause {
			t.Fatalf("after %d failures: %v", mostFailures, err)
		}
		if err := login(here, "bob", "bob-pw"); err != nil {
			t.Errorf("who is known already: %v", err)
		}
		if err := login(there, "alice", "alice-pw"); err != nil {
			t.Errorf("from another address: %v", err)
		}
		time.Sleep(many.Wait)
		if err := login(here, "alice", "wrong"); !errors.Is(err, ErrLogin) {
			t.Errorf("after the pause: %v", err)
		}
		if err := login(here, "alice", "also wrong"); !errors.As(err, &many) {
			t.Errorf("twice after one pause: %v", err)
		}
		time.Sleep(mostFailures * failurePause)
		if err := login(here, "alice", "alice-pw"); err != nil {
			t.Errorf("the right password, much later: %v", err)
		}
	})
}

// One password is checked at a time, few wait, and who gives up costs nothing.
func TestManyLoginsAtOnce(t *testing.T) {
	g, _ := newGate(t)
	g.hashing <- struct{}{} // as if a long one were being checked
	ctx, cancel := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	for i := range mostWaiting {
		waiting.Go(func() {
			if _, err := g.Login(ctx, netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}), "alice", "alice-pw"); !errors.Is(err, ErrBusy) {
				t.Errorf("who gave up: %v", err)
			}
		})
	}
	for g.waiting.Load() < mostWaiting {
		select {
		case <-time.After(time.Millisecond):
		case <-t.Context().Done():
			t.Fatal("they do not wait")
		}
	}
	_, err := g.Login(t.Context(), netip.MustParseAddr("10.0.1.1"), "alice", "alice-pw")
	if status := Refuse(http.Header{}, err); !errors.Is(err, ErrBusy) || status != http.StatusServiceUnavailable {
		t.Errorf("one more: %v, status %d", err, status)
	}
	cancel()
	waiting.Wait()
	<-g.hashing
	if _, err := g.Login(t.Context(), netip.MustParseAddr("10.0.0.1"), "alice", "alice-pw"); err != nil {
		t.Errorf("afterwards: %v", err)
	}
}

// The memory of addresses is bounded.
func TestManyHosts(t *testing.T) {
	now := time.Unix(0, 0)
	a := attempts{now: func() time.Time { return now }}
	host := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)}) }
	for i := range 2 * mostBuckets {
		a.take(host(i), "alice")
	}
	if len(a.until) > mostBuckets+2 {
		t.Errorf("%d addresses are known", len(a.until))
	}
	now = now.Add(mostFailures*failurePause + time.Second)
	if wait := a.take(host(2*mostBuckets), "alice"); wait != 0 || len(a.until) > 2 {
		t.Errorf("later: wait %v, %d addresses", wait, len(a.until))
	}
}
