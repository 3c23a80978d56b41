package node_test

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/etcdstore"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/node/internal/users"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// asNode is how a client connects that may do what nodes may.
func asNode(a *testutil.Authority, protocol string) []kgo.Opt {
	if protocol == "SSL" {
		c := a.Client("")
		key, cert := a.Issue(pkix.Name{CommonName: "node"})
		pair, err := tls.X509KeyPair(cert, key)
		if err != nil {
			panic(err)
		}
		c.Certificates = []tls.Certificate{pair}
		return []kgo.Opt{kgo.DialTLSConfig(c)}
	}
	return []kgo.Opt{kgo.DialTLSConfig(a.Client("")), kgo.SASL(saslplain.Auth{User: "admin", Pass: "admin-secret"}.AsMechanism())}
}

// Three controllers and a broker of its own, everything between them secured, and no
// way into the metadata for others.
func TestSecuredCluster(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	for _, protocol := range []string{"SSL", "SASL_SSL"} {
		t.Run(protocol, func(t *testing.T) {
			a := testutil.NewAuthority(t)
			c := newEtcdCluster(t, 3, clustertest.SecureBetweenNodes(t, a, protocol)...)
			c.start(bothRoles, 1, 2, 3)
			c.start("broker", 4)
			c.AwaitBrokers(4)
			quorumTells(t, c.Node(1), asNode(a, protocol)...)
			topic := metadata.NewTopic{Name: strings.ToLower(strings.ReplaceAll(t.Name(), "/", ".")), Partitions: 1, ReplicationFactor: 4}
			if r := c.Node(4).Controller.CreateTopics(t.Context(), []metadata.NewTopic{topic}, false); r[0].Err != nil {
				t.Fatal(r)
			}
			// It takes longer than the proofs between brokers hold.
			for until := time.Now().Add(3 * time.Second); time.Now().Before(until); {
				if err := roundTrip(t, c.Node(4), "", append(asNode(a, protocol), kgo.RequiredAcks(kgo.AllISRAcks()))...); err != nil {
					t.Fatal(err)
				}
			}
			c.AwaitISR(topic.Name, 4)
			strangersStayOut(t, a, fmt.Sprintf("127.0.0.1:%d", c.ports[1]))
			c.Stop(1)
			c.Node(4).Await("three brokers", clustertest.Serving(3))
			c.start(bothRoles, 1)
			c.Node(4).Await("four brokers again", clustertest.Serving(4))
		})
	}
}

func TestStoppedClusterChangesItsProtocol(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 2)
	for _, c.Settings = range [][]string{nil, clustertest.SecureBetweenNodes(t, testutil.NewAuthority(t), "SASL_SSL"), nil} {
		c.start("controller", 1, 2)
		c.StopAll()
	}
}

// quorumTells asks how far each controller's metadata has come.
func quorumTells(t *testing.T, n *clustertest.Node, opts ...kgo.Opt) {
	t.Helper()
	cl := n.Client(opts...)
	defer cl.Close()
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic, topic.Partitions = "__cluster_metadata", []kmsg.DescribeQuorumRequestTopicPartition{{}}
	req.Topics = append(req.Topics, topic)
	// A controller that is slow to respond is listed without an offset.
	clustertest.Soon(t, "the offsets of three voters", func() bool {
		resp, err := req.RequestWith(t.Context(), cl)
		if err != nil {
			t.Fatal(err)
		}
		voters := resp.Topics[0].Partitions[0].CurrentVoters
		for _, v := range voters {
			if v.LogEndOffset <= 0 {
				return false
			}
		}
		return len(voters) == 3
	})
}

