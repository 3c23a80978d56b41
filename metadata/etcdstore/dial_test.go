package etcdstore_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"net"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/gregor-broker/gregor/metadata/etcdstore"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// strictServer is an etcd that tells its status only to root, as 3.6.8 does. It counts logins, and
// ends the stream of a lease when the stream's token has expired.
type strictServer struct {
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedAuthServer
	pb.UnimplementedLeaseServer
	logins, renewals atomic.Int64
}

const tokenLife = 5 * time.Minute

func (*strictServer) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return nil, rpctypes.ErrGRPCPermissionDenied
}

func (s *strictServer) Authenticate(context.Context, *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	s.logins.Add(1)
	return &pb.AuthenticateResponse{Token: "token"}, nil
}

func (s *strictServer) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	for began := time.Now(); ; {
		req, err := stream.Recv()
		if err != nil {
			return err
		}
		if time.Since(began) > tokenLife {
			return rpctypes.ErrGRPCInvalidAuthToken
		}
		s.renewals.Add(1)
		if err := stream.Send(&pb.LeaseKeepAliveResponse{ID: req.ID, TTL: 9}); err != nil {
			return err
		}
	}
}

func TestLimitedUserStartsAndLogsInOncePerToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		strict, server, l := &strictServer{}, grpc.NewServer(), bufconn.Listen(1<<16)
		pb.RegisterMaintenanceServer(server, strict)
		pb.RegisterAuthServer(server, strict)
		pb.RegisterLeaseServer(server, strict)
		go func() { _ = server.Serve(l) }()
		defer server.Stop()
		s, err := etcdstore.Dial(t.Context(), etcdstore.DialOptions{
			Options: etcdstore.Options{Log: zerolog.Nop()}, Endpoints: []string{"127.0.0.1:1"}, Username: "gregor", Password: "secret",
			Dial: func(ctx context.Context, _, _ string) (net.Conn, error) { return l.DialContext(ctx) },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		atStart := strict.logins.Load()
		lost, err := s.KeepAlive(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		select {
		case <-lost:
			t.Fatal("the lease is lost")
		case <-time.After(6*time.Minute + time.Second):
		}
		if logins, renewals := strict.logins.Load()-atStart, strict.renewals.Load(); logins != 2 || renewals != 121 {
			t.Errorf("%d logins for %d renewals", logins, renewals)
		}
	})
}

func TestReconnectsEverySecondDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		last, longest := time.Now(), time.Duration(0)
		_, err := etcdstore.Dial(t.Context(), etcdstore.DialOptions{
			Options: etcdstore.Options{Log: zerolog.Nop()}, Endpoints: []string{"127.0.0.1:1"}, DialTimeout: 5 * time.Minute,
			Dial: func(context.Context, string, string) (net.Conn, error) {
				mu.Lock()
				defer mu.Unlock()
				last, longest = time.Now(), max(longest, time.Since(last))
				return nil, errors.New("the server is down")
			},
		})
		if err == nil || !strings.Contains(err.Error(), "the server is down") {
			t.Errorf("Dial: %v", err)
		}
		mu.Lock()
		defer mu.Unlock()
		if longest = max(longest, time.Since(last)); longest > 1500*time.Millisecond {
			t.Errorf("paused for %v", longest)
		}
	})
}

func TestDialChecksTheServerNameAndNamesWhatTLSRefused(t *testing.T) {
	t.Parallel()
	ca, dir := testutil.NewAuthority(t), t.TempDir()
	trusted := ca.File(dir, "ca.pem", ca.PEM) // only once, or the first server may read the file while it is empty
	serve := func(name string) string {
		key, cert := ca.Issue(pkix.Name{CommonName: "etcd"}, name)
		return "https://" + startServer(t, func(c *embed.Config) {
			c.ListenClientUrls, c.EnableGRPCGateway = []url.URL{{Scheme: "https", Host: "127.0.0.1:0"}}, false
			c.ClientTLSInfo = transport.TLSInfo{
				KeyFile: ca.File(dir, name+".key", key), CertFile: ca.File(dir, name+".pem", cert),
				TrustedCAFile: trusted, ClientCertAuth: true,
			}
		})
	}
	named, numbered := serve("etcd.example"), serve("127.0.0.1")
	for name, c := range map[string]struct {
		endpoint string
		change   func(*tls.Config)
		refusal  string
	}{
		"the configured name":    {named, func(c *tls.Config) { c.ServerName = "etcd.example" }, ""},
		"the endpoint's host":    {numbered, func(c *tls.Config) { c.ServerName = "" }, ""},
		"the host, not the name": {numbered, func(c *tls.Config) { c.ServerName = "etcd.example" }, "etcd.example"},
		"another CA":             {numbered, func(c *tls.Config) { c.RootCAs = x509.NewCertPool() }, "unknown authority"},
		"no client certificate":  {numbered, func(c *tls.Config) { c.Certificates = nil }, "certificate required"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := etcdstore.DialOptions{Options: etcdstore.Options{Log: zerolog.Nop()}, Endpoints: []string{c.endpoint}, TLS: ca.Client("gregor"), DialTimeout: time.Minute}
			if c.change(o.TLS); c.refusal != "" {
				o.DialTimeout = 3 * time.Second
			}
			s, err := etcdstore.Dial(t.Context(), o)
			if err == nil {
				defer s.Close()
			}
			if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("got %v, want %q", err, c.refusal)
			}
		})
	}
}
