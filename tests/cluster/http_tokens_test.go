package cluster

import (
	"crypto/ed25519"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// tokenIssuer signs tokens, and serves its key on loopback. Start it outside simulated time.
type tokenIssuer struct {
	url     string
	key     ed25519.PrivateKey
	fetches atomic.Int32
	down    atomic.Bool
}

func startIssuer(t *testing.T) *tokenIssuer {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	i := &tokenIssuer{key: private}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		i.fetches.Add(1)
		if i.down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintf(w, `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":%q,"x":%q}]}`, "http://"+r.Host, base64.RawURLEncoding.EncodeToString(public))
	}))
	t.Cleanup(server.Close)
	i.url = server.URL
	return i
}

// content is the header and the claims of a token that lasts a minute.
func (i *tokenIssuer) content(algorithm, subject string, changes auth.Claims) string {
	claims := auth.Claims{"sub": subject, "iss": i.url, "aud": "kafka", "iat": time.Now().Unix(), "exp": time.Now().Add(time.Minute).Unix()}
	maps.Copy(claims, changes)
	payload, _ := json.Marshal(claims) // strings and numbers
	header := fmt.Appendf(nil, `{"alg":%q,"kid":%q}`, algorithm, i.url)
	return base64.RawURLEncoding.EncodeToString(header) + "." + base64.RawURLEncoding.EncodeToString(payload)
}

func (i *tokenIssuer) sign(content string) string {
	return content + "." + base64.RawURLEncoding.EncodeToString(ed25519.Sign(i.key, []byte(content)))
}

func (i *tokenIssuer) token(subject string) string { return i.sign(i.content("EdDSA", subject, nil)) }

const bearerModule = ".oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;"

// trustedBy returns the settings with which a listener accepts the issuer's tokens, and alice's password.
func (i *tokenIssuer) trustedBy(listener string) []string {
	prefix := "listener.name." + listener
	return []string{
		prefix + ".sasl.enabled.mechanisms=PLAIN,OAUTHBEARER", prefix + bearerModule, prefix + clustertest.AliceLogin,
		prefix + ".oauthbearer.sasl.server.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
		prefix + ".sasl.oauthbearer.jwks.endpoint.url=" + i.url, prefix + ".sasl.oauthbearer.expected.issuer=" + i.url,
		prefix + ".sasl.oauthbearer.expected.audience=kafka",
	}
}

// startBroker starts a broker whose listener CLIENTS trusts the issuer.
func (i *tokenIssuer) startBroker(t *testing.T, c *clustertest.Cluster, lines ...string) *clustertest.Node {
	t.Helper()
	return clustertest.StartWithLogin(t, c, slices.Concat(i.trustedBy("clients"), []string{withRegistry}, lines)...)
}

const (
	loopbackPeer = "127.0.0.1:1"
	remotePeer   = "192.0.2.7:1"
	// twoClientListeners keeps CLIENTS for the brokers.
	twoClientListeners = "listeners=CLIENTS://127.0.0.1:0,MORE://127.0.0.1:0,LOCAL://127.0.0.1:0"
)

// serveWithToken passes a request such as "GET /ui/" to the handler of http.address. The header is pairs of a name and a value.
func serveWithToken(n *clustertest.Node, peer, token, request, form string, header ...string) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(request, " ")
	r := httptest.NewRequest(method, "http://localhost"+path, strings.NewReader(form))
	r.RemoteAddr = peer
	r.Header.Set("Authorization", "Bearer "+token)
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	response := httptest.NewRecorder()
	n.Admin.ServeHTTP(response, r)
	return response
}

func registerWithToken(n *clustertest.Node, token, subject string, header ...string) int {
	status, _ := n.Request("POST", n.SchemaRegistryURL()+"/subjects/"+subject+"/versions", `{"schema":"\"int\""}`, append(header, "Authorization", "bearer "+token)...)
	return status
}

