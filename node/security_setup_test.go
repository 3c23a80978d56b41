package node

import (
	"bytes"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/internal/testutil"
	"github.com/gregor-broker/gregor/metadata/memstore"
)

// The active controller may store the users of users.dir a moment after another node has looked for them.
func TestUsersDirSilencesTheAdviceToFormat(t *testing.T) {
	simulated(t, testUsersDirSilencesTheAdviceToFormat)
}

func testUsersDirSilencesTheAdviceToFormat(t *testing.T) {
	dir := t.TempDir()
	v := values(t, "users.dir="+dir, "sasl.enabled.mechanisms=SCRAM-SHA-256", "listener.name.users"+scramModule)
	l, err := secure.NewListener(v, "USERS", "SASL_PLAINTEXT", secure.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	n := &Node{
		log: zerolog.New(&log), security: &security{listeners: map[string]*secure.Listener{"USERS": l}},
		controller: startNode(t, Options{Store: memstore.New()}, "log.dirs="+t.TempDir()).controller,
	}
	n.warnOfMissingUsers(v)
	if err := os.WriteFile(filepath.Join(dir, "alice"), []byte("pw"), 0o600); err != nil {
		t.Fatal(err)
	}
	n.warnOfMissingUsers(v)
	if strings.Count(log.String(), "--add-scram") != 1 {
		t.Errorf("want one warning, for the empty folder:\n%s", &log)
	}
}

func TestHTTPPortRequiresTLSAndLogins(t *testing.T) {
	t.Parallel()
	a := testutil.NewAuthority(t)
	n := startNode(t, Options{Store: memstore.New()}, append(between(t, a, "SASL_SSL"), "listeners=PLAINTEXT://127.0.0.1:0", "log.dirs="+t.TempDir(),
		"http.address=127.0.0.1:0", httpTLSRequired+"=true", metricsLoginRequired+"=true", "create.acls=Allow User:alice Describe Cluster:LITERAL:kafka-cluster")...)
	for path, want := range map[string]int{"/livez": 200, "/readyz": 200, "/metrics": 200, "/duties": 200, "/ui/": 403, "/ui/login": 403, "/follow": 403, "/metrics/kafka": 403} {
		r, w := httptest.NewRequest(http.MethodGet, path, nil), httptest.NewRecorder() // from another machine, without TLS
		r.SetBasicAuth("admin", "admin-secret")
		if n.admin.ServeHTTP(w, r); w.Code != want {
			t.Errorf("%s over HTTP: %d", path, w.Code)
		}
		if r.TLS, w = new(tls.ConnectionState), httptest.NewRecorder(); want == http.StatusForbidden {
			if n.admin.ServeHTTP(w, r); w.Code == want {
				t.Errorf("%s over HTTPS: %d", path, w.Code)
			}
		}
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: a.Client(""), DisableKeepAlives: true}}
	for user, want := range map[string]int{"": 401, "bob": 403, "alice": 200} {
		for _, path := range []string{"/metrics/kafka", "/metrics/clients"} {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+n.HTTPAddr()+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			if user != "" {
				r.SetBasicAuth(user, user+"-secret")
			}
			resp, err := client.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			if resp.Body.Close(); resp.StatusCode != want {
				t.Errorf("%s as %q: %d", path, user, resp.StatusCode)
			}
		}
	}
}

func TestUnusableSecuritySettingsFailTheStart(t *testing.T) {
	simulated(t, testUnusableSecuritySettingsFailTheStart)
}

func testUnusableSecuritySettingsFailTheStart(t *testing.T) {
	for key, value := range map[string]string{httpTLSRequired: "true", "create.acls": "alice may read"} {
		v := values(t, "log.dirs="+t.TempDir(), "listeners=PLAINTEXT://127.0.0.1:0", "http.address=127.0.0.1:0", key+"="+value)
		if _, err := tryStartNode(t, Options{Config: v, Store: memstore.New()}); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func TestDedicatedControllerMayHaveTheKeysOfTheBrokersListeners(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	v := values(t, "listeners=CONTROLLER://127.0.0.1:0", "process.roles=controller", "controller.listener.names=CONTROLLER",
		"listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT", "listener.name.users"+scramModule, "listener.name.typo"+scramModule)
	n := newNode(t.Context(), v, zerolog.New(&log))
	defer n.cancel()
	n.quorum, n.network = &quorum{controller: true}, &sockets{}
	if err := n.secureListeners(v); err != nil || strings.Contains(log.String(), `"users"`) || !strings.Contains(log.String(), `"typo"`) {
		t.Errorf("want a warning only for the mistyped listener: %v\n%s", err, &log)
	}
}
