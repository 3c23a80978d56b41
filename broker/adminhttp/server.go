// Package adminhttp has a node's HTTP servers. The one at http.address serves the health checks and the routes
// of the services, each behind the guard that routes.go names. The schema registry has its own server.
package adminhttp

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"net/http/pprof"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/broker/webaccess"
	"github.com/gregor-broker/gregor/internal/defaultport"
	"github.com/gregor-broker/gregor/internal/neterr"
	"github.com/gregor-broker/gregor/metadata/service"
)

// maxHeaderBytes has room for a token and a proxy's cookies. Behind oauth2-proxy, they take 49 kB for a person in 200 groups.
const maxHeaderBytes = 128 << 10

// Server is the HTTP side of a node: metrics, health, and on loopback
// profiles. One goroutine serves it; Close ends it.
type Server struct {
	addr    net.Addr
	server  *http.Server
	routes  atomic.Pointer[http.Handler]
	serving sync.WaitGroup
}

// Bind binds the address of the HTTP listener. If the port is in use and the operator configured
// it, the node fails to start. If the default port is in use, another broker on this machine has it,
// and any other port is used.
func Bind(ctx context.Context, listen defaultport.Listen, address string, asked bool, log zerolog.Logger) (net.Listener, error) {
	if !asked {
		listen = defaultport.Guard(listen)
	}
	l, err := listen(ctx, "tcp", address)
	if host, _, e := net.SplitHostPort(address); e == nil && !asked && errors.Is(err, neterr.InUse) {
		if l, err = listen(ctx, "tcp", net.JoinHostPort(host, "0")); err == nil {
			log.Warn().Str("default", address).Stringer("address", l.Addr()).Msg("the default http.address is in use; metrics and health are at another port")
		}
	}
	if err != nil {
		return nil, err
	}
	return l, nil
}

// Route ends the start: from now on the server serves the routes and the checks of an offer. The offer's metrics are
// served by whatever handler it has for /metrics.
func (a *Server) Route(g Guards, offer service.Offer) {
	a.routes.Store(new(adminHandler(a.addr, g, offer)))
}

func (a *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	(*a.routes.Load()).ServeHTTP(w, r)
}

var errStarting = errors.New("the node is starting; its log says what it waits for")

// New returns a server that says, until Route is called, that the node is alive and not ready. The server accepts no
// connections: the caller passes the requests of addr to ServeHTTP.
func New(addr net.Addr) *Server {
	a := &Server{addr: addr}
	a.server = &http.Server{Handler: a, ReadHeaderTimeout: 5 * time.Second, MaxHeaderBytes: maxHeaderBytes}
	probes := adminHandler(addr, Guards{}, service.Offer{Checks: []service.Check{{Name: "start", OK: func() error { return errStarting }}}})
	starting := http.NewServeMux()
	for _, pattern := range []string{"GET /livez", "GET /readyz", "/debug/pprof/"} {
		starting.Handle(pattern, probes)
	}
	starting.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, errStarting.Error(), http.StatusServiceUnavailable)
	})
	a.routes.Store(new(http.Handler(starting)))
	return a
}

// Serve starts a new server. serve accepts the connections, as http.Server.Serve does.
func Serve(l net.Listener, serve func(*http.Server, net.Listener) error) *Server {
	a := New(l.Addr())
	a.serving.Go(func() {
		// Serve returns an error in every case; other than that of
		// Close it can only be the listener's, and then nobody is served.
		_ = serve(a.server, l)
	})
	return a
}

// Addr is the address that the server is bound to.
func (a *Server) Addr() net.Addr { return a.addr }

// OnShutdown registers a function that Close calls, to end requests that would last.
func (a *Server) OnShutdown(f func()) { a.server.RegisterOnShutdown(f) }

// Close gives requests in flight a moment to complete and then aborts them: a running
// profile must not delay the broker's shutdown.
func (a *Server) Close(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	err := a.server.Shutdown(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = a.server.Close()
	}
	a.serving.Wait()
	return err
}

// adminHandler adds the health checks and the profiles to the routes of the services.
func adminHandler(bound net.Addr, g Guards, offer service.Offer) http.Handler {
	handlers := map[string]http.Handler{"GET /livez": http.HandlerFunc(alive), "GET /readyz": readiness(offer.Checks)}
	maps.Copy(handlers, offer.Routes)
	if Loopback(bound.String()) {
		profiles := http.NewServeMux()
		profiles.HandleFunc("/debug/pprof/", pprof.Index)
		profiles.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
		profiles.HandleFunc("/debug/pprof/profile", pprof.Profile)
		profiles.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
		profiles.HandleFunc("/debug/pprof/trace", pprof.Trace)
		handlers["/debug/pprof/"] = profiles
	}
	return webaccess.BoundTo(bound, g.Guarded(handlers))
}
