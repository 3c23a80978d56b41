package node_test

import (
	"bufio"
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/broker/secure"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/node/internal/controllerport"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// reachesStore reports whether a controller's metadata store answers to a certificate alone.
func reachesStore(t *testing.T, a *testutil.Authority, n *clustertest.Node, keyStore string) bool {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(keyStore, keyStore)
	if err != nil {
		t.Fatal(err)
	}
	shown := a.Client("")
	shown.Certificates = []tls.Certificate{pair}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: shown, DisableKeepAlives: true}}
	resp, err := client.Get("https://" + n.QuorumAddress() + "/members")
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
	c := newEtcdCluster(t, 2, clustertest.SecureBetweenNodes(t, a, "SASL_SSL")...)
	c.Settings = append(c.Settings, "controller.quorum.voters=", fmt.Sprintf("controller.quorum.bootstrap.servers=127.0.0.1:%d", c.ports[1]), "ssl.keystore.location="+own)
	c.start(bothRoles, 1)
	c.Settings = append(c.Settings, "ssl.keystore.location="+joined)
	c.start(bothRoles, 2)
	c.Node(1).Await("the second controller", func(img *metadata.Image) bool { return img.Controller(2) != nil })
	for whose, keyStore := range map[string]string{"the controller": own, "another controller": joined, "another service": a.Store(dir, "shop.pem", name, "127.0.0.1")} {
		if reachesStore(t, a, c.Node(1), keyStore) {
			t.Errorf("the key of %s opens the store without a password", whose)
		}
		for user, want := range map[string]bool{"alice": false, "admin": true} {
			entry := fmt.Sprintf(`listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="%s" password="%[1]s-secret";`, user)
			v := clustertest.Values(t, append(c.config(3, "broker"), "ssl.keystore.location="+keyStore, entry)...)
			d, err := secure.NewDialer(v, "CONTROLLER", "SASL_SSL", "sasl.mechanism.controller.protocol", nil)
			if err != nil {
				t.Fatal(err)
			}
			client := http.Client{Transport: &http.Transport{DialContext: d.DialContext, DisableKeepAlives: true}}
			resp, err := client.Get("http://" + c.Node(1).QuorumAddress() + "/members")
			if err == nil {
				resp.Body.Close()
			}
			if (err == nil) != want {
				t.Errorf("%s with the key of %s: %v", user, whose, err)
			}
		}
	}
	c.Stop(2) // while it still reaches the voter
}

// Before they have a quorum, controllers know each other's users from the format, and later from their own databases.
func TestControllersWithOwnSCRAMUsersMeet(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 2, append(clustertest.SecureBetweenNodes(t, testutil.NewAuthority(t), "SASL_SSL"), "super.users=User:node1;User:node2",
		"listener.name.controller.sasl.enabled.mechanisms=SCRAM-SHA-256", "sasl.mechanism.controller.protocol=SCRAM-SHA-256")...)
	var first []auth.ScramUser
	for id := range c.ports {
		c.NodeSettings[id] = []string{fmt.Sprintf(`listener.name.controller.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="node%d" password="pw%[1]d";`, id)}
		user, err := auth.ParseScramUser(fmt.Sprintf("SCRAM-SHA-256=[name=node%d,password=pw%[1]d]", id), func() []byte { return []byte("salt") })
		if err != nil {
			t.Fatal(err)
		}
		first = append(first, user)
	}
	cluster := node.NewClusterID()
	for id := range c.ports {
		v := clustertest.Values(t, c.config(id, "controller")...)
		if _, err := node.Format(vfs.OS{}, v, cluster, false); err != nil {
			t.Fatal(err)
		}
		if err := node.WriteFirstUsers(v, first); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		c.start("controller", 1, 2)
		c.StopAll()
	}
}

