package node

import (
	"bufio"
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/internal/testutil"
	"github.com/gregor-broker/gregor/metadata"
)

// openStoreConnection returns a function that reports whether the metadata store answers on one and the same connection.
func openStoreConnection(t *testing.T, a *testutil.Authority, n *Node, keyStore string) (answers func() bool) {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(keyStore, keyStore)
	if err != nil {
		t.Fatal(err)
	}
	shown := a.Client("")
	shown.Certificates = []tls.Certificate{pair}
	conn, err := tls.Dial("tcp", n.quorum.address, shown)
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
func setClusterAction(t *testing.T, n *Node, principal string, permission metadata.ACLPermission) {
	t.Helper()
	if _, err := n.controller.CreateACLs(t.Context(), []metadata.ACL{{
		ACLResource: metadata.ACLResource{Type: metadata.ACLCluster, Name: metadata.ACLClusterName, Pattern: metadata.ACLPatternLiteral},
		ACLEntry:    metadata.ACLEntry{Principal: principal, Host: "*", Operation: metadata.ACLClusterAction, Permission: permission},
	}}); err != nil {
		t.Fatal(err)
	}
}

// There are no lists of revoked certificates, so a lost right is all that stops the holder of a stolen one.
func TestConnectionToTheStoreEndsWithItsRight(t *testing.T) {
	t.Parallel()
	a, dir := testutil.NewAuthority(t), t.TempDir()
	c := newCluster(t, 1, withoutRights(t, a)...)
	c.start("broker,controller", 1)
	c.start("broker", 2)
	n := c.nodes[1]
	c.await(1, "the broker", serving(2))
	setClusterAction(t, n, "User:CN=ops", metadata.ACLAllow)
	byEntry := openStoreConnection(t, a, n, a.Store(dir, "ops.pem", pkix.Name{CommonName: "ops"}))
	byName := openStoreConnection(t, a, n, a.Store(dir, "same.pem", pkix.Name{CommonName: "node"}))
	byKey := openStoreConnection(t, a, n, values(t, c.lines...).String("ssl.keystore.location"))

	setClusterAction(t, n, "User:CN=ops", metadata.ACLDeny)
	if byEntry() {
		t.Error("the store answers after the right was denied")
	}
	c.stop(2)
	if !byName() || !byKey() {
		t.Error("a connection ended with the right of another")
	}
	if r, err := n.controller.UnregisterBroker(t.Context(), 2); err != nil || r.Err != nil {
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
	t.Parallel()
	a := testutil.NewAuthority(t)
	c := newCluster(t, 2, withoutRights(t, a)...)
	c.own = map[int32][]string{2: {"ssl.keystore.location=" + a.Store(t.TempDir(), "2.pem", pkix.Name{CommonName: "node"}, "127.0.0.1")}}
	c.start("controller", 1, 2)
	setClusterAction(t, c.nodes[1], "User:CN=node", metadata.ACLAllow)
	c.stop(2)
	c.start("controller", 2)
	setClusterAction(t, c.nodes[1], "User:CN=node", metadata.ACLDeny)
	for id, n := range c.nodes {
		setClusterAction(t, n, fmt.Sprint("User:", id), metadata.ACLAllow)
	}
}

// The broker has the controller's key and needs no name, but keeps the name open, also when it is gone.
func TestLogTellsWhileTheControllersNameAdmits(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, withoutRights(t, testutil.NewAuthority(t))...)
	told := make(chan string, 100)
	log := zerolog.New(lines(func(line string) {
		if strings.Contains(line, "distinguished name") && strings.Contains(line, `"principal":"User:CN=node"`) {
			told <- line
		}
	}))
	start := func() {
		n, err := tryStartNode(t, Options{Config: values(t, c.config(1, "broker,controller")...), Log: log})
		if err != nil {
			t.Fatal(err)
		}
		c.nodes[1] = n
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
	c.stop(2)
	c.stop(1)
	start()
	expect(`"brokers":[2]`)
	setClusterAction(t, c.nodes[1], "User:CN=node", metadata.ACLDeny)
	expect("no longer")
}

// Java's clients log in again on the same connection, and give up if that is refused.
func TestClientOfAControllerLogsInAgain(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, slices.Concat(between(t, testutil.NewAuthority(t), "SASL_PLAINTEXT"), []string{"connections.max.reauth.ms=60000"})...)
	c.start("controller", 1)
	for name, steps := range map[string][][2]string{
		"as before":    {{"sa ~alice~alice-secret", "0 for 60000"}, {"versions", "0"}, {"envelope", "denied"}},
		"as a node":    {{"sa ~admin~admin-secret", "58 Cannot change principals during re-authentication from User.alice: User.admin"}, {"versions", "closed"}},
		"not finished": {{"envelope", "closed"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := dialWire(t, c.nodes[1].quorum.address)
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
	t.Parallel()
	a := testutil.NewAuthority(t)
	c := newCluster(t, 1, withoutRights(t, a)...)
	c.own = map[int32][]string{2: {"ssl.keystore.location=" + a.Store(t.TempDir(), "2.pem", pkix.Name{CommonName: "two"})}}
	c.start(bothRoles, 1)
	setClusterAction(t, c.nodes[1], "User:CN=two", metadata.ACLAllow)
	c.start("broker", 2)
	createOn(t, c.nodes[1], "t", 2)
	v := values(t, c.config(1, bothRoles)...)
	file := backUp(t, v)
	appendTo(t, c.nodes[1], "t", "a")
	c.stop(2)
	c.stop(1)

	restoreFrom(t, v, file)
	c.startRestored(2)
	wantValues(t, c.nodes[1], "t", "a")
}
