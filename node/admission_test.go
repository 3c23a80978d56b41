package node

import (
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/internal/testutil"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/controllerport"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// reachesStore reports whether a controller's metadata store answers to a certificate alone.
func reachesStore(t *testing.T, a *testutil.Authority, n *Node, keyStore string) bool {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(keyStore, keyStore)
	if err != nil {
		t.Fatal(err)
	}
	shown := a.Client("")
	shown.Certificates = []tls.Certificate{pair}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: shown, DisableKeepAlives: true}}
	resp, err := client.Get("https://" + n.quorum.address + "/members")
	if err == nil {
		resp.Body.Close()
	}
	return err == nil
}

// Clients often get the nodes' key together with the CA certificate, as in a Kubernetes Secret.
// Services of one machine share the name CN=host, and some CAs give all certificates one name.
func TestCertificateReplacesNoPassword(t *testing.T) {
	t.Parallel()
	a, dir, name := testutil.NewAuthority(t), t.TempDir(), pkix.Name{CommonName: "node"}
	own, joined := a.Store(dir, "own.pem", name, "127.0.0.1"), a.Store(dir, "joined.pem", name, "127.0.0.1")
	c := newCluster(t, 2, between(t, a, "SASL_SSL")...)
	c.lines = append(c.lines, "controller.quorum.voters=", fmt.Sprintf("controller.quorum.bootstrap.servers=127.0.0.1:%d", c.ports[1]), "ssl.keystore.location="+own)
	c.start("broker,controller", 1)
	c.lines = append(c.lines, "ssl.keystore.location="+joined)
	c.start("broker,controller", 2)
	c.await(1, "the second controller", func(img *metadata.Image) bool { return img.Controller(2) != nil })
	for whose, keyStore := range map[string]string{"the controller": own, "another controller": joined, "another service": a.Store(dir, "shop.pem", name, "127.0.0.1")} {
		if reachesStore(t, a, c.nodes[1], keyStore) {
			t.Errorf("the key of %s opens the store without a password", whose)
		}
		for user, want := range map[string]bool{"alice": false, "admin": true} {
			entry := fmt.Sprintf(`listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="%s" password="%[1]s-secret";`, user)
			v := values(t, append(c.config(3, "broker"), "ssl.keystore.location="+keyStore, entry)...)
			d, err := secure.NewDialer(v, "CONTROLLER", "SASL_SSL", "sasl.mechanism.controller.protocol", nil)
			if err != nil {
				t.Fatal(err)
			}
			client := http.Client{Transport: &http.Transport{DialContext: d.DialContext, DisableKeepAlives: true}}
			resp, err := client.Get("http://" + c.nodes[1].quorum.address + "/members")
			if err == nil {
				resp.Body.Close()
			}
			if (err == nil) != want {
				t.Errorf("%s with the key of %s: %v", user, whose, err)
			}
		}
	}
	c.stop(2) // while it still reaches the voter
}

// Before they have a quorum, controllers know each other's users from the format, and later from their own databases.
func TestControllersWithOwnSCRAMUsersMeet(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newCluster(t, 2, append(between(t, testutil.NewAuthority(t), "SASL_SSL"), "super.users=User:node1;User:node2",
		"listener.name.controller.sasl.enabled.mechanisms=SCRAM-SHA-256", "sasl.mechanism.controller.protocol=SCRAM-SHA-256")...)
	var first []auth.ScramUser
	for id := range c.ports {
		c.own[id] = []string{fmt.Sprintf(`listener.name.controller.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="node%d" password="pw%[1]d";`, id)}
		user, err := auth.ParseScramUser(fmt.Sprintf("SCRAM-SHA-256=[name=node%d,password=pw%[1]d]", id), func() []byte { return []byte("salt") })
		if err != nil {
			t.Fatal(err)
		}
		first = append(first, user)
	}
	cluster := NewClusterID()
	for id := range c.ports {
		v := values(t, c.config(id, "controller")...)
		if _, err := Format(vfs.OS{}, v, cluster, false); err != nil {
			t.Fatal(err)
		}
		if err := WriteFirstUsers(v, first); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		c.start("controller", 1, 2)
		c.stopAll()
	}
}