// A controller whose machine is gone would hold up each connection for seconds.
func TestWhoHasTheRightWaitsForNoOtherController(t *testing.T) {
	t.Parallel()
	a := testutil.NewAuthority(t)
	c := newEtcdCluster(t, 1, append(clustertest.SecureBetweenNodes(t, a, "SSL"), "super.users=User:CN=node;User:CN=broker")...)
	c.start(bothRoles, 1)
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
	running := c.Node(1)
	n := &clustertest.Node{Node: running.SecondPort(root.Addr().String(), other.Addr().String())}
	port := n.SplitPort(root)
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
	c := newEtcdCluster(t, 1, append(clustertest.SecureBetweenNodes(t, a, "SSL"), "ssl.client.auth=requested")...)
	c.start(bothRoles, 1)
	if r := c.Node(1).Controller.AlterConfigs(t.Context(), []metadata.ConfigAlteration{{
		Resource: metadata.ConfigResource{Type: metadata.ConfigBroker, Name: "1"},
		Ops:      []metadata.ConfigOp{{Key: "listener.name.plaintext.ssl.client.auth", Value: new("required")}},
	}}, false); r[0].Err != nil {
		t.Fatal(r)
	}
	c.Stop(1)
	c.start(bothRoles, 1)
	client := c.Node(1).Client(kgo.DialTLSConfig(a.Client("")))
	defer client.Close()
	if client.Ping(t.Context()) == nil {
		t.Error("a client without a certificate gets in after the restart")
	}
}

// The store that a request named a year ago is gone, and the node's configuration has a new one.
func TestUnusableDynamicKeyStoreOpensNoListener(t *testing.T) {
	t.Parallel()
	a := testutil.NewAuthority(t)
	c := newEtcdCluster(t, 1, append(clustertest.SecureBetweenNodes(t, a, "SSL"), "ssl.client.auth=requested")...)
	c.start(bothRoles, 1)
	store := a.Store(t.TempDir(), "last-year.pem", pkix.Name{CommonName: "node"}, "127.0.0.1")
	answers, err := clustertest.AdminOn(c.Node(1), "", asNode(a, "SSL")...).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{
		{Name: "listener.name.plaintext.ssl.client.auth", Value: new("required")}, {Name: "listener.name.plaintext.ssl.keystore.location", Value: &store},
	}, 1)
	if err != nil || answers[0].Err != nil {
		t.Fatal(answers, err)
	}
	c.Stop(1)
	if err := os.Remove(store); err != nil {
		t.Fatal(err)
	}
	c.start(bothRoles, 1)
	if _, err := clustertest.AdminOn(c.Node(1), "", asNode(a, "SSL")...).BrokerMetadata(t.Context()); err != nil {
		t.Error(err)
	}
	client := c.Node(1).Client(kgo.DialTLSConfig(a.Client("")))
	defer client.Close()
	if client.Ping(t.Context()) == nil {
		t.Error("a client without a certificate gets in after the restart")
	}
}

// An operator who removes a user must not be told that it is done while the password still works.
func TestChangeOfSASLSettingsIsRefused(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := clustertest.AdminOn(clustertest.StartSecured(t, cluster, testutil.NewAuthority(t)), "INT")
		const users = "listener.name.sasl.plain.sasl.jaas.config"
		for _, change := range []struct {
			key, value string
			taken      bool
		}{
			{users, strings.ReplaceAll(clustertest.PlainEntry, "admin-secret", "renewed"), false},
			{"listener.name.both.sasl.enabled.mechanisms", "SCRAM-SHA-512", false},
			{"sasl.enabled.mechanisms", "SCRAM-SHA-512", false},
			{users, clustertest.PlainEntry, true},
		} {
			answers, err := c.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: change.key, Value: &change.value}}, 1)
			if err != nil {
				t.Fatal(err)
			}
			if got := answers[0]; (got.Err == nil) != change.taken || strings.Contains(got.ErrMessage, "renewed") {
				t.Errorf("%s: %+v", change.key, got)
			}
		}
	})
}

