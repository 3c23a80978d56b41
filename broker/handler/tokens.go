package handler

import (
	"crypto/hmac"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/metadata"
)

// Delegation tokens (KIP-48) let programs act as the user who made the token, without
// the user's password. The requests are in 38 to 41.

// tokensAllowed is the error of a request about tokens that nobody may make here: on
// a connection whose client is not known, or is known by a token itself, and where
// the nodes have no secret key.
func tokensAllowed(b *Broker, r *Request) *kerr.Error {
	switch {
	case r.Principal.Is(auth.Anonymous) || r.Principal.ByToken:
		return kerr.DelegationTokenRequestNotAllowed
	case b.tokenSecret() == "":
		return kerr.DelegationTokenAuthDisabled
	}
	return nil
}

// groupsPreventToken explains the error of mayCreateToken in the log, because the response has no message.
const groupsPreventToken = "the client's OAuth token has groups, and a delegation token would escape each DENY for these groups; " +
	"let the application authenticate with OAuth, or as a SCRAM user"

// mayCreateToken is tokensAllowed for a new token. A client with groups may still describe, renew and expire tokens.
func mayCreateToken(b *Broker, r *Request) *kerr.Error {
	if err := tokensAllowed(b, r); err != nil || r.Conn.Groups.IsZero() {
		return err
	}
	return kerr.DelegationTokenRequestNotAllowed
}

func (b *Broker) tokenSecret() string { return b.Config.String("delegation.token.secret.key") }

// tokenOf finds the token that somebody shows, nil if there is none.
func (b *Broker) tokenOf(shown []byte) *metadata.Token {
	for _, t := range b.Cluster.Image().Tokens().All() {
		if hmac.Equal(auth.TokenHMAC(b.tokenSecret(), t.ID), shown) {
			return t
		}
	}
	return nil
}

// changeToken gives the token that somebody shows another end, and returns when that is.
func changeToken(b *Broker, r *Request, shown []byte, period int64) (int64, error) {
	if err := tokensAllowed(b, r); err != nil {
		return 0, err
	}
	t := b.tokenOf(shown)
	if t == nil {
		return 0, kerr.DelegationTokenNotFound
	}
	ctx, cancel := r.withTimeout(0)
	defer cancel()
	results, err := b.Cluster.ChangeTokens(ctx, []metadata.TokenChange{{ID: t.ID, By: r.Principal.String(), Now: b.Now().UnixMilli(), Period: period}})
	if err != nil {
		return 0, err
	}
	return results[0].Token.Expires, results[0].Err
}

// splitPrincipal is a principal's type and name.
func splitPrincipal(text string) (kind, name string) {
	p, err := auth.ParsePrincipal(text)
	if err != nil {
		return "", text
	}
	return p.Type, p.Name
}