// A controller whose machine is gone would hold up each connection for seconds.
func TestWhoHasTheRightWaitsForNoOtherController(t *testing.T) {
	t.Parallel()
	a := testutil.NewAuthority(t)
	c := newCluster(t, 1, append(between(t, a, "SSL"), "super.users=User:CN=node;User:CN=broker")...)
	c.start("broker,controller", 1)
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	asked := make(chan bool, 1)
	go func() {
		conn, err := other.Accept()
		if asked <- err == nil; err == nil {
			conn.Close()
		}
	}()
	// A second port admits as the node does, and knows the other controller.
	root, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	running := c.nodes[1]
	n := &Node{ctx: t.Context(), access: running.access, quorum: &quorum{listener: running.quorum.listener, address: root.Addr().String()}}
	n.security = &security{listeners: running.security.listeners}
	n.security.know(running.controller.Image)
	n.security.nodes = n.security.listeners["CONTROLLER"].NodeCertificates([]string{other.Addr().String()})
	port := controllerport.Split(root, n.admit)
	defer port.Close()
	go http.Serve(port.Members(), http.NotFoundHandler())
	if !reachesStore(t, a, n, a.Store(t.TempDir(), "broker.pem", pkix.Name{CommonName: "broker"}, "127.0.0.1")) {
		t.Error("a super user is refused")
	}
	setClusterAction(t, running, "User:CN=other", metadata.ACLAllow)
	if !reachesStore(t, a, n, a.Store(t.TempDir(), "other.pem", pkix.Name{CommonName: "other"}, "127.0.0.1")) {
		t.Error("a broker with an entry is refused")
	}
	other.Close()
	if <-asked {
		t.Error("the other controller was asked for its key")
	}
}

func TestDynamicTLSSettingsHoldFromTheStart(t *testing.T) {
	t.Parallel()
	a := testutil.NewAuthority(t)
	c := newCluster(t, 1, append(between(t, a, "SSL"), "ssl.client.auth=requested")...)
	c.start("broker,controller", 1)
	if r := c.nodes[1].controller.AlterConfigs(t.Context(), []metadata.ConfigAlteration{{
		Resource: metadata.ConfigResource{Type: metadata.ConfigBroker, Name: "1"},
		Ops:      []metadata.ConfigOp{{Key: "listener.name.plaintext.ssl.client.auth", Value: new("required")}},
	}}, false); r[0].Err != nil {
		t.Fatal(r)
	}
	c.stop(1)
	c.start("broker,controller", 1)
	client := newClient(t, kgo.SeedBrokers(c.nodes[1].Addr("")), kgo.DialTLSConfig(a.Client("")))
	defer client.Close()
	if client.Ping(t.Context()) == nil {
		t.Error("a client without a certificate gets in after the restart")
	}
}

// The store that a request named a year ago is gone, and the node's configuration has a new one.
func TestUnusableDynamicKeyStoreOpensNoListener(t *testing.T) {
	t.Parallel()
	a := testutil.NewAuthority(t)
	c := newCluster(t, 1, append(between(t, a, "SSL"), "ssl.client.auth=requested")...)
	c.start("broker,controller", 1)
	store := a.Store(t.TempDir(), "last-year.pem", pkix.Name{CommonName: "node"}, "127.0.0.1")
	answers, err := admin(t, c.nodes[1].Addr(""), asNode(a, "SSL")...).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{
		{Name: "listener.name.plaintext.ssl.client.auth", Value: new("required")}, {Name: "listener.name.plaintext.ssl.keystore.location", Value: &store},
	}, 1)
	if err != nil || answers[0].Err != nil {
		t.Fatal(answers, err)
	}
	c.stop(1)
	if err := os.Remove(store); err != nil {
		t.Fatal(err)
	}
	c.start("broker,controller", 1)
	if _, err := admin(t, c.nodes[1].Addr(""), asNode(a, "SSL")...).BrokerMetadata(t.Context()); err != nil {
		t.Error(err)
	}
	client := newClient(t, kgo.SeedBrokers(c.nodes[1].Addr("")), kgo.DialTLSConfig(a.Client("")))
	defer client.Close()
	if client.Ping(t.Context()) == nil {
		t.Error("a client without a certificate gets in after the restart")
	}
}

// An operator who removes a user must not be told that it is done while the password still works.
func TestChangeOfSASLSettingsIsRefused(t *testing.T) { simulated(t, testChangeOfSASLSettingsIsRefused) }

func testChangeOfSASLSettingsIsRefused(t *testing.T) {
	c := admin(t, securedNode(t, testutil.NewAuthority(t)).Addr("INT"))
	const users = "listener.name.sasl.plain.sasl.jaas.config"
	for _, change := range []struct {
		key, value string
		taken      bool
	}{
		{users, strings.ReplaceAll(plainEntry, "admin-secret", "renewed"), false},
		{"listener.name.both.sasl.enabled.mechanisms", "SCRAM-SHA-512", false},
		{"sasl.enabled.mechanisms", "SCRAM-SHA-512", false},
		{users, plainEntry, true},
	} {
		answers, err := c.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: change.key, Value: &change.value}}, 1)
		if err != nil {
			t.Fatal(err)
		}
		if got := answers[0]; (got.Err == nil) != change.taken || strings.Contains(got.ErrMessage, "renewed") {
			t.Errorf("%s: %+v", change.key, got)
		}
	}
}
