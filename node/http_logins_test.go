package node

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/internal/testutil"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
)

func TestHTTPFollowsDynamicClientAuth(t *testing.T) { simulated(t, testHTTPFollowsDynamicClientAuth) }

func testHTTPFollowsDynamicClientAuth(t *testing.T) {
	n := startNode(t, Options{Store: memstore.New()}, append(between(t, testutil.NewAuthority(t), "SSL"), "ssl.client.auth=requested", "super.users=User:ANONYMOUS",
		"listeners=PLAINTEXT://127.0.0.1:0", "log.dirs="+t.TempDir(), "http.address=127.0.0.1:0", "testing.enable=true", withRegistry)...)
	for _, step := range []struct {
		asked  string
		served bool
	}{{"requested", true}, {"required", false}, {"none", true}} {
		if r := n.controller.AlterConfigs(t.Context(), []metadata.ConfigAlteration{{
			Resource: metadata.ConfigResource{Type: metadata.ConfigBroker, Name: "1"},
			Ops:      []metadata.ConfigOp{{Key: "listener.name.plaintext.ssl.client.auth", Value: &step.asked}},
		}}, false); r[0].Err != nil {
			t.Fatal(r)
		}
		n.security.watcher.Look()
		registry := "http" + n.SchemaRegistryURL()[len("https"):]
		for _, address := range []string{n.ConsoleURL(), registry + "/subjects", "http://" + n.HTTPAddr() + "/test/faults"} {
			if status := sendAs(t, "", http.MethodGet, address, ""); (status == http.StatusOK) != step.served {
				t.Errorf("%s, %s: %d", step.asked, address, status)
			}
		}
	}
}

// Logs are collected, and read by people who are no operators.
func TestLinkFromTheLogServesOnlyThisMachineOfASecuredBroker(t *testing.T) {
	t.Parallel()
	const (
		given, refused = http.StatusSeeOther, http.StatusForbidden
		noLogins       = "listener.security.protocol.map=CLIENTS:PLAINTEXT"
	)
	for name, c := range map[string]struct {
		lines           []string
		here, elsewhere int
	}{
		"logins":         {nil, given, refused},
		"access control": {[]string{noLogins, "authorizer.class.name=" + access.StandardAuthorizer}, given, refused},
		"not secured":    {[]string{noLogins}, given, given},
		"on":             {[]string{"console.login.link=on"}, given, given},
		"off":            {[]string{noLogins, "console.login.link=off"}, refused, refused},
	} {
		runSimulated(t, name, func(t *testing.T) {
			site := startWithLogin(t, c.lines...).admin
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

func TestChangesOfSchemasNeedALogin(t *testing.T) {
	t.Parallel()
	const schema = `{"schema":"\"int\""}`
	for name, c := range map[string]struct {
		line      string
		anonymous int
	}{
		"logins":             {"testing.enable=false", http.StatusUnauthorized},
		"kept open":          {anonymousChanges + "=true", http.StatusOK},
		"a listener without": {"listeners=CLIENTS://127.0.0.1:0,LOCAL://127.0.0.1:0", http.StatusOK},
	} {
		runSimulated(t, name, func(t *testing.T) {
			registry := startWithLogin(t, withRegistry, c.line).SchemaRegistryURL()
			if status := sendAs(t, "", http.MethodPost, registry+"/subjects/s/versions", schema); status != c.anonymous {
				t.Errorf("registering: %d", status)
			}
			if c.anonymous == http.StatusOK {
				return
			}
			for _, c := range []struct {
				user, method, path, body string
				want                     int
			}{
				{"alice", "POST", "/subjects/s/versions", schema, 200},
				{"", "GET", "/schemas/ids/1", "", 200},
				{"", "POST", "/subjects/s", schema, 200},
				{"", "PUT", "/config", `{"compatibility":"NONE"}`, 401},
				{"", "PUT", "/mode", `{"mode":"READONLY"}`, 401},
				{"", "DELETE", "/subjects/s", "", 401},
			} {
				if status := sendAs(t, c.user, c.method, registry+c.path, c.body); status != c.want {
					t.Errorf("%+v: %d", c, status)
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
		runSimulated(t, name, func(t *testing.T) {
			n := startWithLogin(t, append(c.lines, "testing.enable=true")...)
			for user, want := range map[string]int{"": c.anonymous, "alice": c.alice} {
				for path, method := range map[string]string{"reset": http.MethodPost, "faults": http.MethodDelete} {
					if status := sendAs(t, user, method, "http://"+n.HTTPAddr()+"/test/"+path, ""); status != want {
						t.Errorf("%s as %q: %d", path, user, status)
					}
				}
			}
			if c.lines != nil {
				return
			}
			if status := sendAs(t, "", http.MethodPost, n.ConsoleURL()+"new-topic", "name=t&partitions=1"); status != http.StatusUnauthorized {
				t.Errorf("the console makes a topic without a login: %d", status)
			}
		})
	}
}

// A page of another site can have its host name lead to this machine. It is no client of a listener on loopback.
func TestForeignHostNeedsALogin(t *testing.T) { simulated(t, testForeignHostNeedsALogin) }

func testForeignHostNeedsALogin(t *testing.T) {
	n := startWithLogin(t, withRegistry, "testing.enable=true", "listeners=CLIENTS://127.0.0.1:0,MORE://127.0.0.1:0,LOCAL://127.0.0.1:0",
		"authorizer.class.name="+access.StandardAuthorizer, "super.users=User:ANONYMOUS")
	for host, served := range map[string]bool{"localhost:1": true, "broker": true, "127.0.0.1:1": true, "other.example:1": false} {
		for _, address := range []string{n.ConsoleURL(), n.SchemaRegistryURL() + "/subjects", "http://" + n.HTTPAddr() + "/test/faults", "http://" + n.HTTPAddr() + "/follow"} {
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, http.NoBody)
			if err != nil {
				t.Fatal(err)
			}
			req.Host = host
			resp, err := httpTransport(t).RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			if _ = resp.Body.Close(); (resp.StatusCode == http.StatusOK) != served {
				t.Errorf("%s as %s: %d", address, host, resp.StatusCode)
			}
		}
	}
}
