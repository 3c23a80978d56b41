package brokers

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"net"
	"os/exec"
	"slices"

	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// Encrypted prepares a subject with a listener for TLS beside the usual one, and returns its
// address. The listener's security protocol is SSL or SASL_SSL.
func (t Tools) Encrypted(name, dir, ca, pair, protocol string, more ...string) (*Subject, string, error) {
	ports, err := harness.FreePorts(3)
	if err != nil {
		return nil, "", err
	}
	at := func(i int) string { return fmt.Sprintf("127.0.0.1:%d", ports[i]) }
	t.Both = slices.Concat(tlsListener{name, ca, pair, protocol}.settings(at(0), at(1), at(2)),
		[]string{"inter.broker.listener.name=PLAINTEXT", "controller.quorum.voters=1@" + at(2)}, more)
	s, err := t.Prepare(name, dir)
	if err != nil {
		return nil, "", err
	}
	if s.Floor != nil {
		s.Floor = exec.Command(t.Floor, s.Addr, at(1))
		s.Floor.Stderr = io.Discard
	} else {
		s.Addr, s.Broker.Addr = at(0), at(0)
	}
	return s, at(1), nil
}

// tlsListener is a listener with the name TLS, for gregor or Kafka.
type tlsListener struct{ broker, ca, pair, protocol string }

// settings take the addresses of a node's three listeners.
func (l tlsListener) settings(plain, encrypted, controller string) []string {
	advertised := "PLAINTEXT://" + plain + ",TLS://" + encrypted
	settings := []string{
		"listeners=" + advertised + ",CONTROLLER://" + controller, "advertised.listeners=" + advertised,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,TLS:" + l.protocol + ",CONTROLLER:PLAINTEXT", "ssl.enabled.protocols=TLSv1.3",
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + l.pair, "ssl.truststore.type=PEM", "ssl.truststore.location=" + l.ca,
	}
	if l.broker == "kafka" {
		// Java prefers AES-256. Go prefers AES-128 on a CPU with AES instructions, and has no setting
		// for the suites of TLS 1.3, so gregor rejects this list.
		settings = append(settings, "ssl.cipher.suites=TLS_AES_128_GCM_SHA256")
	}
	return settings
}

// UseTLS gives each node a TLS listener, which replication uses too.
func (c *Cluster) UseTLS() error {
	authority, err := harness.NewAuthority(c.dir)
	if err != nil {
		return err
	}
	pair, err := authority.Issue(pkix.Name{CommonName: "node"})
	if err != nil {
		return err
	}
	trust, err := authority.Client("")
	if err != nil {
		return err
	}
	ports, err := harness.FreePorts(len(c.Nodes))
	if err != nil {
		return err
	}
	return machine.ForEach(0, len(c.Nodes), 1, func(i int) error {
		node, addr := c.Nodes[i], fmt.Sprintf("127.0.0.1:%d", ports[i])
		c.DialTLS = append(c.DialTLS, func() (net.Conn, error) { return tls.Dial("tcp", addr, trust) })
		settings := tlsListener{c.Name, authority.CA, pair, "SSL"}.settings(node.Addr, addr, node.Controller)
		return node.Configure(append(settings, "inter.broker.listener.name=TLS")...)
	})
}
