package node

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/internal/certify"
	"github.com/gregor-broker/gregor/internal/testutil"
	"github.com/gregor-broker/gregor/storage/vfs"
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
			c := newCluster(t, 3, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:"+protocol,
				"sasl.enabled.mechanisms=SCRAM-SHA-256", "sasl.mechanism.controller.protocol=SCRAM-SHA-256",
				`listener.name.controller.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="node" password="secret";`,
				"ssl.keystore.type=PEM", "ssl.keystore.key="+string(key), "ssl.keystore.certificate.chain="+string(cert),
				"ssl.truststore.type=PEM", "ssl.truststore.certificates="+string(a.PEM), "ssl.endpoint.identification.algorithm=")
			id := NewClusterID()
			for n := range c.ports {
				v := values(t, c.config(n, "broker,controller")...)
				if _, err := Format(vfs.OS{}, v, id, false); err != nil {
					t.Fatal(err)
				}
				if err := WriteFirstUsers(v, []auth.ScramUser{user}); err != nil {
					t.Fatal(err)
				}
			}
			c.start("broker,controller", 1, 2)
			c.start("broker,controller", 3)
			for _, n := range []int32{1, 3} {
				c.stop(n)
				c.start("broker,controller", n)
				c.await(n, "three brokers", serving(3))
			}
			if resp, err := httpClient(t).Get(fmt.Sprintf("http://127.0.0.1:%d/members", c.ports[2])); err == nil {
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
	c := newCluster(t, 3, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL", "ssl.client.auth=required",
		"ssl.keystore.type=PEM", "ssl.keystore.location="+old.Store(dir, "node.pem", name, "127.0.0.1"),
		"ssl.truststore.type=PEM", "ssl.truststore.location="+old.File(dir, "ca.pem", old.PEM))
	c.start("broker,controller", 1, 2, 3)
	next.File(dir, "ca.pem", next.PEM)
	next.Store(dir, "node.pem", name, "127.0.0.1")
	for _, n := range c.nodes {
		n.security.watcher.Look()
	}
	c.stop(3)
	c.start("broker,controller", 3)
	c.stop(2) // node 1, which never restarted, now needs its new connections to node 3
	c.await(1, "two brokers", serving(2))
	c.await(3, "two brokers", serving(2))
}

func TestCertificateForExternalEtcdIsRenewed(t *testing.T) {
	t.Parallel()
	old, next, dir := testutil.NewAuthority(t), testutil.NewAuthority(t), t.TempDir()
	key, cert := next.Issue(pkix.Name{CommonName: "etcd"}, "127.0.0.1")
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	port, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: next.Client("").RootCAs})
	if err != nil {
		t.Fatal(err)
	}
	own := old.Store(dir, "own.pem", pkix.Name{CommonName: "broker"})
	v := values(t, "metadata.etcd.endpoints=https://"+port.Addr().String(), "metadata.etcd.dial.timeout.ms=60000",
		"metadata.etcd.tls.ca.file="+old.File(dir, "ca.pem", old.PEM), "metadata.etcd.tls.cert.file="+own, "metadata.etcd.tls.key.file="+own)
	ended := make(chan struct{})
	t.Cleanup(func() { <-ended })
	go func() {
		defer close(ended)
		defer port.Close()
		dialEtcd(t.Context(), v, zerolog.Nop()) // it tries until the test ends
	}()
	handshake := func() error {
		conn, err := port.Accept()
		if err != nil {
			t.Fatalf("no connection came with the new files: %v", err)
		}
		defer conn.Close()
		return conn.(*tls.Conn).Handshake()
	}
	if handshake() == nil {
		t.Fatal("the old files work")
	}
	next.File(dir, "ca.pem", next.PEM)
	next.Store(dir, "own.pem", pkix.Name{CommonName: "broker"})
	for err := handshake(); err != nil; err = handshake() {
		t.Log(err)
	}
}

func TestStoresAreLoadedBeforeTheAnswer(t *testing.T) {
	simulated(t, testStoresAreLoadedBeforeTheAnswer)
}

func testStoresAreLoadedBeforeTheAnswer(t *testing.T) {
	a, dir := testutil.NewAuthority(t), t.TempDir()
	c := admin(t, securedNode(t, a).Addr("INT"))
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
}

func TestWarnsThatNobodyCanLogIn(t *testing.T) { simulated(t, testWarnsThatNobodyCanLogIn) }

func testWarnsThatNobodyCanLogIn(t *testing.T) {
	var log safeBuffer
	securedLogged(t, t.TempDir(), &log, testutil.NewAuthority(t), "listener.name.both.sasl.enabled.mechanisms=SCRAM-SHA-512")
	log.mu.Lock()
	defer log.mu.Unlock()
	if strings.Count(log.b.String(), "--add-scram") != 1 {
		t.Error(log.b.String())
	}
}
