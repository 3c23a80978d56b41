package cluster

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// sendToHost sends a request that names a host, with pairs of header names and values, and returns the status and the body.
func sendToHost(t *testing.T, n *clustertest.Node, method, address, host string, headers ...string) (int, string) {
	t.Helper()
	to, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	to.Host = "127.0.0.1:" + to.Port()
	req, err := http.NewRequestWithContext(t.Context(), method, to.String(), strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	req.Host = host
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := n.HTTP().Transport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(body)
}

func TestBothHTTPPortsResistDNSRebinding(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	t.Parallel()
	const (
		foreign      = "other.example:1"
		alice, wrong = "Basic YWxpY2U6cHc=", "Basic YWxpY2U6bm8=" // alice:pw and alice:no
	)
	for _, bound := range []string{"127.0.0.1", "0.0.0.0"} {
		clustertest.RunCase(t, bound, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			n := c.Standalone("listeners=PLAINTEXT://127.0.0.1:0", "http.address="+bound+":0", "schema.registry.address="+bound+":0", "testing.enable=true")
			user := kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "pw"}
			if _, err := kadm.NewClient(n.Client()).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user}); err != nil {
				t.Fatal(err)
			}
			admin, registry := "http://"+n.HTTPAddr(), n.SchemaRegistryURL()
			for _, from := range []struct {
				host    string
				headers []string
				served  bool
			}{
				{"localhost:1", []string{"Origin", "http://localhost:1"}, true},
				{"broker", nil, true},
				{"host.docker.internal:1", nil, true},
				{foreign, nil, bound == "0.0.0.0"},
				{foreign, []string{"X-Forwarded-For", "192.0.2.7", "X-Forwarded-Host", "localhost"}, bound == "0.0.0.0"},
				{foreign, []string{"Accept-Language", "*", "Sec-Fetch-Mode", "cors"}, bound == "0.0.0.0"}, // fetch of Node.js
				{"localhost:1", []string{"Accept-Language", "en-US"}, true},
				{foreign, []string{"Accept-Language", "en-US"}, false},
				{foreign, []string{"Accept-Language", "", "User-Agent", "curl/8.5.0"}, false},
				{foreign, []string{"Accept-Language", "*", "Sec-Fetch-Mode", "cors", "Sec-Fetch-Site", "same-origin"}, false},
				{foreign, []string{"Accept-Language", "en-US", "Authorization", alice}, true},
				{foreign, []string{"Origin", "http://" + foreign}, false},
				{foreign, []string{"Origin", "http://" + foreign, "X-Forwarded-For", "192.0.2.7"}, false},
				{foreign, []string{"Origin", "http://" + foreign, "Authorization", "junk"}, false},
				{foreign, []string{"Origin", "http://" + foreign, "Authorization", wrong}, false},
				{foreign, []string{"Origin", "http://" + foreign, "Authorization", alice}, true},
			} {
				for _, route := range [][2]string{
					{"GET", registry + "/subjects"},
					{"PUT", registry + "/config"},
					{"GET", admin + "/metrics/kafka"},
					{"GET", admin + "/metrics/clients"},
					{"GET", admin + "/test/faults"},
					{"DELETE", admin + "/test/faults"},
				} {
					status, body := sendToHost(t, n, route[0], route[1], from.host, from.headers...)
					if from.served && status >= 300 || !from.served && status != http.StatusUnauthorized {
						t.Errorf("%v, %+v: %d %.200s", route, from, status, body)
					}
				}
				for _, probe := range []string{"/livez", "/readyz", "/prestop", "/metrics"} {
					if status, _ := sendToHost(t, n, "GET", admin+probe, from.host, from.headers...); status != http.StatusOK {
						t.Errorf("%s, %+v: %d", probe, from, status)
					}
				}
			}
			for _, address := range []string{registry + "/subjects", admin + "/metrics/kafka", admin + "/test/faults", admin + "/doctor"} {
				if _, body := sendToHost(t, n, "GET", address, foreign, "Origin", "http://"+foreign); !strings.Contains(body, "Host: localhost") {
					t.Errorf("%s names no remedy: %.200s", address, body)
				}
			}
		})
	}
}

func TestRegistryNamesTheSettingThatAdmitsAnonymousClients(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := clustertest.StartWithLogin(t, c, withRegistry)
		for method, setting := range map[string]string{"GET": "anonymous.reads=true", "PUT": "anonymous.changes=true"} {
			if _, body := sendToHost(t, n, method, n.SchemaRegistryURL()+"/config", "localhost"); !strings.Contains(body, setting) {
				t.Errorf("%s: %s", method, body)
			}
		}
	})
}