// openStoreConnection returns a function that reports whether the metadata store answers on one and the same connection.
func openStoreConnection(t *testing.T, a *testutil.Authority, n *clustertest.Node, keyStore string) (answers func() bool) {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(keyStore, keyStore)
	if err != nil {
		t.Fatal(err)
	}
	shown := a.Client("")
	shown.Certificates = []tls.Certificate{pair}
	conn, err := tls.Dial("tcp", n.QuorumAddress(), shown)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	r := bufio.NewReader(conn)
	answers = func() bool {
		fmt.Fprint(conn, "GET /members HTTP/1.1\r\nHost: store\r\n\r\n")
		resp, err := http.ReadResponse(r, nil)
		return err == nil && resp.Body.Close() == nil
	}
	if !answers() {
		t.Fatal("the store refuses", keyStore)
	}
	return answers
}

// setClusterAction makes an entry about CLUSTER_ACTION.
func setClusterAction(t *testing.T, n *clustertest.Node, principal string, permission metadata.ACLPermission) {
	t.Helper()
	if _, err := n.Controller.CreateACLs(t.Context(), []metadata.ACL{{
		ACLResource: metadata.ACLResource{Type: metadata.ACLCluster, Name: metadata.ACLClusterName, Pattern: metadata.ACLPatternLiteral},
		ACLEntry:    metadata.ACLEntry{Principal: principal, Host: "*", Operation: metadata.ACLClusterAction, Permission: permission},
	}}); err != nil {
		t.Fatal(err)
	}
}

// There are no lists of revoked certificates, so a lost right is all that stops the holder of a stolen one.
func TestConnectionToTheStoreEndsWithItsRight(t *testing.T) {
	testutil.OnlyInFull(t, "starts etcd several times")
	t.Parallel()
	a, dir := testutil.NewAuthority(t), t.TempDir()
	c := newEtcdCluster(t, 1, withoutRights(t, a)...)
	c.start(bothRoles, 1)
	c.start("broker", 2)
	n := c.Node(1)
	c.Node(1).Await("the broker", clustertest.Serving(2))
	setClusterAction(t, n, "User:CN=ops", metadata.ACLAllow)
	byEntry := openStoreConnection(t, a, n, a.Store(dir, "ops.pem", pkix.Name{CommonName: "ops"}))
	byName := openStoreConnection(t, a, n, a.Store(dir, "same.pem", pkix.Name{CommonName: "node"}))
	byKey := openStoreConnection(t, a, n, clustertest.Values(t, c.Settings...).String("ssl.keystore.location"))

	setClusterAction(t, n, "User:CN=ops", metadata.ACLDeny)
	if byEntry() {
		t.Error("the store answers after the right was denied")
	}
	c.Stop(2)
	if !byName() || !byKey() {
		t.Error("a connection ended with the right of another")
	}
	if r, err := n.Controller.UnregisterBroker(t.Context(), 2); err != nil || r.Err != nil {
		t.Fatal(r, err)
	}
	if byName() {
		t.Error("the store answers to the controller's name after the last broker with it was unregistered")
	}
	if !byKey() {
		t.Error("the holder of the controller's key lost its connection")
	}
}

// The controllers' name has the right at first. When it loses that, they go on by their keys.
func TestControllersOutliveTheirEntry(t *testing.T) {
	testutil.OnlyInFull(t, "starts etcd several times")
	t.Parallel()
	a := testutil.NewAuthority(t)
	c := newEtcdCluster(t, 2, withoutRights(t, a)...)
	c.NodeSettings = map[int32][]string{2: {"ssl.keystore.location=" + a.Store(t.TempDir(), "2.pem", pkix.Name{CommonName: "node"}, "127.0.0.1")}}
	c.start("controller", 1, 2)
	setClusterAction(t, c.Node(1), "User:CN=node", metadata.ACLAllow)
	c.Stop(2)
	c.start("controller", 2)
	setClusterAction(t, c.Node(1), "User:CN=node", metadata.ACLDeny)
	for id, n := range c.Nodes() {
		setClusterAction(t, n, fmt.Sprint("User:", id), metadata.ACLAllow)
	}
}

