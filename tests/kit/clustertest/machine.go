package clustertest

import (
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/transcript"
)

// Machine is the place from which a test connects: the clients' machine for a Cluster, and the node's own machine for a Node.
// From its own machine, a node is also reached at 127.0.0.1. Connections and clients are closed when the test ends.
type Machine struct {
	t       testing.TB
	network node.Network
}

// sockets is the operating system's network.
type sockets struct {
	net.ListenConfig
	net.Dialer
}

func (m Machine) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// DialContext fits kgo.Dialer and cli.Session. The caller closes the connection.
func (m Machine) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return m.network.DialContext(ctx, network, address)
}

// Dial opens a TCP connection.
func (m Machine) Dial(address string) net.Conn {
	m.t.Helper()
	conn, err := m.network.DialContext(m.t.Context(), "tcp", address)
	m.check(err)
	m.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// HTTP returns a client for the nodes' HTTPAddr and SchemaRegistryURL. It keeps no idle connections, whose goroutines would outlive
// the test.
func (m Machine) HTTP() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: m.network.DialContext, DisableKeepAlives: true}}
}

// Request sends an HTTP request, and returns the response's status and body. The header is pairs of a name and a value.
func (m Machine) Request(method, url, body string, header ...string) (status int, text string) {
	m.t.Helper()
	req, err := http.NewRequestWithContext(m.t.Context(), method, url, strings.NewReader(body))
	m.check(err)
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	resp, err := m.HTTP().Do(req)
	m.check(err)
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	m.check(err)
	return resp.StatusCode, string(data)
}

// Do is Request for a path of the node's HTTP listener.
func (n *Node) Do(method, path, body string, header ...string) (status int, text string) {
	n.t.Helper()
	return n.Request(method, "http://"+n.HTTPAddr()+path, body, header...)
}

func (m Machine) clientOptions(more []kgo.Opt, seeds ...string) []kgo.Opt {
	opts := []kgo.Opt{kgo.SeedBrokers(seeds...)}
	if _, isOS := m.network.(*sockets); !isOS { // franz-go rejects a dialer beside kgo.DialTLSConfig
		opts = append(opts, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second) // as franz-go's own dialer
			defer cancel()
			return m.network.DialContext(ctx, network, address)
		}))
	}
	return append(opts, more...)
}

func (m Machine) newClient(opts []kgo.Opt) *kgo.Client {
	m.t.Helper()
	client, err := kgo.NewClient(opts...)
	m.check(err)
	m.t.Cleanup(client.Close)
	return client
}

// ClientOptions lets franz-go reach the running brokers, and appends more options.
func (c *Cluster) ClientOptions(more ...kgo.Opt) []kgo.Opt {
	var seeds []string
	for _, n := range c.brokers() {
		seeds = append(seeds, n.Addr(""))
	}
	return c.clientOptions(more, seeds...)
}

// Client returns a franz-go client whose seeds are the running brokers.
func (c *Cluster) Client(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	return c.newClient(c.ClientOptions(opts...))
}

// Client returns a franz-go client whose seed is the node's first listener, unless kgo.SeedBrokers names another address.
func (n *Node) Client(opts ...kgo.Opt) *kgo.Client {
	n.t.Helper()
	return n.newClient(n.clientOptions(opts, n.Addr("")))
}

// NewTranscript returns a client for single requests to the node's first listener.
func NewTranscript(t *testing.T, n *Node) *transcript.Client {
	return &transcript.Client{T: t, Conn: n.Dial(n.Addr(""))}
}
