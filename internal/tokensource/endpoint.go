package tokensource

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
)

const (
	requestTimeout = 10 * time.Second
	// pauseAfterRequest keeps many connections from flooding a provider that fails, or that tells no lifetime.
	pauseAfterRequest = time.Second
)

// endpoint caches the token of the client credentials grant. The cache of package oauth2 does not fit: it renews a fixed time before the
// expiry, whereas Kafka's clients authenticate again after a share of the lifetime, and must get a new token then.
type endpoint struct {
	grant  clientcredentials.Config
	client *http.Client

	// lock guards the fields below. It is a channel, so that a wait for another caller's request can be canceled.
	lock        chan struct{}
	current     oauth2.Token
	lastError   error
	nextRequest time.Time
}

func newEndpoint(address *url.URL, props map[string]string) (*endpoint, error) {
	if props[ClientIDKey] == "" || props[ClientSecretKey] == "" {
		return nil, errors.New("the token endpoint needs a client id and a client secret: see docs/single-sign-on.md#commands")
	}
	transport := &http.Transport{DisableKeepAlives: true}
	if address.Scheme == "https" { // otherwise a proxy would see the secret
		transport.Proxy = http.ProxyFromEnvironment
	}
	if certificates := props[CAKey]; certificates != "" {
		trusted := x509.NewCertPool()
		if !trusted.AppendCertsFromPEM([]byte(certificates)) {
			return nil, errors.New("the CA of the token endpoint is not a certificate in PEM")
		}
		transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: trusted}
	}
	noRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &endpoint{
		grant: clientcredentials.Config{
			TokenURL: address.String(), ClientID: props[ClientIDKey], ClientSecret: props[ClientSecretKey], Scopes: strings.Fields(props[ScopeKey]),
		},
		client: &http.Client{Transport: transport, CheckRedirect: noRedirect},
		lock:   make(chan struct{}, 1),
	}, nil
}

// token returns the previous token for as long as that token is valid and the provider fails.
func (e *endpoint) token(ctx context.Context) (string, error) {
	select {
	case e.lock <- struct{}{}:
		defer func() { <-e.lock }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	if !time.Now().Before(e.nextRequest) {
		e.renew(ctx)
	}
	if e.lastError != nil && !time.Now().Before(e.current.Expiry) {
		return "", e.lastError
	}
	return e.current.AccessToken, nil
}

func (e *endpoint) renew(ctx context.Context) {
	limited, cancel := context.WithTimeout(context.WithValue(ctx, oauth2.HTTPClient, e.client), requestTimeout)
	defer cancel()
	token, err := e.grant.Token(limited)
	if err != nil {
		e.lastError = e.withoutSecret(err)
		if !errors.Is(ctx.Err(), context.Canceled) { // says nothing about the provider
			e.nextRequest = time.Now().Add(pauseAfterRequest)
		}
		return
	}
	// expires_in is optional and rounded, whereas brokers go by exp. An exp in the past only shows that this machine's clock is wrong.
	if exp := expiryOf(token.AccessToken); exp.After(time.Now()) && (token.Expiry.IsZero() || exp.Before(token.Expiry)) {
		token.Expiry = exp
	}
	e.current, e.lastError = *token, nil
	// Round drops the monotonic clock, which stands still while a laptop sleeps.
	e.nextRequest = time.Now().Round(0).Add(max(time.Until(token.Expiry)/2, pauseAfterRequest))
}

// withoutSecret leaves out the URL's query and the body of a response, which may repeat the request.
func (e *endpoint) withoutSecret(err error) error {
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		return withURL.Err
	}
	rejection, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok {
		return err
	}
	status := rejection.Response.StatusCode
	text := fmt.Sprintf("the provider responds with %d %s", status, http.StatusText(status))
	if rejection.ErrorCode == "" {
		return errors.New(text)
	}
	reason := strings.TrimSpace(rejection.ErrorCode + " " + rejection.ErrorDescription)
	escaped := url.QueryEscape(e.grant.ClientSecret)
	inHeader := base64.StdEncoding.EncodeToString([]byte(url.QueryEscape(e.grant.ClientID) + ":" + escaped))
	for _, secret := range []string{inHeader, escaped, e.grant.ClientSecret} {
		reason = strings.ReplaceAll(reason, secret, "(hidden)")
	}
	return fmt.Errorf("%s: %.300q", text, reason)
}
