package launcher

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/node/hooks"
)

// httpPort is the http.address of a controllable broker. It stays open while the broker is stopped.
type httpPort struct {
	listener net.Listener
	server   *http.Server
	serving  sync.WaitGroup
	// starting replaces node only after a successful start, so that a test can repeat a start that has failed.
	starting *hooks.Node
	node     atomic.Pointer[hooks.Node]
}

// hostHTTP binds the address at the first start, and returns the hooks for the node.
func (b *Broker) hostHTTP(ctx context.Context, address string) (_ *hooks.Launcher, err error) {
	if b.http.listener == nil {
		if b.http.listener, err = b.Ports.listen(ctx, address); err != nil {
			return nil, err
		}
	}
	c := b.cluster
	return &hooks.Launcher{HTTPAddr: b.http.listener.Addr(), Attach: b.attach, StopBroker: c.stopBroker, StartBroker: c.startBroker, Reset: c.reset}, nil
}

func (b *Broker) attach(n hooks.Node) {
	p := &b.http
	p.starting = &n
	if p.server != nil {
		return
	}
	p.node.Store(&n)
	p.server = &http.Server{Handler: http.HandlerFunc(b.serveHTTP), ReadHeaderTimeout: 5 * time.Second, MaxHeaderBytes: 16 << 10}
	p.serving.Go(func() { _ = n.Serve(p.server, p.listener) }) // ends with an error in every case
}

// serveHTTP passes each request to a node, whose guards decide about it.
func (b *Broker) serveHTTP(w http.ResponseWriter, r *http.Request) {
	responder := b
	if stopped := b.Node() != nil && !b.running.Load(); stopped {
		if others := b.cluster.running(); len(others) > 0 {
			responder = others[0]
		} else if !strings.HasPrefix(r.URL.Path, "/test/") {
			http.Error(w, "all brokers are stopped; POST /test/start starts one", http.StatusServiceUnavailable)
			return
		}
	}
	responder.http.node.Load().Routes.ServeHTTP(w, r)
}

func (p *httpPort) close() {
	if p.server != nil {
		_ = p.server.Close() // only the listener can fail to close
	}
	if p.listener != nil {
		_ = p.listener.Close() // the server closed it if it served
	}
	p.serving.Wait()
}
