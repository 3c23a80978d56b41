package node_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/internal/certify"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// The third controller starts late, so it joins a cluster that is there.
func TestControllersLogInByPassword(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	a, err := certify.New()
	if err != nil {
		t.Fatal(err)
	}
	serversOnly := func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }
	key, cert, err := a.IssueChanged(serversOnly, pkix.Name{CommonName: "node"}, "not-the-address.invalid")
	if err != nil {
		t.Fatal(err)
	}
	user, err := auth.ParseScramUser("SCRAM-SHA-256=[name=node,password=secret]", func() []byte { return []byte("salt") })
	if err != nil {
		t.Fatal(err)
	}
	for _, protocol := range []string{"SASL_PLAINTEXT", "SASL_SSL"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			c := newEtcdCluster(t, 3, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:"+protocol,
				"sasl.enabled.mechanisms=SCRAM-SHA-256", "sasl.mechanism.controller.protocol=SCRAM-SHA-256",
				`listener.name.controller.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="secret";`,
				"ssl.keystore.type=PEM", "ssl.keystore.key="+string(key), "ssl.keystore.certificate.chain="+string(cert),
				"ssl.truststore.type=PEM", "ssl.truststore.certificates="+string(a.PEM), "ssl.endpoint.identification.algorithm=")
			id := node.NewClusterID()
			for n := range c.ports {
				v := clustertest.Values(t, c.config(n, bothRoles)...)
				if _, err := node.Format(vfs.OS{}, v, id, false); err != nil {
					t.Fatal(err)
				}
				if err := node.WriteFirstUsers(v, []auth.ScramUser{user}); err != nil {
					t.Fatal(err)
				}
			}
			c.start(bothRoles, 1, 2)
			c.start(bothRoles, 3)
			for _, n := range []int32{1, 3} {
				c.Stop(n)
				c.start(bothRoles, n)
				c.Node(n).Await("three brokers", clustertest.Serving(3))
			}
			if resp, err := c.HTTP().Get(fmt.Sprintf("http://127.0.0.1:%d/members", c.ports[2])); err == nil {
				resp.Body.Close()
				t.Errorf("without a login: %s", resp.Status)
			}
		})
	}
}

func TestControllersTakeUpANewAuthority(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	old, next, dir := testutil.NewAuthority(t), testutil.NewAuthority(t), t.TempDir()
	name := pkix.Name{CommonName: "node"}
	c := newEtcdCluster(t, 3, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL", "ssl.client.auth=required",
		"ssl.keystore.type=PEM", "ssl.keystore.location="+old.Store(dir, "node.pem", name, "127.0.0.1"),
		"ssl.truststore.type=PEM", "ssl.truststore.location="+old.File(dir, "ca.pem", old.PEM))
	c.start(bothRoles, 1, 2, 3)
	next.File(dir, "ca.pem", next.PEM)
	next.Store(dir, "node.pem", name, "127.0.0.1")
	for _, n := range c.Nodes() {
		n.ReloadCertificates()
	}
	c.Stop(3)
	c.start(bothRoles, 3)
	c.Stop(2) // node 1, which never restarted, now needs its new connections to node 3
	c.Node(1).Await("two brokers", clustertest.Serving(2))
	c.Node(3).Await("two brokers", clustertest.Serving(2))
}

func TestStoresAreLoadedBeforeTheAnswer(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		a, dir := testutil.NewAuthority(t), t.TempDir()
		c := clustertest.AdminOn(clustertest.StartSecured(t, cluster, a), "INT")
		for _, change := range []struct{ key, value, fault string }{
			{"keystore.location", filepath.Join(dir, "missing.pem"), "missing.pem"},
			{"keystore.location", a.Store(dir, "other.pem", pkix.Name{CommonName: "other"}), "ssl.allow.dn.changes"},
			{"truststore.location", "", "needs a trust store"},
			{"keystore.location", a.Store(dir, "new.pem", pkix.Name{CommonName: "broker"}, "127.0.0.1", "localhost"), ""},
		} {
			answers, err := c.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "listener.name.tls.ssl." + change.key, Value: &change.value}}, 1)
			if err != nil {
				t.Fatal(err)
			}
			if got := answers[0]; (got.Err == nil) != (change.fault == "") || !strings.Contains(got.ErrMessage, change.fault) {
				t.Errorf("%+v: %+v", change, got)
			}
		}
	})
}

func TestWarnsThatNobodyCanLogIn(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		clustertest.StartSecured(t, c, testutil.NewAuthority(t), "listener.name.both.sasl.enabled.mechanisms=SCRAM-SHA-512")
		if strings.Count(strings.Join(c.Logged(""), ""), "--add-scram") != 1 {
			t.Error(strings.Join(c.Logged(""), ""))
		}
	})
}
