package etcdstore_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/goleak"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/etcdstore"
	"github.com/gregor-broker/gregor/metadata/storetest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// startServer starts etcd as an operator would run it, with its own settings
// and a port, and returns where it listens.
func startServer(t *testing.T, more ...func(*embed.Config)) string {
	t.Helper()
	cfg := embed.NewConfig()
	cfg.Dir = t.TempDir()
	local := []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	cfg.ListenPeerUrls, cfg.ListenClientUrls = local, local
	cfg.TickMs, cfg.ElectionMs = 10, 50 // only so that the test starts fast
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(etcdstore.ZapLogger(zerolog.Nop()))
	for _, change := range more {
		change(cfg)
	}
	server, err := embed.StartEtcd(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	select {
	case <-server.Server.ReadyNotify():
	case <-time.After(20 * time.Second):
		t.Fatal("etcd does not get ready")
	}
	return server.Clients[0].Addr().String()
}

// proxy forwards connections, and can cut all of them.
type proxy struct {
	net.Listener
	to    string
	wg    sync.WaitGroup
	mu    sync.Mutex
	conns map[net.Conn]struct{}
	// hang, if it is there, keeps what is sent until it closes.
	hang chan struct{}
}

func startProxy(t *testing.T, to string) *proxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{Listener: l, to: to, conns: map[net.Conn]struct{}{}}
	p.wg.Add(1)
	go p.run()
	t.Cleanup(func() {
		_ = l.Close()
		p.cut()
		p.wg.Wait()
	})
	return p
}

func (p *proxy) run() {
	defer p.wg.Done()
	for {
		client, err := p.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial("tcp", p.to)
		if err != nil {
			_ = client.Close()
			continue
		}
		p.mu.Lock()
		p.conns[client], p.conns[server] = struct{}{}, struct{}{}
		p.mu.Unlock()
		p.wg.Add(2)
		go p.copy(client, server)
		go p.copy(server, client)
	}
}

func (p *proxy) copy(dst, src net.Conn) {
	defer p.wg.Done()
	_, _ = io.Copy(hanging{dst, p}, src)
	_, _ = dst.Close(), src.Close()
}

// hanging writes unless the proxy hangs.
type hanging struct {
	io.Writer
	proxy *proxy
}

func (h hanging) Write(b []byte) (int, error) {
	h.proxy.mu.Lock()
	hang := h.proxy.hang
	h.proxy.mu.Unlock()
	if hang != nil {
		<-hang
	}
	return h.Writer.Write(b)
}

func (p *proxy) cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		_ = c.Close()
	}
	clear(p.conns)
}

func TestContract(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(t *testing.T) storetest.Subject {
		p := startProxy(t, startServer(t))
		log := zerolog.Nop()
		s, err := etcdstore.Dial(t.Context(), etcdstore.DialOptions{
			Options: etcdstore.Options{Log: log}, Endpoints: []string{p.Addr().String()},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		})
		return storetest.Subject{
			Store: s,
			Compact: func(t *testing.T, revision int64) {
				client, err := clientv3.New(clientv3.Config{Endpoints: []string{p.to}, Logger: etcdstore.ZapLogger(log)})
				if err != nil {
					t.Fatal(err)
				}
				defer client.Close()
				if _, err := client.Compact(t.Context(), revision, clientv3.WithCompactPhysical()); err != nil {
					t.Fatal(err)
				}
			},
			// etcd's leases follow the clock of the machine; the watch
			// that the contract waits on tells when they ran out.
			Pass: func(*testing.T, time.Duration) {},
			Cut:  func(*testing.T) { p.cut() },
		}
	})
}

