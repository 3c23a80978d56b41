package secure

import (
	"crypto/tls"
	"errors"
	"slices"

	"github.com/gregor-broker/gregor/auth"
)

// TakesSignedTokens reports whether the listener offers OAUTHBEARER and verifies signatures. l may be nil.
func (l *Listener) TakesSignedTokens() bool {
	if l == nil || l.sasl == nil {
		return false
	}
	m := l.sasl.find(auth.OAuthBearer)
	return m != nil && m.bearer.keys != nil
}

// TokenIdentity returns the holder of a signed token, if the listener would accept the token on a connection like the one
// on which it came. state is nil for a connection without TLS.
func (l *Listener) TokenIdentity(token string, state *tls.ConnectionState) (auth.Identity, error) {
	if !l.TakesSignedTokens() {
		return auth.Identity{}, errors.New("the listener accepts no signed tokens")
	}
	if err := l.checkConnection(state); err != nil {
		return auth.Identity{}, err
	}
	b := l.sasl.find(auth.OAuthBearer).bearer
	if err := b.checkUnverified(token); err != nil {
		return auth.Identity{}, err
	}
	return b.verify(token)
}

// checkConnection applies the listener's TLS requirements to a connection whose handshake may have followed another listener's.
func (l *Listener) checkConnection(state *tls.ConnectionState) error {
	if l.tls == nil {
		return nil
	}
	own := l.tls.now.Load().server
	switch {
	case state == nil:
		return errors.New("the listener requires TLS, so the token needs HTTPS")
	case state.Version < own.MinVersion:
		return errors.New("the listener requires a later version of TLS")
	case state.Version < tls.VersionTLS13 && own.CipherSuites != nil && !slices.Contains(own.CipherSuites, state.CipherSuite):
		return errors.New("the listener requires another cipher suite")
	case l.Misses(*state):
		return errors.New("the listener requires a client certificate that it trusts")
	}
	return nil
}

// checkUnverified rejects a token by its claims alone. An HTTP port also gets the tokens of other issuers, with every request,
// and those requests must not wait while verify asks this issuer for an unknown key.
func (b *bearer) checkUnverified(token string) error {
	signed, err := parseSigned(token)
	if err != nil {
		return err
	}
	_, err = b.checkClaims(signed.UnsafePayloadWithoutVerification())
	return err
}