// The broker has the controller's key and needs no name, but keeps the name open, also when it is gone.
func TestLogTellsWhileTheControllersNameAdmits(t *testing.T) {
	testutil.OnlyInFull(t, "starts etcd several times")
	t.Parallel()
	c := newEtcdCluster(t, 1, withoutRights(t, testutil.NewAuthority(t))...)
	told := make(chan string, 100)
	log := zerolog.New(testutil.LogLines(func(line string) {
		if strings.Contains(line, "distinguished name") && strings.Contains(line, `"principal":"User:CN=node"`) {
			told <- line
		}
	}))
	start := func() {
		if err := c.Launch(node.Options{Config: c.options(1, bothRoles).Config, Log: log}); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(text string) {
		t.Helper()
		select {
		case line := <-told:
			if !strings.Contains(line, text) {
				t.Fatalf("%s, want %s", line, text)
			}
		case <-time.After(time.Minute):
			t.Fatal("no line with", text)
		}
	}
	start()
	c.start("broker", 2)
	expect(`"level":"warn","principal":"User:CN=node","brokers":[2]`)
	c.Stop(2)
	c.Stop(1)
	start()
	expect(`"brokers":[2]`)
	setClusterAction(t, c.Node(1), "User:CN=node", metadata.ACLDeny)
	expect("no longer")
}

// Java's clients log in again on the same connection, and give up if that is refused.
func TestClientOfAControllerLogsInAgain(t *testing.T) {
	testutil.OnlyInFull(t, "waits for seconds on the real clock")
	t.Parallel()
	c := newEtcdCluster(t, 1, slices.Concat(clustertest.SecureBetweenNodes(t, testutil.NewAuthority(t), "SASL_PLAINTEXT"), []string{"connections.max.reauth.ms=60000"})...)
	c.start("controller", 1)
	for name, steps := range map[string][][2]string{
		"as before":    {{"sa ~alice~alice-secret", "0 for 60000"}, {"versions", "0"}, {"envelope", "denied"}},
		"as a node":    {{"sa ~admin~admin-secret", "58 Cannot change principals during re-authentication from User.alice: User.admin"}, {"versions", "closed"}},
		"not finished": {{"envelope", "closed"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := &wire{t, c.Node(1).Dial(c.Node(1).QuorumAddress())}
			// A session refuses a new login within a second of the last, as in Kafka.
			first := [][2]string{{"hs PLAIN", "0"}, {"sa ~alice~alice-secret", "0 for 60000"}, {"sleep 1s", ""}, {"hs PLAIN", "0"}}
			for _, step := range append(first, steps...) {
				if got := w.say(step[0]); got != step[1] {
					t.Fatalf("%s: %q, want %q", step[0], got, step[1])
				}
			}
		})
	}
}

// The controller goes by the backup's entries during a restore, and by none while it loads the result.
func TestBrokerWithAnEntryComesThroughARestore(t *testing.T) {
	testutil.OnlyInFull(t, "starts etcd several times")
	t.Parallel()
	a := testutil.NewAuthority(t)
	c := newEtcdCluster(t, 1, withoutRights(t, a)...)
	c.NodeSettings = map[int32][]string{2: {"ssl.keystore.location=" + a.Store(t.TempDir(), "2.pem", pkix.Name{CommonName: "two"})}}
	c.start(bothRoles, 1)
	setClusterAction(t, c.Node(1), "User:CN=two", metadata.ACLAllow)
	c.start("broker", 2)
	c.CreateTopicOn("t", [][]int32{{2}})
	v := clustertest.Values(t, c.config(1, bothRoles)...)
	file := clustertest.BackUpMetadata(t, v)
	c.Produce("t", "a")
	c.Stop(2)
	c.Stop(1)

	clustertest.RestoreMetadata(t, v, file)
	c.startRestored(2)
	c.Node(1).WantValues("t", "a")
}

// passesAsNode reports whether a listener takes an Envelope from an anonymous client.
func passesAsNode(t *testing.T, n *clustertest.Node, listener, clientID string) bool {
	t.Helper()
	conn := n.Dial(n.Addr(listener))
	defer conn.Close()
	req, resp := kmsg.NewPtrEnvelopeRequest(), kmsg.NewPtrEnvelopeResponse()
	if _, err := conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, req, 1)); err != nil {
		t.Fatal(err)
	}
	frame, err := controllerport.ReadRequest(conn)
	if err == nil {
		_, err = protocol.ReadResponse(frame, resp)
	}
	if err != nil {
		t.Fatal(err)
	}
	return resp.ErrorCode != kerr.ClusterAuthorizationFailed.Code
}

