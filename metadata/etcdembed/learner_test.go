package etcdembed

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log" //nolint:depguard // the reverse proxy takes no other logger
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// testQuorum is members 1 and up, of which 1 is the first. A member's address leads to its peer
// listener or its client listener by the protocol, as a controller's port does.
type testQuorum struct {
	t     *testing.T
	first string
}

type testMember struct {
	Options
	address string
	mu      sync.Mutex
	// to are the listeners' addresses by the major version of HTTP.
	to map[int]string
}

func (q *testQuorum) member(name string) *testMember {
	m := &testMember{}
	var both, h2 http.Protocols
	both.SetHTTP1(true)
	both.SetUnencryptedHTTP2(true)
	h2.SetUnencryptedHTTP2(true)
	transports := map[int]*http.Transport{1: {DisableKeepAlives: true}, 2: {Protocols: &h2}}
	front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.mu.Lock()
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: m.to[r.ProtoMajor]})
		m.mu.Unlock()
		proxy.Transport, proxy.FlushInterval, proxy.ErrorLog = transports[r.ProtoMajor], -1, log.New(io.Discard, "", 0)
		proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
		proxy.ServeHTTP(w, r)
	}))
	front.Config.Protocols = &both
	front.Start()
	q.t.Cleanup(func() { _ = front.Config.Close() })
	m.address = front.Listener.Addr().String()
	m.Options = Options{
		Dir: q.t.TempDir(), Name: name, Members: map[string]string{name: m.address}, AutoJoin: true,
		Tick: 50 * time.Millisecond, Election: time.Second, Log: zerolog.Nop(),
	}
	if q.first == "" {
		q.first = m.address
	} else {
		m.Contacts = []string{q.first}
	}
	return m
}

// open starts members at the same time.
func (q *testQuorum) open(members ...*testMember) []*Store {
	q.t.Helper()
	ctx, cancel := context.WithTimeout(q.t.Context(), time.Minute)
	defer cancel()
	stores, errs := make([]*Store, len(members)), make([]error, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		peers, err1 := net.Listen("tcp", "127.0.0.1:0")
		clients, err2 := net.Listen("tcp", "127.0.0.1:0")
		if err := errors.Join(err1, err2); err != nil {
			q.t.Fatal(err)
		}
		m.mu.Lock()
		m.PeerListener, m.ClientListener, m.to = peers, clients, map[int]string{1: peers.Addr().String(), 2: clients.Addr().String()}
		m.mu.Unlock()
		wg.Go(func() {
			if stores[i], errs[i] = Open(ctx, m.Options); errs[i] == nil {
				q.t.Cleanup(func() { _ = stores[i].Close() })
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		q.t.Fatal(err)
	}
	return stores
}

// interrupt lets a member join as far as its first writes.
func (q *testQuorum) interrupt(m *testMember) {
	q.t.Helper()
	o := m.Options
	o.setDefaults()
	if err := errors.Join(prepare(q.t.Context(), &o), o.occupy()); err != nil {
		q.t.Fatal(err)
	}
	server, err := start(config(o), o.Log)
	if err != nil {
		q.t.Fatal(err)
	}
	server.Close()
}

func (q *testQuorum) wantVoters(s *Store, want ...string) {
	q.t.Helper()
	members, err := s.Members(q.t.Context())
	var got []string
	for _, m := range members {
		if m.Learner {
			m.Name = fmt.Sprintf("learner %q", m.Name)
		}
		got = append(got, m.Name)
	}
	if slices.Sort(got); err != nil || !slices.Equal(got, want) {
		q.t.Fatalf("members %v (%v), want %v", got, err, want)
	}
}

func TestInterruptedJoinGoesOn(t *testing.T) {
	t.Parallel()
	q := &testQuorum{t: t}
	first, second := q.open(q.member("1"))[0], q.member("2")
	q.interrupt(second)
	q.open(second)
	q.wantVoters(first, "1", "2")
}

func TestAbandonedJoinMakesWay(t *testing.T) {
	testutil.OnlyInFull(t, "it waits for a timeout of etcd on the real clock")
	t.Parallel()
	q := &testQuorum{t: t}
	first, second := q.open(q.member("1"))[0], q.member("2")
	q.interrupt(second)
	q.open(q.member("3"))
	q.wantVoters(first, "1", "3")
	q.open(second)
	q.wantVoters(first, "1", "2", "3")
}

func TestTwoJoinAtOnce(t *testing.T) {
	testutil.OnlyInFull(t, "waits for the elections and timeouts of several etcd members")
	t.Parallel()
	q := &testQuorum{t: t}
	first := q.open(q.member("1"))[0]
	q.open(q.member("2"), q.member("3"))
	q.wantVoters(first, "1", "2", "3")
}

func TestAlarmOfAMemberThatIsDown(t *testing.T) {
	testutil.OnlyInFull(t, "waits for the elections and timeouts of several etcd members")
	t.Parallel()
	q := &testQuorum{t: t}
	first := q.open(q.member("1"))[0]
	full := q.open(q.member("2"), q.member("3"))[0]
	full.leave() // it does not lift its own alarm
	full.tended.Wait()
	_, err := first.server.Server.Alarm(t.Context(), &etcdserverpb.AlarmRequest{
		Action: etcdserverpb.AlarmRequest_ACTIVATE, MemberID: uint64(full.server.Server.MemberID()), Alarm: etcdserverpb.AlarmType_NOSPACE,
	})
	if err := errors.Join(err, first.space.make(t.Context())); err != nil {
		t.Fatal(err)
	}
	if err := put(t, first, "a", 1); !errors.Is(err, metadata.ErrNoSpace) {
		t.Errorf("while the full member runs: %v", err)
	}
	if err := errors.Join(full.Close(), first.space.make(t.Context()), put(t, first, "a", 1)); err != nil {
		t.Errorf("while it is down: %v", err)
	}
}
