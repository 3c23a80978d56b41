package node

import (
	"crypto/tls"
	"net/http"
	"testing"

	"github.com/gregor-broker/gregor/internal/testutil"
	"github.com/gregor-broker/gregor/metadata/memstore"
)

// The registry has one port for the clients of all listeners. It takes what one of them would take.
func TestRegistryKnowsClientsAsTheListenersDo(t *testing.T) {
	t.Parallel()
	const (
		refused    = 0 // in the handshake
		sasl, ssl  = "PASSWORDS://127.0.0.1:0", "CERTIFICATES://127.0.0.1:0"
		both       = "listener.name.passwords.ssl.client.auth=required"
		unguarded  = "authorizer.class.name="
		ownTrust   = "listener.name.certificates.ssl.truststore.location="
		noneAsked  = "listener.name.certificates.ssl.client.auth=none"
		unverified = http.StatusUnauthorized
	)
	a, other := testutil.NewAuthority(t), testutil.NewAuthority(t)
	otherFile := other.File(t.TempDir(), "other.pem", other.PEM)
	for name, c := range map[string]struct {
		listeners string
		lines     []string
		// The answers to nothing, a password, a certificate, both, and a certificate of the other authority.
		want [5]int
	}{
		"a certificate beside SASL is no login": {sasl, []string{both}, [5]int{refused, refused, unverified, 200, refused}},
		"certificates first":                    {ssl + "," + sasl, nil, [5]int{unverified, 200, 200, 200, unverified}},
		"passwords first":                       {sasl + "," + ssl, nil, [5]int{unverified, 200, 200, 200, unverified}},
		"certificates on all":                   {sasl + "," + ssl, []string{both}, [5]int{refused, refused, 200, 200, refused}},
		"a trust store of its own":              {sasl + "," + ssl, []string{both, ownTrust + otherFile}, [5]int{refused, refused, unverified, 200, 200}},
		"TLS that asks for no certificate":      {sasl + "," + ssl, []string{both, noneAsked}, [5]int{unverified, 200, unverified, 200, unverified}},
		"certificates first and no authorizer":  {ssl + "," + sasl, []string{unguarded}, [5]int{unverified, 200, 200, 200, unverified}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lines := append(between(t, a, "SSL"), "log.dirs="+t.TempDir(), withRegistry, "listeners=PLAINTEXT://127.0.0.1:0,"+c.listeners,
				"listener.security.protocol.map=PLAINTEXT:SSL,PASSWORDS:SASL_SSL,CERTIFICATES:SSL", "sasl.enabled.mechanisms=PLAIN", "listener.name.passwords"+aliceLogin,
				"super.users=User:CN=node;User:alice;User:CN=alice,OU=Ops")
			n := startNode(t, Options{Store: memstore.New()}, append(lines, c.lines...)...)
			var got [5]int
			for i, client := range []struct {
				issuer         *testutil.Authority
				subject, login string
			}{{a, "", ""}, {a, "", "alice"}, {a, "alice", ""}, {a, "alice", "alice"}, {other, "alice", ""}} {
				config := client.issuer.Client(client.subject)
				config.RootCAs = a.Client("").RootCAs
				req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.SchemaRegistryURL()+"/subjects", http.NoBody)
				if err != nil {
					t.Fatal(err)
				}
				if client.login != "" {
					req.SetBasicAuth(client.login, "pw")
				}
				if resp, err := (&http.Transport{TLSClientConfig: config, DisableKeepAlives: true}).RoundTrip(req); err == nil {
					got[i] = resp.StatusCode
					_ = resp.Body.Close()
				}
			}
			if got != c.want {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

// Clients with several keys in their store choose by the authorities that the server names.
func TestRegistryNamesTheAuthoritiesOfAllListeners(t *testing.T) {
	t.Parallel()
	first, second := testutil.NewAuthority(t), testutil.NewAuthority(t)
	n := startNode(t, Options{Store: memstore.New()}, append(between(t, first, "SSL"), "log.dirs="+t.TempDir(), withRegistry,
		"listeners=PLAINTEXT://127.0.0.1:0,ONE://127.0.0.1:0,TWO://127.0.0.1:0", "listener.security.protocol.map=PLAINTEXT:SSL,ONE:SSL,TWO:SSL",
		"listener.name.two.ssl.truststore.location="+second.File(t.TempDir(), "second.pem", second.PEM), "super.users=User:CN=node;User:CN=alice,OU=Ops")...)
	for listener, issuer := range map[string]*testutil.Authority{"ONE": first, "TWO": second} {
		config := first.Client("")
		config.GetClientCertificate = func(asked *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if len(asked.AcceptableCAs) != 2 {
				t.Errorf("%d authorities are named", len(asked.AcceptableCAs))
			}
			return &issuer.Client("alice").Certificates[0], nil
		}
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, n.SchemaRegistryURL()+"/subjects", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := (&http.Transport{TLSClientConfig: config, DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			t.Errorf("a client of %s: %v", listener, err)
		} else if _ = resp.Body.Close(); resp.StatusCode != http.StatusOK {
			t.Errorf("a client of %s: %s", listener, resp.Status)
		}
	}
}
