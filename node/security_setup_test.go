package node_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509/pkix"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// The active controller may store the users of users.dir a moment after another node has looked for them.
func TestUsersDirSilencesTheAdviceToFormat(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		dir := t.TempDir()
		v := clustertest.Values(t, "users.dir="+dir, "sasl.enabled.mechanisms=SCRAM-SHA-256", "listener.name.users"+clustertest.ScramModule)
		l, err := secure.NewListener(v, "USERS", "SASL_PLAINTEXT", secure.Options{})
		if err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		n := c.Standalone()
		n.WarnOfMissingUsers(v, l, &log)
		if err := os.WriteFile(filepath.Join(dir, "alice"), []byte("pw"), 0o600); err != nil {
			t.Fatal(err)
		}
		n.WarnOfMissingUsers(v, l, &log)
		if strings.Count(log.String(), "--add-scram") != 1 {
			t.Errorf("want one warning, for the empty folder:\n%s", &log)
		}
	})
}

func TestHTTPPortRequiresTLSAndLogins(t *testing.T) {
	t.Parallel()
	a := testutil.NewAuthority(t)
	n := startNode(t, node.Options{Store: memstore.New()}, append(clustertest.SecureBetweenNodes(t, a, "SASL_SSL"), "listeners=PLAINTEXT://127.0.0.1:0", "log.dirs="+t.TempDir(),
		"http.address=127.0.0.1:0", node.HTTPTLSRequired+"=true", node.MetricsLoginRequired+"=true", "create.acls=Allow User:alice Describe Cluster:LITERAL:kafka-cluster")...)
	for path, want := range map[string]int{"/livez": 200, "/readyz": 200, "/metrics": 200, "/duties": 200, "/ui/": 403, "/ui/login": 403, "/follow": 403, "/metrics/kafka": 403} {
		r, w := httptest.NewRequest(http.MethodGet, path, nil), httptest.NewRecorder() // from another machine, without TLS
		r.SetBasicAuth("admin", "admin-secret")
		if n.Admin.ServeHTTP(w, r); w.Code != want {
			t.Errorf("%s over HTTP: %d", path, w.Code)
		}
		if r.TLS, w = new(tls.ConnectionState), httptest.NewRecorder(); want == http.StatusForbidden {
			if n.Admin.ServeHTTP(w, r); w.Code == want {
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
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		for _, line := range []string{node.HTTPTLSRequired + "=true", "create.acls=alice may read", "create.acls=Allow User:alice Read Topic:LITERAL:t"} {
			key, _, _ := strings.Cut(line, "=")
			v := clustertest.Values(t, "log.dirs="+t.TempDir(), "listeners=PLAINTEXT://127.0.0.1:0", "http.address=127.0.0.1:0", line)
			if _, err := c.TryStart(node.Options{Config: v, Store: memstore.New()}); err == nil || !strings.Contains(err.Error(), key) {
				t.Errorf("%s: %v", key, err)
			}
		}
	})
}

// An operator who closes a listener must not be told that it is done while it stays open.
func TestDynamicKeyWithAListenerInCapitalsIsRefused(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := clustertest.AdminOn(clustertest.StartSecured(t, cluster, testutil.NewAuthority(t)), "INT")
		for _, change := range []struct {
			config kadm.AlterConfig
			taken  bool
		}{
			{kadm.AlterConfig{Name: "listener.name.BOTH.ssl.enabled.protocols", Value: new("TLSv1.3")}, false},
			{kadm.AlterConfig{Name: "listener.name.INT.max.connections", Value: new("100")}, false},
			{kadm.AlterConfig{Name: "listener.name.SASL.PLAIN.sasl.jaas.config", Value: new(strings.ReplaceAll(clustertest.PlainEntry, "admin-secret", "renewed"))}, false},
			// Scripts set a key to what it is, to have a store loaded again.
			{kadm.AlterConfig{Name: "listener.name.BOTH.ssl.keystore.type", Value: new("PEM")}, true},
			{kadm.AlterConfig{Name: "listener.name.BOTH.ssl.keystore.type", Op: kadm.DeleteConfig}, true},
		} {
			answers, err := c.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{change.config}, 1)
			if err != nil {
				t.Fatal(err)
			}
			got := answers[0]
			if (got.Err == nil) != change.taken || !change.taken && !strings.Contains(got.ErrMessage, strings.ToLower(change.config.Name)) {
				t.Errorf("%s: %+v", change.config.Name, got)
			}
		}
	})
}

// Kafka's controller asks for no certificate without ssl.client.auth, so its brokers are anonymous.
// Ours does ask, and what a broker shows must not leave it with less.
func TestUnaskedCertificateTakesNoRightAway(t *testing.T) {
	testutil.OnlyInFull(t, "starts etcd several times")
	t.Parallel()
	const anonymous = "super.users=User:ANONYMOUS"
	for name, c := range map[string]struct {
		lines   []string
		reaches bool
	}{
		"anonymous super user":  {[]string{anonymous}, true},
		"no rule for the name":  {[]string{anonymous, "ssl.principal.mapping.rules=RULE:^CN=(.*),OU=users$/$1/"}, true},
		"name is a super user":  {[]string{"super.users=User:CN=broker"}, true},
		"neither":               {nil, false},
		"no rule and no right":  {[]string{"ssl.principal.mapping.rules=RULE:^CN=(.*),OU=users$/$1/"}, false},
		"certificate asked for": {[]string{anonymous, "ssl.client.auth=requested"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := testutil.NewAuthority(t)
			cluster := newEtcdCluster(t, 1, append(append(clustertest.SecureBetweenNodes(t, a, "SSL"), "ssl.client.auth=none"), c.lines...)...)
			cluster.start("controller", 1)
			if got := reachesStore(t, a, cluster.Node(1), a.Store(t.TempDir(), "broker.pem", pkix.Name{CommonName: "broker"})); got != c.reaches {
				t.Errorf("reaches the store: %v", got)
			}
		})
	}
}

func TestUnaskedCertificateFollowsTheEntriesForAnonymous(t *testing.T) {
	t.Parallel()
	a := testutil.NewAuthority(t)
	c := newEtcdCluster(t, 1, append(clustertest.SecureBetweenNodes(t, a, "SSL"), "ssl.client.auth=none")...)
	c.start("controller", 1)
	broker := a.Store(t.TempDir(), "broker.pem", pkix.Name{CommonName: "broker"})
	for _, permission := range []metadata.ACLPermission{metadata.ACLAllow, metadata.ACLDeny} {
		setClusterAction(t, c.Node(1), "User:ANONYMOUS", permission)
		if got := reachesStore(t, a, c.Node(1), broker); got != (permission == metadata.ACLAllow) {
			t.Errorf("%v: reaches the store: %v", permission, got)
		}
	}
}