// strangersStayOut tries every protocol of a controllers' port without credentials and
// with those of a user.
func strangersStayOut(t *testing.T, a *testutil.Authority, address string) {
	t.Helper()
	// Alice runs another service on the controllers' host.
	alice := a.Client("")
	key, cert := a.Issue(pkix.Name{CommonName: "Alice"}, "127.0.0.1")
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	alice.Certificates = []tls.Certificate{pair}
	for name, dial := range map[string]func(context.Context, string, string) (net.Conn, error){
		"in clear":             (&net.Dialer{}).DialContext,
		"no certificate":       (&tls.Dialer{Config: a.Client("")}).DialContext,
		"certificate of Alice": (&tls.Dialer{Config: alice}).DialContext,
	} {
		client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: 10 * time.Second}
		for _, path := range []string{"/members", "/raft", "/version"} {
			if resp, err := client.Get("http://" + address + path); err == nil {
				_ = resp.Body.Close()
				t.Errorf("%s: %s was answered with %s", name, path, resp.Status)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		store, err := etcdstore.Dial(ctx, etcdstore.DialOptions{Endpoints: []string{address}, Dial: dial, DialTimeout: time.Second, Options: etcdstore.Options{Log: zerolog.Nop()}})
		cancel()
		if err == nil {
			_ = store.Close()
			t.Errorf("%s: the metadata store lets everybody in", name)
		}
		conn, err := dial(t.Context(), "tcp", address)
		if err != nil {
			continue
		}
		w := &wire{t, conn}
		if got := w.say("envelope"); got != "closed" && got != "denied" {
			t.Errorf("%s: an envelope is %s", name, got)
		}
		_ = conn.Close()
	}
}

// A cluster that runs in clear is secured node by node and never stops.
func TestClusterIsSecuredWhileItRuns(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	a := testutil.NewAuthority(t)
	c := newEtcdCluster(t, 3)
	c.start(bothRoles, 1, 2, 3)
	// The listener between brokers stays as it is here: it is changed by adding another.
	secured := []string{
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:CN=node;User:ANONYMOUS",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL", "listener.name.controller.ssl.client.auth=required",
	}
	for _, l := range clustertest.SecureBetweenNodes(t, a, "SSL") {
		if strings.HasPrefix(l, "ssl.keystore") || strings.HasPrefix(l, "ssl.truststore") {
			secured = append(secured, l)
		}
	}
	for _, lines := range [][]string{append(secured, node.AcceptPlaintext+"=true"), secured} {
		c.Settings = lines
		for id := int32(1); id <= 3; id++ {
			c.Stop(id)
			c.AwaitBrokers(2)
			name := fmt.Sprintf("t%d.%d", len(lines), id)
			for n := range c.Nodes() { // whoever is asked reaches whoever decides
				c.Node(n).CreateTopic(fmt.Sprint(name, ".", n), 1, 2)
			}
			c.start(bothRoles, id)
			c.AwaitBrokers(3)
		}
	}
	strangersStayOut(t, a, fmt.Sprintf("127.0.0.1:%d", c.ports[2]))
}

// Nodes that know each other by SCRAM alone, with users from the format.
func TestClusterBeginsWithUsers(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	a := testutil.NewAuthority(t)
	entry := `org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="admin-secret";`
	lines := []string{"sasl.enabled.mechanisms=SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512", "sasl.mechanism.controller.protocol=SCRAM-SHA-512"}
	for _, listener := range []string{"plaintext", "controller"} {
		lines = append(lines, "listener.name."+listener+".scram-sha-512.sasl.jaas.config="+entry)
	}
	for _, l := range clustertest.SecureBetweenNodes(t, a, "SASL_SSL") {
		if !strings.Contains(l, "sasl.") {
			lines = append(lines, l)
		}
	}
	c := newEtcdCluster(t, 3, lines...)
	var first []auth.ScramUser
	for _, text := range []string{"SCRAM-SHA-512=[name=admin,password=admin-secret]", "SCRAM-SHA-512=[name=guest,password=guest-secret]"} {
		user, err := auth.ParseScramUser(text, func() []byte { return []byte("salt") })
		if err != nil {
			t.Fatal(err)
		}
		first = append(first, user)
	}
	id := node.NewClusterID()
	for n := int32(1); n <= 3; n++ {
		v := clustertest.Values(t, c.config(n, bothRoles)...)
		if _, err := node.Format(vfs.OS{}, v, id, false); err != nil {
			t.Fatal(err)
		}
		if err := node.WriteFirstUsers(v, first); err != nil {
			t.Fatal(err)
		}
	}
	c.start(bothRoles, 1, 2, 3)
	c.start("broker", 4)
	c.Node(4).Await("four brokers", clustertest.Serving(4))
	login := scram.Auth{User: "admin", Pass: "admin-secret"}.AsSha512Mechanism()
	if err := roundTrip(t, c.Node(4), "", kgo.DialTLSConfig(a.Client("")), kgo.SASL(login)); err != nil {
		t.Error(err)
	}
	if left, _ := filepath.Glob(filepath.Join(c.dir, "*", users.FirstFile)); len(left) > 0 {
		t.Errorf("%v are still there", left)
	}

	// A user that was deleted does not come back with another format. The nodes still need admin, to authenticate to each other.
	gone, err := c.Node(1).Controller.AlterScram(t.Context(), []metadata.ScramID{{User: "guest", Mechanism: metadata.ScramSHA512}}, nil)
	if err != nil || gone[0].Err != nil {
		t.Fatal(gone, err)
	}
	v := clustertest.Values(t, c.config(2, bothRoles)...)
	if err := node.WriteFirstUsers(v, first); err != nil {
		t.Fatal(err)
	}
	if err := users.TakeFirst(t.Context(), vfs.OS{}, v.LogDirs()[0], c.Node(2).Store); err != nil {
		t.Fatal(err)
	}
	left, _, err := retry.List(t.Context(), c.Node(2).Store, "scram/")
	if err != nil {
		t.Fatal(err)
	}
	if len(left) != 1 {
		t.Errorf("%d users are stored, want only admin", len(left))
	}
}

// The rolling restarts are those of docs/secure-running-cluster.md. After each restart, every node must reach the active controller.
func TestControllerListenerChangesItsProtocol(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	for _, change := range [][2]string{{"SSL", "SASL_SSL"}, {"PLAINTEXT", "SASL_PLAINTEXT"}, {"SASL_PLAINTEXT", "SASL_SSL"}, {"SASL_SSL", "SSL"}} {
		t.Run(change[0]+" to "+change[1], func(t *testing.T) {
			t.Parallel()
			common := append(clustertest.SecureBetweenNodes(t, testutil.NewAuthority(t), "SASL_SSL"), "super.users=User:admin;User:ANONYMOUS")
			lines := func(protocol string, open bool) []string {
				return append(slices.Clone(common), "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:"+protocol, fmt.Sprint(node.AcceptPlaintext, "=", open))
			}
			c := newEtcdCluster(t, 3, lines(change[0], false)...)
			c.start(bothRoles, 1, 2, 3)
			for round, next := range [][]string{lines(change[0], true), lines(change[1], true), lines(change[1], false)} {
				c.Settings = next
				for id := int32(1); id <= 3; id++ {
					c.Stop(id)
					c.start(bothRoles, id)
					for asked, n := range c.Nodes() {
						c.Node(asked).Await("three brokers", clustertest.Serving(3))
						n.CreateTopicOn(fmt.Sprint("t", round, "-", id, "-", asked), [][]int32{{asked}})
					}
				}
			}
		})
	}
}
