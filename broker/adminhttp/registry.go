package adminhttp

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/broker/webaccess"
	"github.com/gregor-broker/gregor/internal/clients"
	"github.com/gregor-broker/gregor/internal/defaultport"
	"github.com/gregor-broker/gregor/internal/neterr"
)

// RegistryServer serves the schema registry, with a goroutine for each address.
type RegistryServer struct {
	url     string
	servers []*http.Server
	serving sync.WaitGroup
}

// ServeRegistry serves the schema registry at listeners. clear says which clients may do without TLS, as for gate.Serve.
func ServeRegistry(listeners []net.Listener, registry http.Handler, gate *webaccess.Gate, clear func(remote net.Addr) bool, table *clients.Table) *RegistryServer {
	scheme := "http://"
	if clear != nil {
		scheme = "https://"
	}
	r := &RegistryServer{url: scheme + listeners[0].Addr().String()}
	for _, l := range listeners {
		// A server for each, as the gate prepares it for one listener.
		s := &http.Server{
			Handler: webaccess.BoundTo(l.Addr(), registry), ConnState: table.CountHTTP(),
			ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, IdleTimeout: 3 * time.Minute, MaxHeaderBytes: maxHeaderBytes,
		}
		r.servers = append(r.servers, s)
		r.serving.Go(func() { _ = gate.Serve(s, l, clear) }) // ends with an error in every case
	}
	return r
}

// URL is where clients reach the registry.
func (r *RegistryServer) URL() string { return r.url }

// Close gives requests in flight a moment to complete and then aborts them.
func (r *RegistryServer) Close(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var errs []error
	for _, s := range r.servers {
		err := s.Shutdown(ctx)
		if errors.Is(err, context.DeadlineExceeded) {
			err = s.Close()
		}
		errs = append(errs, err)
	}
	r.serving.Wait()
	return errors.Join(errs...)
}

// BindRegistry binds an address, as defaultport.BindAll does. A port in use is an error if the operator configured that port;
// otherwise any other port is used.
func BindRegistry(ctx context.Context, listen defaultport.Listen, address string, asked bool, log zerolog.Logger) ([]net.Listener, error) {
	if !asked {
		listen = defaultport.Guard(listen)
	}
	all, err := defaultport.BindAll(ctx, listen, address)
	host, port, e := net.SplitHostPort(address)
	if e == nil && !asked && port != "0" && errors.Is(err, neterr.InUse) {
		if all, err = defaultport.BindAll(ctx, listen, net.JoinHostPort(host, "0")); err == nil {
			log.Warn().Str("default", address).Stringer("address", all[0].Addr()).Msg("the default schema.registry.address is in use; the schema registry is at another port")
		}
	}
	return all, err
}
