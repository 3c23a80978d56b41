package node_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

var trustsAnonymous = []string{withAuthorizer, "super.users=User:ANONYMOUS"}

// tryStart is Cluster.Start for a node that may fail to start.
func tryStart(c *clustertest.Cluster, id int32) error {
	host := c.Network.Host(clustertest.IP(id))
	return c.Launch(node.Options{Config: c.Config(id), Store: c.Store.Connect(host), Shared: true, FS: c.Disk(id), Network: host, Log: c.Logger(id)})
}

func wantRejection(t *testing.T, outcome metadata.Outcome, lineToAdd string) {
	t.Helper()
	if !errors.Is(outcome.Err, kerr.PolicyViolation) || !strings.Contains(outcome.Message, lineToAdd) {
		t.Errorf("got %v, want a rejection that names %s", outcome, lineToAdd)
	}
}

// With allow.everyone.if.no.acl.found, the first ACL of the cluster resource would end the quorum, and nobody could delete it again.
func TestNoACLLocksTheNodesOut(t *testing.T) {
	options := clustertest.Options{Nodes: 4, Voters: 3, SeparateRoles: true, Settings: []string{withAuthorizer, allowEveryone}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		broker := c.Node(4)
		createACLs(t, broker, aliceReadsSalaries)
		wantRejection(t, tryCreateACLs(t, broker, aliceDescribesCluster), node.AcceptPlaintext+"=true")

		fromNodes := anonymousActs
		fromNodes.Host = "192.0.2.0/29"
		createACLs(t, broker, fromNodes)
		createACLs(t, broker, aliceDescribesCluster)
		c.Await("three ACLs", func(img *metadata.Image) bool { return img.ACLs().Len() == 3 })
		if (stranger{t, c, &tls.Config{ServerName: clustertest.IP(1)}}).speaks(":9093", callsAsNode) {
			t.Error("a host that the ACL does not name passes as a node")
		}
		deletions, err := broker.Controller.DeleteACLs(t.Context(), []metadata.ACLFilter{{
			Type: metadata.ACLCluster, Pattern: metadata.ACLPatternAny, Operation: metadata.ACLClusterAction, Permission: metadata.ACLAllow,
		}})
		if err != nil {
			t.Fatal(err)
		}
		wantRejection(t, deletions[0].Outcome, node.AcceptPlaintext+"=true")
	})
}

// The controller knows the ACLs from its own database, so its port is not open while it waits for the other controller.
func TestLockedOutControllerFailsWithoutAQuorum(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 2, withAuthorizer, allowEveryone)
	c.start("controller", 1, 2)
	c.StopAll()

	c.Settings = []string{withAuthorizer, allowEveryone, node.AcceptPlaintext + "=true"}
	c.start("controller", 1, 2)
	createACLs(t, c.Node(1), aliceDescribesCluster)
	c.Await("the ACL and both controllers", func(img *metadata.Image) bool { return img.ACLs().Len() == 1 && len(img.Controllers()) == 2 })
	c.StopAll()

	c.Settings = []string{withAuthorizer, allowEveryone}
	if err := c.tryStart("controller", 1); err == nil || !strings.Contains(err.Error(), node.AcceptPlaintext+"=true") {
		t.Errorf("the start: %v", err)
	}
}

