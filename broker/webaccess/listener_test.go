package webaccess

import (
	"bufio"
	"crypto/tls"
	"crypto/x509/pkix"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/certify"
)

// serveBoth serves HTTP and HTTPS on one port, and answers who asks.
func serveBoth(t *testing.T, authority *certify.Authority, clear func(net.Addr) bool) (address string) {
	t.Helper()
	key, cert, err := authority.Issue(pkix.Name{CommonName: "broker"}, "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	v, _, err := config.Build(config.Source{Name: "test", Lines: []config.Line{
		{Key: "ssl.keystore.type", Value: "PEM"},
		{Key: "ssl.keystore.key", Value: string(key)},
		{Key: "ssl.keystore.certificate.chain", Value: string(cert)},
		{Key: "ssl.truststore.type", Value: "PEM"},
		{Key: "ssl.truststore.certificates", Value: string(authority.PEM)},
		{Key: "ssl.client.auth", Value: "requested"},
		{Key: "log.dirs", Value: t.TempDir()},
	}})
	if err != nil {
		t.Fatal(err)
	}
	secured, err := secure.NewListener(v, "SSL", "SSL", secure.Options{})
	if err != nil {
		t.Fatal(err)
	}
	g := New(Options{Certificates: secured, Welcome: func() Welcome { return Welcome{Strangers: true} }})
	l, err := net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // loopback: there is nothing to wait for
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, err := g.Authenticate(r, auth.UseAPI)
		if err != nil {
			w.WriteHeader(Refuse(w.Header(), err))
			return
		}
		body, _ := io.ReadAll(r.Body)
		_, _ = io.WriteString(w, c.Principal.String()+" "+string(body))
	})}
	served := make(chan error, 1)
	go func() { served <- g.Serve(s, l, clear) }()
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if err := <-served; !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

func ask(t *testing.T, url string, config *tls.Config, body string) string {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true}}
	defer client.CloseIdleConnections()
	var answers []string
	for range 2 { // the second on the same connection
		resp, err := client.Post(url, "text/plain", strings.NewReader(body)) //nolint:noctx // the server ends with the test
		if err != nil {
			t.Fatal(err)
		}
		answer, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		answers = append(answers, string(answer))
	}
	if answers[0] != answers[1] {
		t.Errorf("answers %q", answers)
	}
	return answers[0]
}

func TestBothOnOnePort(t *testing.T) {
	authority, err := certify.New()
	if err != nil {
		t.Fatal(err)
	}
	address := serveBoth(t, authority, nil)
	large := strings.Repeat("x", 1<<20)
	if got := ask(t, "http://"+address, nil, large); got != "User:ANONYMOUS "+large {
		t.Errorf("in clear: %.100q", got)
	}
	for name, want := range map[string]string{"": "User:ANONYMOUS " + large, "alice": "User:CN=alice,OU=Ops " + large} {
		config, err := authority.Client(name)
		if err != nil {
			t.Fatal(err)
		}
		if got := ask(t, "https://"+address, config, large); got != want {
			t.Errorf("as %q: %.100q", name, got)
		}
	}
}

func TestClearIsRefused(t *testing.T) {
	authority, err := certify.New()
	if err != nil {
		t.Fatal(err)
	}
	address := serveBoth(t, authority, func(net.Addr) bool { return false })
	c, err := net.Dial("tcp", address) //nolint:noctx // loopback: there is nothing to wait for
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := io.WriteString(c, "G"); err != nil {
		t.Fatal(err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	if err != nil || resp.StatusCode != http.StatusBadRequest || !strings.Contains(string(body), "https://") {
		t.Errorf("status %d, %q, %v", resp.StatusCode, body, err)
	}
	config, err := authority.Client("")
	if err != nil {
		t.Fatal(err)
	}
	if got := ask(t, "https://"+address, config, "x"); got != "User:ANONYMOUS x" {
		t.Errorf("with TLS: %q", got)
	}
}