// TestWatchLeavesAServerThatHangs: a server that hangs and keeps its connections holds up no
// news for long while another one is well.
func TestWatchLeavesAServerThatHangs(t *testing.T) {
	testutil.OnlyInFull(t, "it needs the watch to beat a timeout of gRPC on the real clock")
	t.Parallel()
	server := startServer(t)
	hung, well := startProxy(t, server), startProxy(t, server)
	s, err := etcdstore.Dial(t.Context(), etcdstore.DialOptions{
		Options: etcdstore.Options{Log: zerolog.Nop()}, Endpoints: []string{hung.Addr().String(), well.Addr().String()},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	put := func(value string) {
		t.Helper()
		for { // a server that hangs takes no writes either
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := s.Txn(ctx, metadata.Txn{Then: []metadata.Op{{Key: "k", Value: []byte(value)}}})
			cancel()
			if err == nil {
				return
			}
		}
	}
	// The client takes the servers in turn, so that some of these are at the one that hangs.
	var watches []metadata.Watcher
	for range 4 {
		w := s.Watch(t.Context(), "", 1)
		defer w.Close()
		watches = append(watches, w)
	}
	hear := func(want string) {
		t.Helper()
		limit := time.After(20 * time.Second)
		for n, w := range watches {
			for last := ""; last != want; {
				events, err := w.Take()
				if err != nil {
					t.Fatal(err)
				}
				if len(events) > 0 {
					last = string(events[len(events)-1].Value)
					continue
				}
				select {
				case <-w.Ready():
				case <-limit:
					t.Fatalf("watch %d did not hear of %s", n, want)
				}
			}
		}
	}
	put("before")
	hear("before")
	release := make(chan struct{})
	defer close(release)
	hung.mu.Lock()
	hung.hang = release
	hung.mu.Unlock()
	began := time.Now()
	put("after")
	hear("after")
	// gRPC finds out after 13 s.
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("news took %v", took)
	}
}

// TestForget: of the history only the last revisions are left.
func TestForget(t *testing.T) {
	t.Parallel()
	addr := startServer(t)
	s, err := etcdstore.Dial(t.Context(), etcdstore.DialOptions{Options: etcdstore.Options{Log: zerolog.Nop()}, Endpoints: []string{addr}, KeepRevisions: 1000})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	var revisions []int64
	for range 10 {
		r, err := s.Txn(t.Context(), metadata.Txn{Then: []metadata.Op{{Kind: metadata.OpPut, Key: "k"}}})
		if err != nil {
			t.Fatal(err)
		}
		revisions = append(revisions, r.Revision)
	}
	for range 2 { // the second time there is nothing to do
		if err := s.Forget(t.Context(), 3); err != nil {
			t.Fatal(err)
		}
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{addr}, Logger: etcdstore.ZapLogger(zerolog.Nop())})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for i, r := range revisions {
		_, err := client.Get(t.Context(), "k", clientv3.WithRev(r))
		if forgotten := errors.Is(err, rpctypes.ErrCompacted); forgotten != (i < 6) || err != nil && !forgotten {
			t.Errorf("revision %d of %d: %v", i, len(revisions), err)
		}
	}
}

func TestDialReportsAnUnreachableServer(t *testing.T) {
	t.Parallel()
	addr := testutil.ClosedPort(t)
	_, err := etcdstore.Dial(t.Context(), etcdstore.DialOptions{
		Options: etcdstore.Options{Log: zerolog.Nop()}, Endpoints: []string{addr}, DialTimeout: 300 * time.Millisecond,
	})
	if err == nil {
		t.Error("no error")
	}
}

// TestPrefixesAreSeparate: two clusters in one etcd see nothing of each other.
// One prefix may begin like the other.
func TestPrefixesAreSeparate(t *testing.T) {
	t.Parallel()
	addr := startServer(t)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var stores []*etcdstore.Store
	for _, prefix := range []string{"/one", "/one2"} {
		s, err := etcdstore.Dial(ctx, etcdstore.DialOptions{
			Options: etcdstore.Options{Prefix: prefix, Log: zerolog.Nop()}, Endpoints: []string{addr},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		stores = append(stores, s)
	}
	w := stores[1].Watch(ctx, "", 1)
	defer w.Close()
	for i, s := range stores {
		txn := metadata.Txn{If: []metadata.Compare{{Key: "a"}}, Then: []metadata.Op{{Key: "a", Value: []byte{byte('1' + i)}}}}
		if r, err := s.Txn(ctx, txn); err != nil || !r.Succeeded {
			t.Fatalf("%+v, %v", r, err)
		}
	}
	<-w.Ready()
	events, err := w.Take()
	if err != nil || len(events) != 1 || string(events[0].Value) != "2" {
		t.Errorf("%v, %v", events, err)
	}
	kvs, _, err := stores[0].Get(ctx, "")
	if err != nil || len(kvs) != 1 || kvs[0].Key != "a" || string(kvs[0].Value) != "1" {
		t.Errorf("%v, %v", kvs, err)
	}
}