func TestHTTPTokensAreValidatedAsByTheListener(t *testing.T) {
	issuer, other := startIssuer(t), startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := issuer.startBroker(t, c, "sasl.oauthbearer.allow.unsecured.tokens=true")
		changed := func(claim string, value any) string {
			return issuer.sign(issuer.content("EdDSA", "ada", auth.Claims{claim: value}))
		}
		for _, tc := range []struct{ token, reason string }{
			{issuer.token("ada"), ""},
			{changed("exp", time.Now().Add(-time.Hour).Unix()), "has expired"},
			{changed("aud", "mail"), "another audience"},
			{changed("iss", other.url), "another issuer"},
			{changed("sub", nil), "has no sub"},
			{other.sign(issuer.content("EdDSA", "ada", nil)), "signature does not fit"},
			{issuer.content("none", "ada", nil) + ".", "not a JWT"},
			{"an-opaque-token", "not a JWT"},
		} {
			time.Sleep(time.Second) // the log limits its lines for each second
			valid, want := tc.reason == "", [3]int{401, 401, 303}
			if valid {
				want = [3]int{200, 200, 200}
			}
			if err := n.Client(kgo.SASL(oauth.Auth{Token: tc.token}.AsMechanism())).Ping(t.Context()); (err == nil) != valid {
				t.Errorf("%q over Kafka: %v", tc.reason, err)
			}
			route := serveWithToken(n, loopbackPeer, tc.token, "GET /balance", "")
			page := serveWithToken(n, loopbackPeer, tc.token, "GET /ui/topics", "")
			if got := [3]int{registerWithToken(n, tc.token, "s"), route.Code, page.Code}; got != want {
				t.Errorf("%q: the registry, a route and the console respond with %v, want %v", tc.reason, got, want)
			}
			login := serveWithToken(n, loopbackPeer, tc.token, "GET /ui/login", "").Body.String()
			if challenge := route.Header().Get("WWW-Authenticate"); strings.Contains(challenge, "invalid_token") == valid || strings.Contains(login, "token was rejected") == valid {
				t.Errorf("%q: the challenge is %q, and the login page:\n%s", tc.reason, challenge, login)
			}
			if !valid && len(c.Logged("bearer token over HTTP.*"+tc.reason)) == 0 || len(c.Logged(tc.token)) > 0 {
				t.Errorf("%q: the log must have the reason, and not the token", tc.reason)
			}
		}
	})
}

func TestHTTPTokensHaveThePrincipalsACLs(t *testing.T) {
	issuer := startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := issuer.startBroker(t, c, "authorizer.class.name="+access.StandardAuthorizer, "super.users=User:alice", "sasl.oauthbearer.sub.claim.name=name")
		tokenOf := func(name string) string {
			return issuer.sign(issuer.content("EdDSA", "4711", auth.Claims{"name": name}))
		}
		for _, topic := range []string{"orders", "_schemas/orders-value"} {
			acl := topicRight(metadata.ACLAll, topic).entry(metadata.ACLAllow)
			acl.Principal = "User:ada"
			if _, err := n.Controller.CreateACLs(t.Context(), []metadata.ACL{acl}); err != nil {
				t.Fatal(err)
			}
		}
		for topic, allowed := range map[string]bool{"orders": true, "wages": false} {
			if status := registerWithToken(n, tokenOf("ada"), topic+"-value"); allowed && status != 200 || !allowed && status != 403 {
				t.Errorf("registering for %s: %d", topic, status)
			}
			serveWithToken(n, loopbackPeer, tokenOf("ada"), "POST /ui/new-topic", "name="+topic)
			if created := n.Image().Topic(topic) != nil; created != allowed {
				t.Errorf("%s was created: %t", topic, created)
			}
		}
		for name, want := range map[string]int{"ada": 403, "alice": 200, "ANONYMOUS": 401} {
			if got := serveWithToken(n, loopbackPeer, tokenOf(name), "GET /balance", ""); got.Code != want {
				t.Errorf("%s reads the balancer's state: %d, want %d", name, got.Code, want)
			}
		}
	})
}

func TestHTTPTokensBeginNoSession(t *testing.T) {
	issuer := startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := issuer.startBroker(t, c)
		token, began := issuer.token("ada"), time.Now()
		page := serveWithToken(n, loopbackPeer, token, "GET /ui/access/user", "")
		if text := page.Body.String(); !strings.Contains(text, "<strong>ada</strong>") || strings.Contains(text, "/ui/log") || page.Header().Get("Set-Cookie") != "" {
			t.Errorf("want ada's name, and neither a login, a logout nor a cookie: %v\n%s", page.Header(), text)
		}
		stream := serveWithToken(n, loopbackPeer, token, "GET /ui/live/events", "")
		if lasted := time.Since(began); stream.Code != 200 || lasted < time.Minute || lasted > 2*time.Minute {
			t.Errorf("the live list must end when the token expires: %d after %s", stream.Code, lasted)
		}
	})
}

