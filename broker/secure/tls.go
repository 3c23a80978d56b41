package secure

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/config"
)

// credentials are what TLS settings were made into: everything that a handshake
// needs.
type credentials struct {
	settings tlsSettings
	own      *tls.Certificate
	trusted  []*x509.Certificate
	cautions []caution
	server   *tls.Config
	client   *tls.Config
}

// load reads the stores and checks all settings. serves is false for a client, whose key has no say in the suites.
func load(s tlsSettings, serves bool) (*credentials, error) {
	own, err := s.keyStore()
	if err != nil {
		return nil, err
	}
	cas, err := s.trustStore()
	if err != nil {
		return nil, err
	}
	trusted := poolOf(cas)
	var served *tls.Certificate
	if serves {
		served = own
	}
	base, cautions, err := s.base(served)
	if err != nil {
		return nil, err
	}
	c := &credentials{settings: s, own: own, trusted: cas, cautions: cautions, server: base, client: base.Clone()}
	if own != nil {
		c.server.Certificates = []tls.Certificate{*own}
		c.client.Certificates = c.server.Certificates
		if own.Leaf.IsCA && !bytes.Equal(own.Leaf.RawSubject, own.Leaf.RawIssuer) {
			c.cautions = append(c.cautions, caution{"ssl.keystore.location", "the certificate is a CA certificate (CA:TRUE), so its holder can certify any name: " +
				"issue certificates of nodes and clients with basicConstraints=critical,CA:FALSE"})
		}
	}
	c.server.ClientCAs, c.client.RootCAs = trusted, trusted
	switch strings.ToLower(s.clientAuth) {
	case "required":
		c.server.ClientAuth = tls.RequireAndVerifyClientCert
	case "requested":
		c.server.ClientAuth = tls.VerifyClientCertIfGiven
	}
	if s.identification != "" && !strings.EqualFold(s.identification, "https") {
		return nil, wrong("ssl.endpoint.identification.algorithm", fmt.Errorf("%q is neither https nor empty", s.identification))
	}
	return c, nil
}

// mayReplace says whether a certificate may take the place of another while the
// process runs: clients know a broker by its names, so these have to stay.
func (s *tlsSettings) mayReplace(old, renewed *tls.Certificate) error {
	switch {
	case old == nil || renewed == nil:
		return nil
	case validNow(old.Leaf) && !validNow(renewed.Leaf):
		return fmt.Errorf("the new certificate is not valid now, only from %s to %s", renewed.Leaf.NotBefore.Format(time.RFC3339), renewed.Leaf.NotAfter.Format(time.RFC3339))
	case !s.allowName && !sameSubject(old.Leaf, renewed.Leaf):
		return fmt.Errorf("the new certificate is for %s and not for %s (ssl.allow.dn.changes)", renewed.Leaf.Subject, old.Leaf.Subject)
	case s.allowAlternatives:
		return nil
	}
	names := alternatives(renewed.Leaf)
	for name := range alternatives(old.Leaf) {
		if !names[name] {
			return fmt.Errorf("the new certificate lacks the alternative name %s of the old one (ssl.allow.san.changes)", name)
		}
	}
	return nil
}

func alternatives(c *x509.Certificate) map[string]bool {
	names := map[string]bool{}
	for _, n := range c.DNSNames {
		names[strings.ToLower(n)] = true
	}
	for _, a := range c.IPAddresses {
		names[a.String()] = true
	}
	for _, n := range c.EmailAddresses {
		names[n] = true
	}
	for _, u := range c.URIs {
		names[u.String()] = true
	}
	return names
}

// TLS is how one listener speaks TLS, as of now.
type TLS struct {
	values   *config.Values
	listener string
	sasl     bool
	// serves is false where only connections to others use the settings.
	serves bool
	// nodes says that nodes meet here, who show certificates even where clients
	// need none.
	nodes bool
	// betweenNodes says that the other ends have the same settings.
	betweenNodes bool
	rules        auth.MappingRules
	now          atomic.Pointer[credentials]
	// tried are the settings that were looked at last, whether they did or not.
	tried tlsSettings
	// retryAt is when tried is loaded again, zero if it is in use.
	retryAt time.Time
	// renewing guards tried and retryAt.
	renewing sync.Mutex
	// These count the changes of settings and files that were applied, and the changes that were rejected.
	renewed, rejected atomic.Int64
	// toldExpired is the last certificate that tellOfExpiry logged.
	toldExpired atomic.Pointer[x509.Certificate]
}

// newTLS reads what a listener's keys say. A server needs a key store.
func newTLS(v *config.Values, listener string, sasl, server, nodes bool) (*TLS, error) {
	t := &TLS{values: v, listener: listener, sasl: sasl, serves: server, nodes: nodes, tried: readTLS(v, listener, sasl)}
	c, err := t.load(t.tried)
	if err != nil {
		return nil, err
	}
	rules, _ := v.ForListener(listener, "ssl.principal.mapping.rules")
	if t.rules, err = auth.ParseMappingRules(rules); err != nil {
		return nil, wrong("ssl.principal.mapping.rules", err)
	}
	t.now.Store(c)
	return t, nil
}

