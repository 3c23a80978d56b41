package cluster

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/broker/webaccess"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestHTTPFollowsDynamicClientAuth(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone(append(clustertest.SecureBetweenNodes(t, testutil.NewAuthority(t), "SSL"), "ssl.client.auth=requested", "super.users=User:ANONYMOUS",
			"listeners=PLAINTEXT://127.0.0.1:0", "http.address=127.0.0.1:0", "testing.enable=true", withRegistry)...)
		for _, step := range []struct {
			asked  string
			served bool
		}{{"requested", true}, {"required", false}, {"none", true}} {
			if r := n.Controller.AlterConfigs(t.Context(), []metadata.ConfigAlteration{{
				Resource: metadata.ConfigResource{Type: metadata.ConfigBroker, Name: "1"},
				Ops:      []metadata.ConfigOp{{Key: "listener.name.plaintext.ssl.client.auth", Value: &step.asked}},
			}}, false); r[0].Err != nil {
				t.Fatal(r)
			}
			n.ReloadCertificates()
			registry := "http" + n.SchemaRegistryURL()[len("https"):]
			for _, address := range []string{n.ConsoleURL(), registry + "/subjects", "http://" + n.HTTPAddr() + "/test/faults"} {
				if status := sendAs(t, c, "", http.MethodGet, address, ""); (status == http.StatusOK) != step.served {
					t.Errorf("%s, %s: %d", step.asked, address, status)
				}
			}
		}
	})
}

// Logs are collected, and read by people who are no operators.
func TestSecuredBrokerHasNoLinkFromTheLogByDefault(t *testing.T) {
	t.Parallel()
	const (
		given, refused = http.StatusSeeOther, http.StatusForbidden
		noLogins       = "listener.security.protocol.map=CLIENTS:PLAINTEXT"
	)
	for name, c := range map[string]struct {
		lines           []string
		here, elsewhere int
	}{
		"logins":            {nil, refused, refused},
		"access control":    {[]string{noLogins, "authorizer.class.name=" + access.StandardAuthorizer}, refused, refused},
		"auto":              {[]string{"console.login.link=auto"}, given, refused},
		"auto, not secured": {[]string{noLogins, "console.login.link=auto"}, given, given},
		"not secured":       {[]string{noLogins}, given, given},
		"on":                {[]string{"console.login.link=on"}, given, given},
		"off":               {[]string{noLogins, "console.login.link=off"}, refused, refused},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
			site := clustertest.StartWithLogin(t, cluster, c.lines...).Admin
			for from, want := range map[string]int{"127.0.0.1:1": c.here, "192.0.2.7:1": c.elsewhere} {
				r, answer := httptest.NewRequest(http.MethodPost, "http://localhost/ui/login/link", nil), httptest.NewRecorder()
				r.RemoteAddr = from
				if site.ServeHTTP(answer, r); answer.Code != want {
					t.Errorf("from %s: %d, not %d", from, answer.Code, want)
				}
			}
		})
	}
}

func TestSchemasNeedALoginWhereKafkaDoes(t *testing.T) {
	t.Parallel()
	const (
		schema         = `{"schema":"\"int\""}`
		anonymousReads = "schema.registry.allow.anonymous.reads=true"
	)
	for name, c := range map[string]struct {
		lines               []string
		probe, read, change int
	}{
		"logins":             {nil, 200, 401, 401},
		"reads kept open":    {[]string{anonymousReads}, 200, 200, 401},
		"changes kept open":  {[]string{"schema.registry.allow.anonymous.changes=true"}, 200, 200, 200},
		"a listener without": {[]string{"listeners=CLIENTS://127.0.0.1:0,MORE://127.0.0.1:0,LOCAL://127.0.0.1:0"}, 200, 200, 200},
		"an authorizer":      {[]string{anonymousReads, "authorizer.class.name=" + access.StandardAuthorizer, "super.users=User:alice"}, 401, 401, 401},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
			registry := clustertest.StartWithLogin(t, cluster, append(c.lines, withRegistry)...).SchemaRegistryURL()
			for _, r := range []struct {
				user, method, path, body string
				want                     int
			}{
				{"alice", "POST", "/subjects/s/versions", schema, 200},
				{"alice", "GET", "/schemas/ids/1", "", 200},
				{"", "GET", "/", "", c.probe},
				{"", "GET", "/v1/metadata/id", "", c.probe},
				{"", "GET", "/schemas", "", c.read},
				{"", "GET", "/schemas/ids/1", "", c.read},
				{"", "GET", "/config", "", c.read},
				{"", "GET", "/dek-registry/v1/keks", "", c.read},
				{"", "POST", "/subjects/s", schema, c.read},
				{"", "POST", "/subjects/other/versions", schema, c.change},
				{"", "DELETE", "/subjects/s", "", c.change},
				{"", "PUT", "/config", `{"compatibility":"NONE"}`, c.change},
				{"", "PUT", "/mode", `{"mode":"READONLY"}`, c.change},
			} {
				if status := sendAs(t, cluster, r.user, r.method, registry+r.path, r.body); status != r.want {
					t.Errorf("%+v: %d", r, status)
				}
			}
		})
	}
}