func TestHTTPTokensNeedAListenerThatTheClientCouldUse(t *testing.T) {
	issuer, other := startIssuer(t), startIssuer(t)
	clustertest.RunCase(t, "unsigned, or for brokers", clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := issuer.startBroker(t, c, "listeners=CLIENTS://127.0.0.1:0,MORE://127.0.0.1:0", "sasl.oauthbearer.allow.unsecured.tokens=true",
			"listener.name.more.sasl.enabled.mechanisms=OAUTHBEARER", "listener.name.more"+bearerModule)
		for listener, token := range map[string]string{"CLIENTS": issuer.token("ada"), "MORE": issuer.content("none", "ada", nil) + "."} {
			err := n.Client(kgo.SeedBrokers(n.Addr(listener)), kgo.SASL(oauth.Auth{Token: token}.AsMechanism())).Ping(t.Context())
			if status := registerWithToken(n, token, "s"); err != nil || status != 401 {
				t.Errorf("the token of %s: %v over Kafka, %d over HTTP", listener, err, status)
			}
		}
	})
	clustertest.RunCase(t, "two issuers on loopback", clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := clustertest.StartWithLogin(t, c, append(slices.Concat(issuer.trustedBy("more"), other.trustedBy("local")), twoClientListeners,
			"listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,MORE:SASL_PLAINTEXT,LOCAL:SASL_PLAINTEXT")...)
		fetches := issuer.fetches.Load()
		for _, i := range []*tokenIssuer{issuer, other} {
			for peer, want := range map[string]int{loopbackPeer: 200, remotePeer: 401} {
				if got := serveWithToken(n, peer, i.token("ada"), "GET /balance", ""); got.Code != want {
					t.Errorf("from %s: %d, want %d", peer, got.Code, want)
				}
			}
		}
		if issuer.fetches.Load() != fetches {
			t.Error("the first issuer was asked for the key of the second issuer")
		}
	})
}

// The port's handshake follows the lenient listener MORE, and only LOCAL accepts tokens.
func TestHTTPTokensNeedTheListenersTLS(t *testing.T) {
	issuer := startIssuer(t)
	for setting, want := range quickCases(map[string][5]int{ // HTTP, HTTPS, a trusted certificate, another certificate, TLS 1.2
		"ssl.client.auth=none":                                      {401, 200, 200, 200, 200},
		"ssl.client.auth=required":                                  {401, 401, 200, 401, 401},
		"ssl.enabled.protocols=TLSv1.3":                             {401, 200, 200, 200, 401},
		"ssl.cipher.suites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384": {401, 200, 200, 200, 401},
	}, "ssl.client.auth=required") {
		clustertest.RunCase(t, setting, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			ca := testutil.NewAuthority(t)
			n := clustertest.StartWithLogin(t, c, append(slices.Concat(clustertest.SecureBetweenNodes(t, ca, "SSL"), issuer.trustedBy("local")), withRegistry, twoClientListeners,
				"listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,MORE:SASL_SSL,LOCAL:SASL_SSL", "inter.broker.listener.name=CLIENTS",
				"super.users=User:alice;User:ada", "listener.name.local."+setting)...)
			untrusted, older := testutil.NewAuthority(t).Client("proxy"), ca.Client("")
			untrusted.RootCAs = older.RootCAs
			older.MaxVersion, older.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256}
			for _, address := range []string{n.HTTPAddr() + "/balance", strings.TrimPrefix(n.SchemaRegistryURL(), "https://") + "/subjects"} {
				var got [5]int
				got[0], _ = n.Request("GET", "http://"+address, "", "Authorization", "Bearer "+issuer.token("ada"))
				for i, config := range []*tls.Config{ca.Client(""), ca.Client("proxy"), untrusted, older} {
					transport := n.HTTP().Transport.(*http.Transport)
					transport.TLSClientConfig = config
					r := httptest.NewRequest("GET", "https://"+address, nil)
					r.Header.Set("Authorization", "Bearer "+issuer.token("ada"))
					response, err := transport.RoundTrip(r)
					if err != nil {
						t.Fatal(err)
					}
					io.Copy(io.Discard, response.Body)
					response.Body.Close()
					got[i+1] = response.StatusCode
				}
				if got != want {
					t.Errorf("%s: got %v, want %v", address, got, want)
				}
			}
		})
	}
}