func (t *TLS) load(s tlsSettings) (*credentials, error) {
	c, err := load(s, t.serves)
	switch {
	case err != nil || !t.serves:
		return c, err
	case c.own == nil:
		return nil, wrong("ssl.keystore.location", errors.New("a listener with TLS needs a key store"))
	case c.server.ClientAuth != tls.NoClientCert && c.server.ClientCAs == nil:
		return nil, wrong("ssl.truststore.location", errors.New("ssl.client.auth needs a trust store: without one, any certificate of a public CA would be accepted"))
	case t.nodes && c.server.ClientAuth == tls.NoClientCert:
		// A node's certificate may be for servers only, which would fail the handshake.
		// It is verified afterwards: see principal and NodeCertificates.
		c.server.ClientAuth = tls.RequestClientCert
	}
	return c, nil
}

// successor loads settings that are to replace those in use.
func (t *TLS) successor(s tlsSettings) (*credentials, error) {
	c, err := t.load(s)
	if err != nil {
		return nil, err
	}
	old := t.now.Load()
	if c.own == nil && old.own != nil {
		return nil, errNoKey
	}
	if t.betweenNodes && old.verifyOwn() == nil {
		if err := c.verifyOwn(); err != nil {
			return nil, fmt.Errorf("nodes with this trust store would reject the certificate: %w", err)
		}
	}
	return c, s.mayReplace(old.own, c.own)
}

// tellOfExpiry logs once for each certificate. Clients only say that they cannot verify it, and
// many hang up without an alert that would name the cause.
func (t *TLS) tellOfExpiry(log zerolog.Logger) {
	if leaf := t.now.Load().own.Leaf; !validNow(leaf) && t.toldExpired.Swap(leaf) != leaf {
		log.Error().Str("listener", t.listener).Stringer("subject", leaf.Subject).Time("begins", leaf.NotBefore).Time("expires", leaf.NotAfter).
			Msg("the certificate in use has expired or is not valid yet, so clients reject it: replace the key store")
	}
}

// renew takes up settings and files that changed since the last look. If they do not work,
// everything stays as it is. They are tried again later: a file can become readable, and a
// certificate valid, without a change of the file's time or size.
func (t *TLS) renew(log zerolog.Logger) {
	t.renewing.Lock()
	defer t.renewing.Unlock()
	s := readTLS(t.values, t.listener, t.sasl)
	changed := s != t.tried
	if !changed && (t.retryAt.IsZero() || time.Now().Before(t.retryAt)) {
		return
	}
	t.tried, t.retryAt = s, time.Time{}
	c, err := t.successor(s)
	if err != nil {
		t.retryAt = time.Now().Add(watchEvery)
		if changed {
			t.rejected.Add(1)
			log.Error().Err(err).Str("listener", t.listener).Msg("cannot load the new certificate; connections continue with the old one")
		}
		return
	}
	t.now.Store(c)
	t.renewed.Add(1)
	event := log.Info().Str("listener", t.listener)
	if c.own != nil {
		event = event.Stringer("subject", c.own.Leaf.Subject).Time("expires", c.own.Leaf.NotAfter)
	}
	event.Msg("new TLS settings are in use")
	t.warn(log)
}

func (t *TLS) warn(log zerolog.Logger) {
	for _, c := range t.now.Load().cautions {
		log.Warn().Str("listener", t.listener).Str("key", c.key).Msg(c.text)
	}
}

// trusts reports whether the trust store vouches for a client's certificate.
func (t *TLS) trusts(state tls.ConnectionState, usage x509.ExtKeyUsage) bool {
	if len(state.VerifiedChains) > 0 {
		return true
	}
	roots := t.now.Load().server.ClientCAs
	if roots == nil {
		return false
	}
	_, err := verifyChain(state.PeerCertificates, roots, usage)
	return err == nil
}

// server is the configuration for connections to come, each of which gets the
// newest certificate.
func (t *TLS) server() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			return t.now.Load().server, awaitFirstTurn(hello)
		},
	}
}

// principal names the holder of a client certificate, Anonymous where there is
// no trusted one.
func (t *TLS) principal(state tls.ConnectionState) (auth.Principal, error) {
	if !t.trusts(state, x509.ExtKeyUsageClientAuth) {
		return auth.Anonymous, nil
	}
	name, err := auth.DistinguishedName(state.PeerCertificates[0].RawSubject)
	if err == nil {
		name, err = t.rules.Apply(name)
	}
	switch {
	case err == nil:
		return auth.User(name), nil
	case t.onlyInvites():
		return auth.Anonymous, nil
	}
	return auth.Principal{}, err
}

// onlyInvites reports whether nodes show certificates that ssl.client.auth does not ask for. Kafka takes
// them for anonymous there, so a certificate may add rights and takes none away.
func (t *TLS) onlyInvites() bool { return t.now.Load().server.ClientAuth == tls.RequestClientCert }
