package schemas

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/cli"
)

func fetchSchema(t *testing.T, props cli.Properties) (string, error) {
	t.Helper()
	r, err := Open(new(cli.Session), props, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	s, err := r.ByID(t.Context(), 1)
	return s.Schema.Schema, err
}

func TestCredentialsAndTLS(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"schema":%q}`, r.Header.Get("Authorization"))
	}))
	defer server.Close()
	withUser := strings.Replace(server.URL, "//", "//a:secret@", 1)
	for _, c := range []struct{ key, value, want string }{
		{"client.id", "only-the-password-for-kafka", ""},
		{"basic.auth.credentials.source", "SASL_INHERIT", "Basic azpw"},
		{"basic.auth.user.info", "a:b", "Basic YTpi"},
		{"bearer.auth.token", "t", "Bearer t"},
		{URLProperty, withUser, "Basic YTpzZWNyZXQ="},
	} {
		props := cli.Properties{
			URLProperty: server.URL, "schema.registry.ssl.truststore.type": "PEM",
			"schema.registry.ssl.truststore.certificates": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})),

			"sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required username="k" password="p";`,
		}
		props[c.key] = c.value
		if got, err := fetchSchema(t, props); err != nil || got != c.want {
			t.Errorf("%s: sent %q, %v", c.key, got, err)
		}
	}
	if _, err := fetchSchema(t, cli.Properties{URLProperty: withUser}); !strings.Contains(fmt.Sprint(err), "schema.registry.ssl") || strings.Contains(err.Error(), "secret") {
		t.Errorf("with an unknown CA: %v", err)
	}
}

func TestRedirectIsNotFollowed(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the other server got a request") }))
	defer other.Close()
	named := httptest.NewServer(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect))
	defer named.Close()
	if _, err := fetchSchema(t, cli.Properties{URLProperty: named.URL, "basic.auth.user.info": "a:b"}); !strings.Contains(fmt.Sprint(err), "307") {
		t.Error(err)
	}
}

func TestDiscoverWantsTheRegistryOfTheCluster(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"scope":{"clusters":{"kafka-cluster":"one"}}}`)
	}))
	defer server.Close()
	for cluster, want := range map[string]string{"one": "<nil>", "two": "belongs to another cluster"} {
		if _, err := Discover(t.Context(), new(cli.Session), server.URL, cluster, time.Minute); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", cluster, err)
		}
	}
}

func TestTokensFromAnEndpoint(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { // both the provider and the registry
		client, _, _ := r.BasicAuth()
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token":%q,"schema":%q}`, client, r.Header.Get("Authorization"))
	}))
	defer server.Close()
	for source, props := range map[string]cli.Properties{
		"OAUTHBEARER":              {"bearer.auth.issuer.endpoint.url": server.URL, "bearer.auth.client.id": "shop", "bearer.auth.client.secret": "s"},
		"SASL_OAUTHBEARER_INHERIT": {"sasl.oauthbearer.token.endpoint.url": server.URL, "sasl.oauthbearer.client.id": "shop", "sasl.oauthbearer.client.secret": "s"},
	} {
		props[URLProperty], props["bearer.auth.credentials.source"] = server.URL, source
		if got, err := fetchSchema(t, props); err != nil || got != "Bearer shop" {
			t.Errorf("%s: %q, %v", source, got, err)
		}
		props[URLProperty] += ",http://registry.invalid"
		if got, err := fetchSchema(t, props); err != nil || got != "" {
			t.Errorf("%s: with a second address without TLS, the registry got %q: %v", source, got, err)
		}
	}
}

func TestARejectionSaysWhyThereIsNoToken(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	defer server.Close()
	_, err := fetchSchema(t, cli.Properties{URLProperty: server.URL, "bearer.auth.credentials.source": "OAUTHBEARER"})
	if !strings.Contains(fmt.Sprint(err), "needs bearer.auth.issuer.endpoint.url") {
		t.Error(err)
	}
}
