package schemas

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/tokensource"
)

// tokenTransport authenticates requests with the tokens of an endpoint. If there is no token, the request goes without one, because
// the registry may need none. Only if the registry rejects that request, the error says why there is no token.
type tokenTransport struct {
	next http.RoundTripper
	// tokens is nil if the properties have the error unusable.
	tokens   *tokensource.Source
	unusable error
}

// withTokens returns next itself unless bearer.auth.credentials.source asks for tokens.
func withTokens(next http.RoundTripper, props cli.Properties, urls []*url.URL) http.RoundTripper {
	var inherited cli.Properties
	switch strings.ToUpper(property(props, "bearer.auth.credentials.source")) {
	case "SASL_OAUTHBEARER_INHERIT":
		inherited = maps.Clone(props)
	case "OAUTHBEARER":
		inherited = cli.Properties{"https.ca.location": props["https.ca.location"], tokensource.CAKey: props[tokensource.CAKey]}
	default:
		return next
	}
	tokens, err := openTokens(inherited, props, urls)
	return tokenTransport{next, tokens, err}
}

// RoundTrip implements http.RoundTripper.
func (t tokenTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	noToken := t.unusable
	if noToken == nil {
		noToken = t.tokens.Authorize(req)
	}
	resp, err := t.next.RoundTrip(req)
	if err == nil && noToken != nil && (resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden) {
		return nil, errors.Join(noToken, resp.Body.Close())
	}
	return resp, err
}

// openTokens lets the registry's own properties overwrite the inherited properties.
func openTokens(inherited, props cli.Properties, urls []*url.URL) (*tokensource.Source, error) {
	for _, address := range urls {
		if err := tokensource.CheckRecipient(address); err != nil {
			return nil, err
		}
	}
	const endpointKey = "bearer.auth.issuer.endpoint.url"
	for key, own := range map[string]string{
		tokensource.URLKey: endpointKey, tokensource.ScopeKey: "bearer.auth.scope",
		tokensource.ClientIDKey: "bearer.auth.client.id", tokensource.ClientSecretKey: "bearer.auth.client.secret",
	} {
		inherited[key] = cmp.Or(property(props, own), inherited[key])
	}
	if inherited[tokensource.URLKey] == "" {
		return nil, errors.New("bearer.auth.credentials.source needs " + endpointKey)
	}
	settings, err := secure.TokenProperties(inherited)
	if err != nil {
		return nil, err
	}
	tokens, err := tokensource.New(settings)
	if err != nil {
		return nil, fmt.Errorf("the properties bearer.auth.* of the schema registry: %w", err)
	}
	return tokens, nil
}
