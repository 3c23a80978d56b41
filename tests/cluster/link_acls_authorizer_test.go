package cluster

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

const (
	// withoutAuthorizer lets a node serve a cluster with ACLs to all clients.
	withoutAuthorizer = "authorizer.class.name="
	lacksAuthorizer   = "has no authorizer.class.name"
)

func TestAddRejectsASourceWithAnAuthorizerUnlessTheOperatorHasChosen(t *testing.T) {
	for name, tc := range quickCases(map[string]struct {
		source, here                  []string
		hidesACLs, noAccess, rejected bool
	}{
		"no setting":          {source: openByDefault, rejected: true},
		"hidden ACLs":         {source: openByDefault, hidesACLs: true, rejected: true},
		"--no-access":         {source: openByDefault, noAccess: true},
		"an empty setting":    {source: openByDefault, here: []string{withoutAuthorizer}},
		"an authorizer":       {source: openByDefault, here: openByDefault},
		"an unsecured source": {},
	}, "an authorizer", "no setting") {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f := newFollowing(t, c)
			f.source, f.here = inMemory(t, c, tc.source...), inMemory(t, c, tc.here...)
			if tc.hidesACLs {
				f.addACLs(f.source, allowing("User:admin", kadm.OpAll).Clusters())
			}
			if w := f.add(follow.AddRequest{NoAccess: tc.noAccess, DryRun: true}).Warnings; mentions(w, lacksAuthorizer) != tc.rejected {
				t.Errorf("the dry run warns of %q", w)
			}
			_, err := f.here.Follow().Add(f.ctx, follow.AddRequest{Name: "old", Servers: []string{f.source.Addr("")}, NoAccess: tc.noAccess})
			if !tc.rejected {
				f.must(err)
				return
			}
			f.rejected(err, lacksAuthorizer)
			f.rejected(err, "--no-access")
			if f.here.Image().Link() != nil {
				t.Error("the link was added")
			}
		})
	}
}

func TestAddChecksTheAuthorizerOfEveryBroker(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c, openByDefault...)
		for _, id := range []int32{1, 2} {
			c.Stop(id)
			f.here = c.Start(id, withoutAuthorizer)
			c.AwaitBrokers(3)
		}
		_, err := f.here.Follow().Add(f.ctx, follow.AddRequest{Name: "old", Servers: []string{f.source.Addr("")}})
		f.rejected(err, "node 3 "+lacksAuthorizer)
	})
}

// Copied ACLs would keep the node from starting again.
func TestLinkCopiesNoACLsWhenItsSourceGetsAnAuthorizer(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		start := func(disks node.Options, settings ...string) *clustertest.Node {
			return c.StandaloneWith(disks, slices.Concat([]string{"log.dirs=/data"}, fewShards, settings)...)
		}
		const listener = "listeners=PLAINTEXT://" + clustertest.ClientIP + ":19092"
		ofSource, ofGregor := node.Options{Store: memstore.New(), FS: vfs.NewMem()}, node.Options{Store: memstore.New(), FS: vfs.NewMem()}
		f.source, f.here = start(ofSource, listener), start(ofGregor)
		f.source.CreateTopic("orders", 1, 1)
		f.add(follow.AddRequest{})
		f.reaches("orders", 0)

		f.source.Stop()
		f.source = start(ofSource, append([]string{listener}, trustsTheLink...)...)
		f.addACLs(f.source, allowing("User:ann", kadm.OpRead).Topics("salaries"))
		f.source.CreateTopic("salaries", 1, 1)
		f.troubled("salaries", "until the link can copy its ACLs")
		f.blocked(lacksAuthorizer)
		if img := f.here.Image(); img.ACLs().Len() > 0 || img.Topic("salaries") != nil {
			t.Fatalf("the link has copied the ACLs %v, or the new topic", img.ACLs().All())
		}

		f.here.Stop()
		f.here = start(ofGregor, withoutAuthorizer)
		f.reaches("salaries", 0)
		if f.here.Image().ACLs().Len() != 1 {
			t.Errorf("the ACLs are %v", f.here.Image().ACLs().All())
		}
	})
}