func TestMetricsWithNamesNeedALoginWhereKafkaHidesTheNames(t *testing.T) {
	t.Parallel()
	const (
		everywhere   = "http.address=0.0.0.0:0"
		authorizer   = "authorizer.class.name=" + access.StandardAuthorizer
		superUser    = "super.users=User:alice"
		openListener = "listeners=CLIENTS://127.0.0.1:0,MORE://127.0.0.1:0,LOCAL://0.0.0.0:0"
		advertised   = "advertised.listeners=CLIENTS://127.0.0.1:0,MORE://127.0.0.1:0,LOCAL://127.0.0.1:0"
	)
	for name, c := range map[string]struct {
		lines []string
		login bool
	}{
		"an authorizer":               {[]string{everywhere, authorizer, superUser}, true},
		"an authorizer, on loopback":  {[]string{authorizer, superUser}, false},
		"an authorizer, turned off":   {[]string{everywhere, authorizer, superUser, "http.metrics.login.required=false"}, false},
		"ACLs on an open listener":    {[]string{everywhere, authorizer, superUser, openListener, advertised, "allow.everyone.if.no.acl.found=true"}, true},
		"only SASL":                   {[]string{everywhere}, true},
		"SASL and an open listener":   {[]string{everywhere, openListener, advertised}, false},
		"not secured":                 {[]string{everywhere, "listener.security.protocol.map=CLIENTS:PLAINTEXT"}, false},
		"turned on, also on loopback": {[]string{openListener, advertised, "http.metrics.login.required=true"}, true},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
			site := clustertest.StartWithLogin(t, cluster, c.lines...).Admin
			for _, path := range []string{"/metrics/kafka", "/metrics/clients"} {
				r, w := httptest.NewRequest(http.MethodGet, "http://broker"+path, nil), httptest.NewRecorder() // from another machine
				site.ServeHTTP(w, r)
				rejected := w.Code == http.StatusUnauthorized && strings.Contains(w.Body.String(), "http.metrics.login.required=false")
				if rejected != c.login || !rejected && w.Code != http.StatusOK {
					t.Errorf("%s: %d %.200s", path, w.Code, w.Body)
				}
				r.SetBasicAuth("alice", "pw")
				w = httptest.NewRecorder()
				if site.ServeHTTP(w, r); w.Code != http.StatusOK {
					t.Errorf("%s as alice: %d %.200s", path, w.Code, w.Body)
				}
			}
		})
	}
}

func TestPasswordsNeedHTTPSWhereKafkaNeedsTLS(t *testing.T) {
	t.Parallel()
	withoutTLS := []string{
		"listeners=PLAINTEXT://127.0.0.1:0,TLS://127.0.0.1:0,CLEAR://0.0.0.0:0", "listener.security.protocol.map=PLAINTEXT:SSL,TLS:SSL,CLEAR:PLAINTEXT",
		"advertised.listeners=PLAINTEXT://127.0.0.1:0,TLS://127.0.0.1:0,CLEAR://127.0.0.1:0",
	}
	for name, c := range map[string]struct {
		lines []string
		https bool
	}{
		"only TLS":               {nil, true},
		"turned off":             {[]string{"http.tls.required=false"}, false},
		"a listener without TLS": {withoutTLS, false},
		"turned on":              {append([]string{"http.tls.required=true"}, withoutTLS...), true},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
			lines := append(clustertest.SecureBetweenNodes(t, testutil.NewAuthority(t), "SSL"), "listeners=PLAINTEXT://127.0.0.1:0", "http.address=0.0.0.0:0")
			site := cluster.Standalone(append(lines, c.lines...)...).Admin
			for path, takesPassword := range map[string]bool{"/ui/login": true, "/doctor": true, "/metrics/kafka": true, "/metrics": false, "/livez": false} {
				for _, from := range []string{"192.0.2.7:1", "127.0.0.1:1"} {
					r, w := httptest.NewRequest(http.MethodGet, "http://broker"+path, nil), httptest.NewRecorder()
					r.RemoteAddr = from
					site.ServeHTTP(w, r)
					rejected := w.Code == http.StatusForbidden && strings.Contains(w.Body.String(), "http.tls.required=false")
					if rejected != (c.https && takesPassword && from == "192.0.2.7:1") {
						t.Errorf("%s from %s: %d %.200s", path, from, w.Code, w.Body)
					}
				}
			}
		})
	}
}