func TestRoutesForTestsAreGuardedAsTheCluster(t *testing.T) {
	t.Parallel()
	const authorizer = "authorizer.class.name=" + access.StandardAuthorizer
	for name, c := range map[string]struct {
		lines            []string
		anonymous, alice int
	}{
		"logins":                   {nil, 401, 204},
		"a listener without":       {[]string{"listeners=CLIENTS://127.0.0.1:0,MORE://127.0.0.1:0,LOCAL://127.0.0.1:0"}, 204, 204},
		"no right":                 {[]string{authorizer, "super.users=User:admin"}, 401, 403},
		"a super user":             {[]string{authorizer, "super.users=User:alice"}, 401, 204},
		"anonymous without rights": {[]string{authorizer, "super.users=User:alice", "listeners=CLIENTS://127.0.0.1:0,MORE://127.0.0.1:0,LOCAL://127.0.0.1:0"}, 401, 204},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
			n := clustertest.StartWithLogin(t, cluster, append(c.lines, "testing.enable=true")...)
			for user, want := range map[string]int{"": c.anonymous, "alice": c.alice} {
				for path, method := range map[string]string{"reset": http.MethodPost, "faults": http.MethodDelete} {
					if status := sendAs(t, cluster, user, method, "http://"+n.HTTPAddr()+"/test/"+path, ""); status != want {
						t.Errorf("%s as %q: %d", path, user, status)
					}
				}
			}
			if c.lines != nil {
				return
			}
			if status := sendAs(t, cluster, "", http.MethodPost, n.ConsoleURL()+"new-topic", "name=t&partitions=1"); status != http.StatusUnauthorized {
				t.Errorf("the console makes a topic without a login: %d", status)
			}
		})
	}
}

// A page of another site can have its host name lead to this machine. It is no client of a listener on loopback.
func TestForeignHostNeedsALogin(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := clustertest.StartWithLogin(t, c, withRegistry, "testing.enable=true", "listeners=CLIENTS://127.0.0.1:0,MORE://127.0.0.1:0,LOCAL://127.0.0.1:0",
			"authorizer.class.name="+access.StandardAuthorizer, "super.users=User:ANONYMOUS")
		for host, served := range map[string]bool{"localhost:1": true, "broker": true, "127.0.0.1:1": true, "other.example:1": false} {
			for _, address := range []string{n.ConsoleURL(), n.SchemaRegistryURL() + "/subjects", "http://" + n.HTTPAddr() + "/test/faults", "http://" + n.HTTPAddr() + "/follow"} {
				req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, http.NoBody)
				if err != nil {
					t.Fatal(err)
				}
				req.Host = host
				resp, err := n.HTTP().Transport.RoundTrip(req)
				if err != nil {
					t.Fatal(err)
				}
				if _ = resp.Body.Close(); (resp.StatusCode == http.StatusOK) != served {
					t.Errorf("%s as %s: %d", address, host, resp.StatusCode)
				}
			}
		}
	})
}

// Clients of HTTP are asked for what clients of Kafka's protocol are asked for.
func TestGateAsksAsListenersDo(t *testing.T) {
	t.Parallel()
	const (
		plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule"
		guarded     = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	)
	sasl := []string{
		"listeners=CLIENTS://127.0.0.1:0", "listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT", "inter.broker.listener.name=CLIENTS",
		"sasl.mechanism.inter.broker.protocol=PLAIN", "sasl.enabled.mechanisms=PLAIN",
		"listener.name.clients.plain.sasl.jaas.config=" + plainModule + ` required username="node" password="node-pw" user_node="node-pw" user_alice="alice-pw";`,
	}
	for name, tc := range map[string]struct {
		lines          []string
		user, password string
		want           string // "" for a refusal
	}{
		"open":                    {want: "User:ANONYMOUS"},
		"guarded without login":   {lines: []string{guarded, "super.users=User:ANONYMOUS"}, want: "User:ANONYMOUS"},
		"login":                   {lines: sasl, user: "alice", password: "alice-pw", want: "User:alice"},
		"wrong login":             {lines: sasl, user: "alice", password: "node-pw"},
		"no login":                {lines: sasl, want: "User:ANONYMOUS"},
		"no login though guarded": {lines: append(sasl[:len(sasl):len(sasl)], guarded, "super.users=User:node")},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
			n := cluster.StandaloneWith(node.Options{}, append([]string{"metadata.store=memory", "log.dirs=" + t.TempDir()}, tc.lines...)...)
			r := httptest.NewRequest(http.MethodGet, "http://localhost/", nil)
			r.RemoteAddr = "127.0.0.1:1"
			if tc.user != "" {
				r.SetBasicAuth(tc.user, tc.password)
			}
			c, err := n.Gate.Authenticate(r, auth.UseAPI)
			if tc.want == "" {
				if status := webaccess.Refuse(http.Header{}, err); err == nil || status != http.StatusUnauthorized {
					t.Fatalf("%v, %v", c, err)
				}
				return
			}
			if err != nil || c.Principal.String() != tc.want {
				t.Fatalf("%v, %v", c, err)
			}
		})
	}
}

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
	for name, c := range quickCases(map[string]struct {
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
	}, "a certificate beside SASL is no login", "certificates first") {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lines := append(clustertest.SecureBetweenNodes(t, a, "SSL"), "log.dirs="+t.TempDir(), withRegistry, "listeners=PLAINTEXT://127.0.0.1:0,"+c.listeners,
				"listener.security.protocol.map=PLAINTEXT:SSL,PASSWORDS:SASL_SSL,CERTIFICATES:SSL", "sasl.enabled.mechanisms=PLAIN", "listener.name.passwords"+clustertest.AliceLogin,
				"super.users=User:CN=node;User:alice;User:CN=alice,OU=Ops")
			n := clustertest.OnThisMachine(t).StandaloneWith(node.Options{Store: memstore.New()}, append(lines, c.lines...)...)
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
	n := clustertest.OnThisMachine(t).StandaloneWith(node.Options{Store: memstore.New()}, append(clustertest.SecureBetweenNodes(t, first, "SSL"), "log.dirs="+t.TempDir(), withRegistry,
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
