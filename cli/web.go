package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/internal/admincall"
	"github.com/gregor-broker/gregor/internal/tokensource"
)

// Web sends JSON to a broker's administrative routes, at its http.address or over a Kafka listener. It uses no proxy and follows no
// redirect, since what it sends may have secrets.
type Web struct {
	base           *url.URL
	user, password string
	transport      http.RoundTripper
	// tokens is nil unless requests have a bearer token.
	tokens *tokensource.Source
	// clusterID is the only cluster that may get requests, unless it is empty.
	clusterID string
}

// WebError is a broker's rejection of an HTTP request.
type WebError struct {
	Status int
	// Text is empty if the response did not come from one of gregor's JSON routes.
	Text string
}

func (e *WebError) Error() string {
	if e.Text == "" {
		return fmt.Sprintf("%d %s", e.Status, http.StatusText(e.Status))
	}
	return e.Text
}

// ErrNotSent says that a request has not left, as there was no connection.
var ErrNotSent = errors.New("no connection")

// LoadWithLogin is Load, with the entry of the JAAS file where the properties need one and have none.
func (s *Session) LoadWithLogin(path string) (Properties, error) {
	props, err := s.Load(path)
	if err != nil {
		return nil, err
	}
	return s.withLogin(props)
}

// NewWeb takes HOST:PORT or a URL. It logs in with the user and password of sasl.jaas.config, or with an
// OAuth token. An https URL is trusted as the keys ssl.* say.
func (s *Session) NewWeb(address string, props Properties) (*Web, error) {
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	base, err := url.Parse(strings.TrimRight(address, "/"))
	if err != nil || base.Hostname() == "" || base.Scheme != "http" && base.Scheme != "https" || base.User != nil || base.RawQuery != "" || base.Fragment != "" {
		return nil, errors.New("the address is HOST:PORT, or a URL with http or https and without a user")
	}
	transport := &http.Transport{DisableKeepAlives: true}
	w := &Web{base: base, transport: transport}
	if secure.UsesTokens(props) && props[tokensource.URLKey] != "" {
		if w.tokens, err = new(Session).tokenSource(props); err != nil {
			return nil, err
		}
	} else if jaas := props["sasl.jaas.config"]; jaas != "" {
		entry, err := auth.ParseLoginEntry(jaas)
		if err != nil {
			return nil, fmt.Errorf("sasl.jaas.config: %w", err)
		}
		if w.user, w.password = entry.Option("username"), entry.Option("password"); w.user == "" || w.password == "" {
			return nil, errors.New("sasl.jaas.config: authentication over HTTP needs username and password")
		}
	}
	way := Properties{}
	if base.Scheme == "https" {
		maps.Copy(way, props)
		way["security.protocol"] = "SSL"
	}
	dial, err := secure.ClientDialer(way, s.dialInTime)
	if err != nil {
		return nil, err
	}
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
		}
		return conn, nil
	}
	transport.DialTLSContext = transport.DialContext
	return w, nil
}

// Host is where requests go.
func (w *Web) Host() string { return w.base.Host }

// OverKafka says that requests go over Kafka connections.
func (w *Web) OverKafka() bool {
	switch w.transport.(type) {
	case *kafkaTransport, *brokerConn:
		return true
	}
	return false
}

// LogsIn says whether requests have a password.
func (w *Web) LogsIn() bool { return w.user != "" }

// SendsToken says whether requests have a bearer token.
func (w *Web) SendsToken() bool { return w.tokens != nil }

// Exposed says that requests leave this machine without TLS.
func (w *Web) Exposed() bool {
	return tokensource.Exposed(w.base)
}

// maxWebResponseBytes is enough for the status of several hundred thousand topics.
const maxWebResponseBytes = 128 << 20

// Do sends body unless body is nil, and decodes the response unless response is nil. path is escaped.
func (w *Web) Do(ctx context.Context, method, path string, body, response any) error {
	if err := w.checkCluster(ctx); err != nil {
		return err
	}
	var sent bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&sent).Encode(body); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, w.base.String()+path, &sent)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	if w.clusterID != "" {
		req.Header.Set(admincall.ClusterHeader, w.clusterID)
	}
	if w.LogsIn() {
		req.SetBasicAuth(w.user, w.password)
	}
	if w.tokens != nil {
		if err := w.tokens.Authorize(req); err != nil {
			return fmt.Errorf("%w: %w", ErrNotSent, err)
		}
	}
	resp, err := w.transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	d := json.NewDecoder(io.LimitReader(resp.Body, maxWebResponseBytes))
	switch {
	case response == nil && resp.StatusCode == http.StatusNoContent:
		return nil
	case response != nil && resp.StatusCode == http.StatusOK:
		return d.Decode(response)
	}
	var rejection struct{ Error string }
	_ = d.Decode(&rejection) // the status says enough where there is no JSON
	return &WebError{resp.StatusCode, rejection.Error}
}