// Brokers change their listener one by one. A listener is the nodes' while a node uses it, whatever a
// client calls itself.
func TestClientIDMakesNoNode(t *testing.T) {
	t.Parallel()
	for name, guard := range map[string][]string{
		"no authorizer":  nil,
		"allow everyone": {"authorizer.class.name=" + access.StandardAuthorizer, "allow.everyone.if.no.acl.found=true"},
	} {
		clustertest.RunCase(t, name, clustertest.Options{Voters: 1, SeparateRoles: true}, func(t *testing.T, c *clustertest.Cluster) {
			start := func(roles string, id int32, listener string) {
				c.Settings = append(slices.Clone(guard), "inter.broker.listener.name="+listener,
					"listener.security.protocol.map=OLD:PLAINTEXT,NEW:PLAINTEXT,APPS:PLAINTEXT,CONTROLLER:PLAINTEXT")
				if roles == "broker" {
					c.Settings = append(c.Settings, fmt.Sprintf("listeners=OLD://%s:0,NEW://%[1]s:0,APPS://%[1]s:0", clustertest.IP(id)))
				}
				c.Start(id)
			}
			expect := func(when, listener string, want bool) {
				t.Helper()
				for _, clientID := range []string{"broker-3", "shop"} {
					if got := passesAsNode(t, c.Node(2), listener, clientID); got != want {
						t.Errorf("%s: %s passes on %s: %v", when, clientID, listener, got)
					}
				}
			}
			start("controller", 1, "NEW")
			start("broker", 2, "NEW")
			start("broker", 3, "OLD")
			c.Node(2).Await("two brokers", clustertest.Serving(2))
			expect("during the change", "APPS", false)
			expect("during the change", "OLD", true)
			c.Stop(3)
			start("broker", 3, "NEW")
			c.Node(2).Await("the restart", func(img *metadata.Image) bool { return img.Broker(3).Incarnation == c.Node(3).Incarnation })
			expect("after the change", "OLD", false)

			c.Stop(2)
			c.Stop(3)
			c.Stop(1)
			start("controller", 1, "OLD")
			start("broker", 2, "NEW")
			expect("while the controller has the old one", "OLD", false)
			expect("while the controller has the old one", "APPS", false)
			c.Stop(2)
		})
	}
}

// A cluster is secured with passwords before it gets an authorizer. Each node has a user of its own.
func TestBrokersWithOwnUsersChangeTheirListener(t *testing.T) {
	testutil.OnlyInFull(t, "starts etcd several times")
	t.Parallel()
	c := newEtcdCluster(t, 1)
	start := func(roles string, id int32, user, listener string) {
		c.Settings = []string{
			"inter.broker.listener.name=" + listener, "listener.security.protocol.map=OLD:PLAINTEXT,NEW:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
			"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN",
			"listener.name.new.plain.sasl.jaas.config=" + strings.Replace(clustertest.PlainEntry, `"admin" password="admin-`, `"`+user+`" password="`+user+"-", 1),
		}
		if roles == "broker" {
			c.Settings = append(c.Settings, "listeners=OLD://127.0.0.1:0,NEW://127.0.0.1:0")
		}
		c.start(roles, id)
	}
	start("controller", 1, "admin", "OLD")
	start("broker", 2, "alice", "OLD")
	start("broker", 3, "bob", "NEW")
	c.Node(2).Await("two brokers", clustertest.Serving(2))
	c.Node(3).Await("two brokers", clustertest.Serving(2))
	if _, err := c.Node(3).Call(t.Context(), 2, []byte("{}")); err != nil {
		t.Error("the broker that was restarted first:", err)
	}
	c.Stop(3)
	c.Stop(2)
}

