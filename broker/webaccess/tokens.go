package webaccess

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/secure"
)

// TokenListener is a listener for clients that accepts signed OAuth tokens.
type TokenListener struct {
	Listener *secure.Listener
	// OnLoopback says that only connections from this machine reach the listener.
	OnLoopback bool
}

// rejectedTokenError is ErrLogin for a client that has sent a token. As on a Kafka listener, only the log has the reason.
type rejectedTokenError struct{}

func (rejectedTokenError) Error() string {
	return "the bearer token was rejected; the broker's log has the reason"
}

func (rejectedTokenError) Unwrap() error { return ErrLogin }

// BearerToken returns the token in a request's Authorization header (RFC 6750).
func BearerToken(r *http.Request) (token string, ok bool) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return "", false
	}
	return strings.TrimSpace(token), true
}

// TokenIdentity returns the holder of a request's bearer token, according to the first listener that accepts the token.
// The principal is Anonymous if the request has no token, if no listener takes signed tokens, or with an error.
func (g *Gate) TokenIdentity(r *http.Request) (auth.Identity, error) {
	anonymous := auth.Identity{Principal: auth.Anonymous}
	token, ok := BearerToken(r)
	if !ok {
		return anonymous, nil
	}
	if len(g.o.Tokens) == 0 {
		g.noteRejectedToken(r, "no listener for clients accepts signed tokens, and the inter-broker listener counts only if it is the only listener")
		return anonymous, nil
	}
	var reasons []string
	for _, l := range g.o.Tokens {
		who, err := l.holder(token, r)
		if err == nil {
			return who, nil
		}
		reasons = append(reasons, fmt.Sprintf("%s: %v", l.Listener.Name, err))
	}
	g.noteRejectedToken(r, strings.Join(reasons, "; "))
	return anonymous, rejectedTokenError{}
}

func (g *Gate) noteRejectedToken(r *http.Request, reason string) {
	if g.o.TokenRejected != nil {
		g.o.TokenRejected(hostOf(r), reason)
	}
}

func (l TokenListener) holder(token string, r *http.Request) (auth.Identity, error) {
	if l.OnLoopback && !hostOf(r).IsLoopback() {
		return auth.Identity{}, errors.New("the listener is on loopback, and the client is on another machine")
	}
	return l.Listener.TokenIdentity(token, r.TLS)
}
