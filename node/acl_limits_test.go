package node_test

import (
	"crypto/tls"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/tests/clustertest"
	"github.com/gregor-broker/gregor/internal/testutil"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
)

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