// withoutRights is a cluster whose controllers' listener is SSL, and whose certificates have no rights.
func withoutRights(t *testing.T, a *testutil.Authority) []string {
	return append(clustertest.SecureBetweenNodes(t, a, "SSL"), "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SSL", "super.users=User:ANONYMOUS;User:CN=broker")
}

func TestOwnNameCountsOnlyWhereBrokersGoByIt(t *testing.T) {
	testutil.OnlyInFull(t, "starts etcd several times")
	t.Parallel()
	a, dir := testutil.NewAuthority(t), t.TempDir()
	lines, sameName := withoutRights(t, a), a.Store(dir, "same.pem", pkix.Name{CommonName: "node"}, "127.0.0.1")
	c := newEtcdCluster(t, 1, lines...)
	startBroker := func(id int32, more ...string) {
		c.Settings = slices.Concat(lines, more)
		c.start("broker", id)
		c.Node(1).Await("the broker", func(img *metadata.Image) bool { return img.Broker(id) != nil })
	}
	c.start(bothRoles, 1)
	if reachesStore(t, a, c.Node(1), sameName) {
		t.Error("the controller's name is enough, though no other node has it")
	}
	startBroker(2, "ssl.keystore.location="+a.Store(dir, "broker.pem", pkix.Name{CommonName: "broker"}, "127.0.0.1"))
	if reachesStore(t, a, c.Node(1), sameName) {
		t.Error("the controller's name is enough, though the broker has a name and a right of its own")
	}
	c.Stop(2)

	// A broker that shares the controller's key comes back with a renewed one.
	startBroker(3)
	c.Stop(3)
	startBroker(3, "ssl.keystore.location="+sameName)
	c.Stop(3)
	setClusterAction(t, c.Node(1), "User:*", metadata.ACLDeny)
	if !reachesStore(t, a, c.Node(1), sameName) {
		t.Error("an entry for everybody locks the broker out")
	}
	setClusterAction(t, c.Node(1), "User:CN=node", metadata.ACLDeny)
	if reachesStore(t, a, c.Node(1), sameName) {
		t.Error("the name counts against an entry that denies it the right")
	}
}

// No configuration lists the controllers that joined later. After a stop of all, with the first one lost,
// there is no metadata before they accept each other.
func TestJoinedControllerIsKnownByItsKeyAfterAStop(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	a := testutil.NewAuthority(t)
	c := newEtcdCluster(t, 3)
	lines := append(withoutRights(t, a), "controller.quorum.voters=", "controller.quorum.auto.join.enable=true",
		fmt.Sprintf("controller.quorum.bootstrap.servers=127.0.0.1:%d", c.ports[1]))
	c.Settings = append(slices.Clone(lines), "super.users=User:CN=node")
	c.start("controller", 1)
	c.start("controller", 2)
	c.start("controller", 3)
	clustertest.Soon(t, "three voters", func() bool { // nothing announces that a learner has got its vote
		members, err := c.Node(1).QuorumServers(clustertest.Values(t, c.config(1, "controller")...)).Members(t.Context())
		if err != nil { // an election may take longer than Members waits
			t.Log(err)
		}
		return len(slices.DeleteFunc(members, func(m handler.QuorumMember) bool { return !m.Voter })) == 3
	})
	c.StopAll()

	c.Settings, c.NodeSettings = lines, map[int32][]string{}
	for _, id := range []int32{2, 3} {
		c.NodeSettings[id] = []string{"ssl.keystore.location=" + a.Store(t.TempDir(), "renewed.pem", pkix.Name{CommonName: "node"}, "127.0.0.1")}
	}
	c.start("controller", 2, 3)
	if r := c.Node(2).Controller.AlterConfigs(t.Context(), []metadata.ConfigAlteration{{
		Resource: metadata.ConfigResource{Type: metadata.ConfigBroker}, Ops: []metadata.ConfigOp{{Key: "log.retention.ms", Value: new("1000000")}},
	}}, false); r[0].Err != nil {
		t.Error(r[0].Err)
	}
}