func TestNodeWithoutAuthorizerServesNoACLs(t *testing.T) {
	const lineToAdd = "authorizer.class.name="
	for name, id := range map[string]int32{"a controller": 2, "a broker": 4} {
		clustertest.RunCase(t, name+" fails to start", clustertest.Options{Nodes: 4, Voters: 3, SeparateRoles: true, Settings: trustsAnonymous}, func(t *testing.T, c *clustertest.Cluster) {
			createACLs(t, c.Node(4), aliceReadsSalaries)
			c.Stop(id)
			c.Settings = nil
			if err := tryStart(c, id); err == nil || !strings.Contains(err.Error(), lineToAdd) {
				t.Fatalf("the start: %v", err)
			}
			if _, alive := c.Image().Alive(id); alive {
				t.Error("the node has registered")
			}
			c.Start(id, lineToAdd, node.AcceptPlaintext+"=true")
			c.AwaitLine("the cluster has ACLs, but this node allows all requests")
		})
	}
	for name, id := range map[string]int32{"the active controller": 1, "a broker": 3} {
		clustertest.RunCase(t, name+" keeps the first ACL out", clustertest.Options{Voters: 1, SeparateRoles: true}, func(t *testing.T, c *clustertest.Cluster) {
			c.NodeSettings = map[int32][]string{1: trustsAnonymous, 2: trustsAnonymous, 3: trustsAnonymous}
			c.NodeSettings[id] = []string{node.AcceptPlaintext + "=true"}
			for id := range int32(3) {
				c.Start(id + 1)
			}
			wantRejection(t, tryCreateACLs(t, c.Node(2), aliceReadsSalaries), fmt.Sprint("node ", id))
			c.Stop(id)
			c.Start(id, trustsAnonymous...)
			createACLs(t, c.Node(2), aliceReadsSalaries)
		})
	}
	clustertest.RunCase(t, "a standby controller stops", clustertest.Options{Nodes: 1, Voters: 2, SeparateRoles: true, Settings: trustsAnonymous}, func(t *testing.T, c *clustertest.Cluster) {
		c.Settings = nil
		standby := c.Start(2)
		createACLs(t, c.Node(1), aliceReadsSalaries)
		if <-standby.Failed(); !strings.Contains(standby.Err().Error(), lineToAdd) {
			t.Error(standby.Err())
		}
	})
}

// Its port would serve the password hashes to everybody for as long as it waits for the other controller.
func TestControllerWithoutAuthorizerFailsWithoutAQuorum(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 2, withAuthorizer, "super.users=User:ANONYMOUS")
	c.start("controller", 1, 2)
	createACLs(t, c.Node(1), aliceReadsSalaries)
	c.StopAll()
	c.Settings = nil
	if err := c.tryStart("controller", 1); err == nil || !strings.Contains(err.Error(), "authorizer.class.name=") {
		t.Errorf("the start: %v", err)
	}
}

// A separate controller has no other listener, so only the brokers' files show that its default is wrong.
func TestSecuredBrokerNeedsTheControllersProtocol(t *testing.T) {
	t.Parallel()
	const lineToAdd = "listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:"
	check := func(more ...string) error {
		return node.Check(t.Context(), node.Options{Config: clustertest.Values(t, append(more,
			"node.id=2", "process.roles=broker", "controller.quorum.voters=1@127.0.0.1:9093", "log.dirs="+t.TempDir(),
			"listeners=SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol=SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN",
			"sasl.mechanism.inter.broker.protocol=PLAIN", "listener.name.sasl_plaintext.plain.sasl.jaas.config="+clustertest.PlainEntry)...)})
	}
	if err := check(); !strings.Contains(fmt.Sprint(err), lineToAdd) {
		t.Errorf("without the line: %v", err)
	}
	if err := check(lineToAdd + "PLAINTEXT"); err != nil {
		t.Errorf("with the line: %v", err)
	}
}

// Its port would serve the password hashes to every client that can connect, whatever its protocol is.
func TestSeparateControllerNeedsTheBrokersAuthorizer(t *testing.T) {
	const cure = "give all controllers the brokers' authorizer.class.name"
	for name, open := range map[string][]string{"no setting": nil, "an empty value": {"authorizer.class.name="}} {
		clustertest.RunCase(t, name, clustertest.Options{Voters: 2, SeparateRoles: true}, func(t *testing.T, c *clustertest.Cluster) {
			c.NodeSettings = map[int32][]string{1: open, 2: open, 3: trustsAnonymous}
			c.Start(1)
			if err := tryStart(c, 3); !strings.Contains(fmt.Sprint(err), cure) {
				t.Fatalf("the broker's start: %v", err)
			}
			c.Stop(1)
			c.Start(1, node.AcceptPlaintext+"=true")
			standby := c.Start(2)
			c.Start(3)
			if <-standby.Failed(); !strings.Contains(standby.Err().Error(), cure) {
				t.Errorf("the standby controller: %v", standby.Err())
			}
			c.Stop(2)
			if err := tryStart(c, 2); !strings.Contains(fmt.Sprint(err), cure) {
				t.Errorf("the controller's start: %v", err)
			}
			c.Start(2, trustsAnonymous...)
		})
	}
}
