package secure

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"

	"github.com/gregor-broker/gregor/auth"
)

// What HTTP servers need, which know clients as a listener of Kafka's protocol does.

// HTTPS is how the listener speaks TLS, nil where it does not. New connections get the
// newest certificate.
func (l *Listener) HTTPS() *tls.Config {
	if l == nil || l.tls == nil {
		return nil
	}
	return l.tls.server()
}

// DemandsLogin reports whether a client that connects now has to say who it is. l may be nil.
func (l *Listener) DemandsLogin() bool {
	return l != nil && (l.sasl != nil || l.tls.now.Load().server.ClientAuth == tls.RequireAndVerifyClientCert)
}

// Holder names the principal of a client by its certificate, Anonymous where it showed none.
func (l *Listener) Holder(state tls.ConnectionState) (auth.Principal, error) {
	return l.tls.principal(state)
}

// Misses reports whether the listener would reject a client because it has no trusted certificate.
func (l *Listener) Misses(state tls.ConnectionState) bool {
	return l.clientAuth() == tls.RequireAndVerifyClientCert && !l.tls.trusts(state, x509.ExtKeyUsageClientAuth)
}

func (l *Listener) clientAuth() tls.ClientAuthType { return l.tls.now.Load().server.ClientAuth }

// SharedPort are listeners with TLS whose clients come to one port. It serves the first one's certificate.
type SharedPort []*Listener

var errUntrusted = errors.New("no listener trusts the client's certificate")

// HTTPS lets in whom one of the listeners would. It is nil if there is none.
func (p SharedPort) HTTPS() *tls.Config {
	switch len(p) {
	case 0:
		return nil
	case 1:
		return p[0].HTTPS()
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		// The trust stores may differ, so the handshake verifies no chain. Each listener does that for itself.
		c := p[0].tls.now.Load().server.Clone()
		c.ClientAuth = tls.NoClientCert
		var named []*x509.Certificate // a client with several keys chooses by them
		for _, l := range p {
			if now := l.tls.now.Load(); now.server.ClientAuth != tls.NoClientCert {
				c.ClientAuth, named = tls.RequestClientCert, append(named, now.trusted...)
			}
		}
		c.ClientCAs = poolOf(named)
		c.VerifyConnection = func(state tls.ConnectionState) error {
			if !slices.ContainsFunc(p, func(l *Listener) bool { return !l.Misses(state) }) {
				return errUntrusted
			}
			return nil
		}
		return c, awaitFirstTurn(hello)
	}}
}

// Holder names a client as the first listener would that knows it by its certificate, or is Anonymous. On a
// listener with SASL a certificate is no login.
func (p SharedPort) Holder(state tls.ConnectionState) (auth.Principal, error) {
	var rejection error
	for _, l := range p {
		if l.sasl != nil || l.clientAuth() == tls.NoClientCert {
			continue
		}
		who, err := l.Holder(state)
		if err == nil && !who.Is(auth.Anonymous) {
			return who, nil
		}
		rejection = cmp.Or(rejection, err)
	}
	return auth.Anonymous, rejection
}

// Passwords says whom the listener knows by a password: the users of PLAIN, and the
// mechanisms of SCRAM that it offers.
func (l *Listener) Passwords() (plain auth.PlainUsers, scram []string) {
	if l == nil || l.sasl == nil {
		return nil, nil
	}
	for _, m := range l.sasl.mechanisms {
		switch m.name {
		case auth.Plain:
			plain = m.entry.Users()
		case auth.ScramSHA256, auth.ScramSHA512:
			scram = append(scram, m.name)
		}
	}
	return plain, scram
}
