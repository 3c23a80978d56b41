package secure

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/auth"
)

// NodeCertificates distinguishes the certificates of nodes from other certificates of the same CA.
// Controllers need this distinction before they have metadata, and therefore before any ACL is
// known.
//
// A certificate belongs to a node if its key is this node's own key, or the key that a controller
// presents at its address. A name in the certificate proves nothing: other services have
// certificates for the same host, and often the same distinguished name.
type NodeCertificates struct {
	// Registered returns the addresses of the controllers that the cluster knows, also of those that
	// joined later. Their keys count together with this node's name. It may be nil.
	Registered func() []string

	tls         *TLS
	controllers []*servedKey
}

// NodeCertificates knows the other controllers by their addresses. It is nil without TLS.
func (l *Listener) NodeCertificates(controllers []string) *NodeCertificates {
	if l == nil || l.tls == nil {
		return nil
	}
	return &NodeCertificates{tls: l.tls, controllers: servedKeys(controllers)}
}

func servedKeys(addresses []string) (keys []*servedKey) {
	for _, address := range addresses {
		if host, _, err := net.SplitHostPort(address); err == nil {
			keys = append(keys, &servedKey{address: address, host: host})
		}
	}
	return keys
}

// shown are the certificates that a connection came with, verified or not.
func (a *Admitted) shown() []*x509.Certificate {
	if conn, secured := a.Conn.(*Conn); secured {
		return conn.ConnectionState().PeerCertificates
	}
	return nil
}

// SharesKey reports whether a connection came with this node's own key. The handshake proved that it has
// the private one. n may be nil.
func (n *NodeCertificates) SharesKey(a *Admitted) bool {
	shown := a.shown()
	return n != nil && len(shown) > 0 && bytes.Equal(n.tls.now.Load().own.Leaf.RawSubjectPublicKeyInfo, shown[0].RawSubjectPublicKeyInfo)
}

// Has reports whether a connection came with the certificate of a node. n may be nil.
func (n *NodeCertificates) Has(ctx context.Context, a *Admitted) bool {
	shown := a.shown()
	if n == nil || len(shown) == 0 {
		return false
	}
	if n.SharesKey(a) {
		return true
	}
	controllers := n.controllers
	if n.Registered != nil && subjectOf(n.tls.now.Load().own.Leaf) == subjectOf(shown[0]) {
		controllers = append(servedKeys(slices.DeleteFunc(n.Registered(), n.isConfigured)), controllers...)
	}
	return n.isServed(ctx, shown, controllers)
}

// OwnName returns this node's distinguished name and its principal. The name is empty if it
// identifies no principal on this listener. n may be nil.
func (n *NodeCertificates) OwnName() (string, auth.Principal) {
	if n == nil || n.tls.sasl {
		return "", auth.Principal{}
	}
	name := subjectOf(n.tls.now.Load().own.Leaf)
	user, err := n.tls.rules.Apply(name)
	if err != nil || strings.Contains(name, "*") {
		return "", auth.Principal{}
	}
	return name, auth.User(user)
}

// SharesName reports whether a connection came with a trusted client certificate that has OwnName.
// n may be nil.
func (n *NodeCertificates) SharesName(a *Admitted) bool {
	conn, secured := a.Conn.(*Conn)
	name, _ := n.OwnName()
	return secured && name != "" && name == a.Certificate() && n.tls.trusts(conn.ConnectionState(), x509.ExtKeyUsageClientAuth)
}

func (n *NodeCertificates) isConfigured(address string) bool {
	return slices.ContainsFunc(n.controllers, func(s *servedKey) bool { return s.address == address })
}

// isServed asks the controllers at the same time, so that one that is down holds no other up.
func (n *NodeCertificates) isServed(ctx context.Context, shown []*x509.Certificate, controllers []*servedKey) bool {
	c := n.tls.now.Load()
	chain, err := verifyChain(shown, c.client.RootCAs, x509.ExtKeyUsageServerAuth)
	if err != nil {
		return false
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan bool, len(controllers))
	for _, served := range controllers {
		asking.Go(func() {
			results <- c.verifyHost(chain, served.host) == nil && bytes.Equal(served.get(ctx, c), chain[0].RawSubjectPublicKeyInfo)
		})
	}
	for range controllers {
		if <-results {
			return true
		}
	}
	return false
}

const (
	// servedKeyAge is how long a controller's key is remembered. It is short because keys are renewed.
	servedKeyAge = time.Second
	// servedKeyTimeout bounds the handshake that shows the key.
	servedKeyTimeout = 3 * time.Second
)

// servedKey is the public key that a controller serves with.
type servedKey struct {
	address, host string

	mu   sync.Mutex
	key  []byte
	seen time.Time
}

// get returns the key, nil if the controller does not answer or is not trusted.
func (s *servedKey) get(ctx context.Context, c *credentials) []byte {
	s.mu.Lock()
	key, seen := s.key, s.seen
	s.mu.Unlock()
	if time.Since(seen) < servedKeyAge {
		return key
	}
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: servedKeyTimeout}, Config: c.clientFor(s.host)}
	conn, err := dialer.DialContext(ctx, "tcp", s.address)
	if err != nil {
		return nil
	}
	defer conn.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.key, s.seen = conn.(*tls.Conn).ConnectionState().PeerCertificates[0].RawSubjectPublicKeyInfo, time.Now()
	return s.key
}
