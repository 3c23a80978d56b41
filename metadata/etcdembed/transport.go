package etcdembed

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/pkg/v3/featuregate"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"
	"go.etcd.io/etcd/server/v3/features"

	"github.com/gregor-broker/gregor/metadata/etcd"
)

// etcd has its own TLS between members. It reads its authorities once, cannot log in, and
// knows none of Kafka's rules for host names. So requests to secured members are diverted to
// Options.Dial. On the wire they stay HTTP/1, inside whatever Dial speaks. So are requests to members that
// are not at their stored addresses; see routes.go.

const (
	memberDialTimeout = 5 * time.Second
	// idlePerMember is above what etcd's pipelines and leases use at a time.
	idlePerMember = 64
)

// memberTransport sends etcd's requests through Options.Dial.
type memberTransport struct {
	*http.Transport
	// streams carries raft's streams, each on a connection of its own.
	streams *http.Transport
	routes  *routes
	// standIns has the address of a member by that of its stand-in; see standins.go.
	standIns map[string]string
	// neverClear ignores the scheme that is stored for a member. After all members were secured
	// at once it is still http, and changing it takes a majority.
	neverClear bool
	// dialed is signaled at each request to another member.
	dialed chan struct{}
}

func newMemberTransport(o *Options, r *routes) *memberTransport {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, memberDialTimeout)
		defer cancel()
		return o.Dial(ctx, network, address)
	}
	dialStream := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return streamConn{conn}, nil
	}
	return &memberTransport{
		Transport:  &http.Transport{DialContext: dial, MaxIdleConnsPerHost: idlePerMember},
		streams:    &http.Transport{DialContext: dialStream, MaxIdleConnsPerHost: -1},
		routes:     r,
		standIns:   map[string]string{},
		dialed:     make(chan struct{}, 1),
		neverClear: o.Secured && !o.ClearToo,
	}
}

// streamConn fails when a stream's heartbeats stop, as etcd's own connections do. The member then
// dials again. TCP would take minutes to notice that a connection leads nowhere.
type streamConn struct{ net.Conn }

func (c streamConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(rafthttp.ConnReadTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

// RoundTrip implements http.RoundTripper.
func (t *memberTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	select {
	case t.dialed <- struct{}{}:
	default:
	}
	address, standIn := t.standIns[r.URL.Host]
	if !standIn {
		url := t.routes.ofRequest(r)
		if url == "" {
			return nil, etcd.ErrNoMember
		}
		if r.URL.Scheme == "http" && url == "http://"+r.URL.Host && !t.neverClear {
			return nil, http.ErrSkipAltProtocol // etcd reaches a member in clear by itself
		}
		address = addressOf(url)
	}
	r = r.Clone(r.Context())
	r.URL.Scheme, r.URL.Host, r.Host = "http", address, address
	if strings.HasPrefix(r.URL.Path, rafthttp.RaftStreamPrefix) {
		return t.streams.RoundTrip(r)
	}
	return t.Transport.RoundTrip(r)
}

// startDialing starts a server that reaches secured members through Options.Dial.
func startDialing(o Options, outside *served, r *routes) (*embed.Etcd, error) {
	if err := removeKeyCopies(o.Dir); err != nil {
		return nil, err
	}
	cfg, hadData := config(o), Started(o.Dir)
	// Members compare what they hold when one starts, and after each compaction: one that went another way than the others
	// must not go on unnoticed. etcd's own check at the start dials the stored addresses in clear.
	checksItself := !o.Secured && !r.moved.Load()
	_ = cfg.ServerFeatureGate.(featuregate.MutableFeatureGate).SetFromMap(map[string]bool{
		string(features.InitialCorruptCheck): checksItself, string(features.CompactHashCheck): true,
	})
	// Until it is diverted, etcd's own TLS must reach nobody. A name that no handshake has room for
	// makes it give up before the other member would log a failed authentication.
	cfg.PeerTLSInfo = transport.TLSInfo{ServerName: strings.Repeat("x", 1<<16)}
	outside.members = newMemberTransport(&o, r)
	if o.Secured && o.Join {
		stop, err := outside.members.serveStandIns(&o, cfg)
		if err != nil {
			return nil, err
		}
		defer stop()
	}
	diverted := make(chan struct{})
	server, err := start(cfg, o.Log, holdUntil(diverted))
	if err != nil {
		return nil, err
	}
	err = outside.members.divert(server.Server)
	close(diverted)
	if err == nil && !checksItself && hadData {
		err = server.Server.CorruptionChecker().InitialCheck()
	}
	if err != nil {
		server.Close()
		return nil, err
	}
	return server, nil
}

// divert registers t with the server's three HTTP transports. etcd has no option for that, so
// they are found by the names of their fields. These are not written after the start, and
// RegisterProtocol may be called while requests run. If another version of etcd renames them,
// every start fails, and every test with it.
func (t *memberTransport) divert(server *etcdserver.EtcdServer) error {
	t.routes.server = server
	for _, path := range []string{"peerRt", "r.transport.streamRt", "r.transport.pipelineRt"} {
		own := transportAt(reflect.ValueOf(server), path)
		if own == nil {
			return fmt.Errorf("this version of etcd has no HTTP transport at %s", path)
		}
		own.RegisterProtocol("https", t)
		own.RegisterProtocol("http", t)
	}
	return nil
}

// fieldAt follows the names of fields. The result is not valid if one is missing.
func fieldAt(v reflect.Value, path string) reflect.Value {
	for name := range strings.SplitSeq(path, ".") {
		if v = reflect.Indirect(v); v.Kind() != reflect.Struct {
			return reflect.Value{}
		}
		if v = v.FieldByName(name); v.Kind() == reflect.Interface {
			v = v.Elem()
		}
	}
	return v
}

func transportAt(v reflect.Value, path string) *http.Transport {
	if v = fieldAt(v, path); !v.IsValid() || v.Type() != reflect.TypeFor[*http.Transport]() {
		return nil
	}
	return (*http.Transport)(v.UnsafePointer())
}

// removeKeyCopies deletes the files that earlier versions wrote for etcd's own TLS. One has the
// node's private key, unencrypted. STORED(0.2)
func removeKeyCopies(dir string) error {
	for _, name := range []string{"node.pem", "authorities.pem"} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