func TestHTTPTokensNeedSuperUsersAsKafkaClientsDo(t *testing.T) {
	issuer := startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := issuer.startBroker(t, c, "listeners=CLIENTS://0.0.0.0:9092", "advertised.listeners=CLIENTS://127.0.0.1:9092", "super.users=User:admin",
			"http.metrics.login.required=true", "testing.enable=true")
		for request, restricted := range map[string]bool{
			"POST /follow": true, "DELETE /follow/old": true, "POST /tier/undelete": true, "POST /tier/take-over": true, "DELETE /test/faults": true,
			"GET /follow": false, "POST /tier/backup": false, "POST /balance/pause": false, "GET /metrics/kafka": false,
		} {
			for _, client := range []struct {
				user, peer string
				header     []string
				privileged bool
			}{
				{"ada", remotePeer, nil, false},
				{"ada", loopbackPeer, []string{"X-Forwarded-For", "192.0.2.7"}, false},
				{"ada", loopbackPeer, nil, true},
				{"admin", remotePeer, nil, true},
				{"a password", remotePeer, []string{"Authorization", "Basic " + base64.StdEncoding.EncodeToString([]byte("alice:pw"))}, true},
			} {
				got := serveWithToken(n, client.peer, issuer.token(client.user), request, "", client.header...)
				if got.Code == 401 || (got.Code == 403) != (restricted && !client.privileged) {
					t.Errorf("%s by %+v: %d %.200s", request, client, got.Code, got.Body)
				}
			}
		}
	})
}

func TestHTTPTokensThatAreUnusableAreIgnored(t *testing.T) {
	issuer, other := startIssuer(t), startIssuer(t)
	for name, lines := range map[string][]string{"another issuer": issuer.trustedBy("more"), "no listener for tokens": nil} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			n := clustertest.StartWithLogin(t, c, append(lines, twoClientListeners)...)
			unusable := other.token("ada")
			for request, want := range map[string]int{"GET /ui/topics": 200, "GET /metrics": 200, "GET /metrics/kafka": 200, "GET /ui/access/user": 303} {
				if got := serveWithToken(n, loopbackPeer, unusable, request, ""); got.Code != want {
					t.Errorf("%s without a login: %d, want %d", request, got.Code, want)
				}
			}
			login := serveWithToken(n, remotePeer, unusable, "POST /ui/login", "user=alice&password=pw")
			cookie, _, _ := strings.Cut(login.Header().Get("Set-Cookie"), ";")
			for _, token := range []string{unusable, issuer.token("ada")} {
				if page := serveWithToken(n, loopbackPeer, token, "GET /ui/topics", "", "Cookie", cookie); !strings.Contains(page.Body.String(), "<strong>alice</strong>") {
					t.Errorf("with alice's cookie: %d\n%s", page.Code, page.Body)
				}
			}
		})
	}
}

func TestHTTPTokensDoNotAdmitOtherSites(t *testing.T) {
	issuer := startIssuer(t)
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n, token := issuer.startBroker(t, c), issuer.token("ada")
		for _, tc := range []struct {
			header []string
			want   [3]int
		}{
			{[]string{"Sec-Fetch-Site", "cross-site"}, [3]int{403, 403, 403}},
			{[]string{"Sec-Fetch-Site", "same-site"}, [3]int{403, 403, 403}},
			{[]string{"Origin", "http://other.example"}, [3]int{403, 403, 403}},
			{[]string{"Sec-Fetch-Site", "same-origin"}, [3]int{303, 204, 200}},
		} {
			form := serveWithToken(n, loopbackPeer, token, "POST /ui/new-topic", "name=orders", tc.header...)
			route := serveWithToken(n, loopbackPeer, token, "POST /balance/pause", "", tc.header...)
			if got := [3]int{form.Code, route.Code, registerWithToken(n, token, "s", tc.header...)}; got != tc.want {
				t.Errorf("%v: the console, a route and the registry respond with %v, want %v", tc.header, got, tc.want)
			}
		}
	})
}
