package secure

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/certify"
)

func valuesOf(t *testing.T, lines ...string) *config.Values {
	t.Helper()
	var src config.Source
	for _, l := range lines {
		key, value, _ := strings.Cut(l, "=")
		src.Lines = append(src.Lines, config.Line{Key: key, Value: value})
	}
	v, _, err := config.Build(src)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func asUsual(*x509.Certificate) {}

func serversOnly(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }

// issue returns a key store in PEM.
func issue(a *certify.Authority, change func(*x509.Certificate), name string, hosts ...string) []byte {
	key, cert, err := a.IssueChanged(change, pkix.Name{CommonName: name}, hosts...)
	return must(append(key, cert...), err)
}

func storesOf(t *testing.T, own, trusted []byte, more ...string) *config.Values {
	t.Helper()
	path := filepath.Join(t.TempDir(), "own.pem")
	if err := os.WriteFile(path, own, 0o600); err != nil {
		t.Fatal(err)
	}
	return valuesOf(t, append(more, "ssl.keystore.type=PEM", "ssl.keystore.location="+path, "ssl.truststore.type=PEM", "ssl.truststore.certificates="+string(trusted))...)
}

// serveNames answers each connection with its principal, with "node" if it has the key of one,
// and with "namesake" if it has only the name.
func serveNames(t *testing.T, v *config.Values, controllers ...string) (address string) {
	t.Helper()
	l := must(NewListener(v, "X", "SSL", Options{Nodes: true}))
	nodes, port := l.NodeCertificates(controllers), must(net.Listen("tcp", "127.0.0.1:0"))
	var serving sync.WaitGroup
	t.Cleanup(func() { port.Close(); serving.Wait() })
	serving.Go(func() {
		for conn, err := port.Accept(); err == nil; conn, err = port.Accept() {
			if a, err := l.Admit(conn, nil); err == nil && nodes.Has(t.Context(), a) {
				fmt.Fprintln(a, "node")
			} else if err == nil && nodes.SharesName(a) {
				fmt.Fprintln(a, "namesake")
			} else if err == nil {
				fmt.Fprintln(a, a.Who)
			}
			io.Copy(io.Discard, conn) // a close before the client's could overtake the answer
			conn.Close()
		}
	})
	return port.Addr().String()
}

func dialerOf(v *config.Values) *Dialer { return must(NewDialer(v, "X", "SSL", "", nil)) }

// takenFor is what serveNames answers, or "refused" for an error that is final.
func takenFor(t *testing.T, d *Dialer, address string) (name string) {
	t.Helper()
	conn, err := d.DialContext(t.Context(), "tcp", address)
	if err == nil {
		defer conn.Close()
		fmt.Fprint(conn, "GET ")
		_, err = fmt.Fscanln(conn, &name)
	}
	if Refused(err) {
		return "refused"
	} else if err != nil {
		t.Fatal(err)
	}
	return name
}

func TestWhoseCertificateIsANodes(t *testing.T) {
	a, foreign := must(certify.New()), must(certify.New())
	const host = "127.0.0.1"
	second := issue(a, serversOnly, "second", host)
	other := serveNames(t, storesOf(t, second, a.PEM))
	for _, c := range []struct {
		what, own string
		shown     []byte
		want      string
	}{
		{"the same name", "first", issue(a, asUsual, "first"), "namesake"},
		{"a web server with the same name", "first", issue(a, serversOnly, "first", host), auth.Anonymous.String()},
		{"another controller's key", "first", second, "node"},
		{"a service on a controller's host", "first", issue(a, asUsual, "shop", host), "User:CN=shop"},
		{"the same name from another authority", "first", issue(foreign, asUsual, "first", host), auth.Anonymous.String()},
		{"a certificate that is not for clients", "first", issue(a, serversOnly, "admin", host), auth.Anonymous.String()},
		{"the same wildcard", "*.example.com", issue(a, asUsual, "*.example.com", host), "User:CN=*.example.com"},
		{"no name either", "", issue(a, asUsual, "", host), "User:"},
	} {
		address := serveNames(t, storesOf(t, issue(a, asUsual, c.own, host), a.PEM), other)
		if got := takenFor(t, dialerOf(storesOf(t, c.shown, a.PEM)), address); got != c.want {
			t.Errorf("%s: %s, want %s", c.what, got, c.want)
		}
	}
}

func TestTrustInOneCertificateIsNotTrustInItsIssuer(t *testing.T) {
	a := must(certify.New())
	alice := issue(a, asUsual, "alice")
	address := serveNames(t, storesOf(t, issue(a, asUsual, "broker", "127.0.0.1"), alice, "ssl.client.auth=required"))
	for want, shown := range map[string][]byte{"User:CN=alice": alice, "refused": append(issue(a, asUsual, "eve"), a.PEM...)} {
		if got := takenFor(t, dialerOf(storesOf(t, shown, a.PEM)), address); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestHostNamesAsInJava(t *testing.T) {
	a, foreign := must(certify.New()), must(certify.New())
	for i, c := range []struct {
		server          []byte
		host, algorithm string
		taken           bool
	}{
		{issue(a, asUsual, "localhost"), "localhost", "https", true},
		{issue(a, asUsual, "localhost", "192.0.2.1"), "localhost", "https", true},
		{issue(a, asUsual, "localhost", "other"), "localhost", "https", false},
		{issue(a, asUsual, "other"), "localhost", "https", false},
		{issue(a, asUsual, "127.0.0.1"), "127.0.0.1", "https", false},
		{issue(a, asUsual, "other"), "127.0.0.1", "", true},
		{issue(foreign, asUsual, "localhost"), "localhost", "", false},
	} {
		address := strings.Replace(serveNames(t, storesOf(t, c.server, a.PEM)), "127.0.0.1", c.host, 1)
		d := dialerOf(storesOf(t, issue(a, asUsual, "alice"), a.PEM, "ssl.endpoint.identification.algorithm="+c.algorithm))
		if got := takenFor(t, d, address); (got != "refused") != c.taken {
			t.Errorf("case %d: %s", i, got)
		}
	}
}

// A dialer has no Watcher in tools and in brokers without a controllers' listener. The new
// certificate writes its name in capitals and in another type of string.
func TestDialerTakesUpRenewedCertificate(t *testing.T) {
	a := must(certify.New())
	address := serveNames(t, storesOf(t, issue(a, asUsual, "broker", "127.0.0.1"), a.PEM))
	v := storesOf(t, issue(a, asUsual, "alice"), a.PEM)
	d := dialerOf(v)
	inUTF8 := func(c *x509.Certificate) {
		name := asn1.RawValue{Tag: asn1.TagUTF8String, Bytes: []byte("ALICE")}
		c.Subject.ExtraNames = []pkix.AttributeTypeAndValue{{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: name}}
	}
	for _, renewed := range [][]byte{append(issue(a, inUTF8, ""), a.PEM...), issue(a, asUsual, "bob"), []byte("half written")} {
		if err := os.WriteFile(v.String("ssl.keystore.location"), renewed, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := takenFor(t, d, address); got != "User:CN=ALICE" {
			t.Error(got)
		}
	}
}

func TestListenerWarnsOfWhatItChanges(t *testing.T) {
	a := must(certify.New())
	authority := func(c *x509.Certificate) { c.IsCA, c.BasicConstraintsValid = true, true }
	const suite12 = "ssl.cipher.suites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,"
	for _, c := range []struct {
		change        func(*x509.Certificate)
		line, warning string
		highest       uint16
	}{
		{authority, "ssl.client.auth=none", "CA:FALSE", tls.VersionTLS13},
		{asUsual, "ssl.enabled.protocols=TLSv1.2,TLSv1.1,TLSv1", "left out: TLSv1.1, TLSv1", tls.VersionTLS12},
		{asUsual, suite12 + "TLS_AES_256_GCM_SHA384", "TLS 1.3 is off", tls.VersionTLS12},
		{asUsual, suite12 + strings.Join(suites13, ","), "", tls.VersionTLS13},
	} {
		var log strings.Builder
		l := must(NewListener(storesOf(t, issue(a, c.change, "broker"), a.PEM, c.line), "X", "SSL", Options{Log: zerolog.New(&log)}))
		if got := l.tls.now.Load().server.MaxVersion; got != c.highest || !strings.Contains(log.String(), c.warning) || (c.warning == "") != (log.Len() == 0) {
			t.Errorf("%s: up to %s, %s", c.line, tls.VersionName(got), &log)
		}
	}
}

func TestOwnCertificateMustSuitClientAuth(t *testing.T) {
	a := must(certify.New())
	for asked, suits := range map[string]bool{"none": true, "required": false} {
		l := must(NewListener(storesOf(t, issue(a, serversOnly, "node"), a.PEM, "ssl.client.auth="+asked), "X", "SSL", Options{Nodes: true}))
		if err := l.CheckOwnCertificate(); (err == nil) != suits {
			t.Errorf("%s: %v", asked, err)
		}
	}
}

// A suite of TLS 1.2 names the kind of the server's key. The client's may be of another kind.
func TestSuitesOfAClientNeedNotFitItsKey(t *testing.T) {
	a := must(certify.New())
	v := storesOf(t, issue(a, asUsual, "alice"), a.PEM, "ssl.cipher.suites=TLS_AES_256_GCM_SHA384,TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384")
	if d, err := NewDialer(v, "X", "SSL", "", nil); err != nil {
		t.Error(err)
	} else if highest := d.tls.now.Load().client.MaxVersion; highest != tls.VersionTLS12 {
		t.Errorf("the client offers %s, with suites that the list lacks", tls.VersionName(highest))
	}
	if _, err := NewListener(v, "X", "SSL", Options{}); err == nil {
		t.Error("a listener starts that can serve no suite of the list")
	}
}
