package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// slowRoundTrip leaves producers time for many attempts before the link has looked at the source.
const slowRoundTrip = 400 * time.Millisecond

// trustsTheLink is a source with an authorizer that accepts every write of the link.
var trustsTheLink = []string{openByDefault[0], "super.users=User:ANONYMOUS"}

func mayWrite(user string) *kadm.ACLBuilder {
	return allowing("User:"+user, kadm.OpWrite).Topics("orders")
}

func (f *following) setPaused(paused bool) {
	f.t.Helper()
	f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: &paused}))
}

// revokeWrites takes no time, because it bypasses the wiretap.
func (f *following) revokeWrites() {
	f.t.Helper()
	_, err := f.source.Controller.DeleteACLs(f.ctx, []metadata.ACLFilter{
		{Type: metadata.ACLTopic, Pattern: metadata.ACLPatternAny, Operation: metadata.ACLWrite, Permission: metadata.ACLAllow},
	})
	f.must(err)
}

// allLeadersRespond repeats a write to each partition of orders until all responses have the words.
func (f *forwarding) allLeadersRespond(words string) {
	f.t.Helper()
	f.here.Eventually("all leaders respond with "+words, func() (last error) {
		for index, p := range f.here.Image().Topic("orders").Partitions {
			req := produceRequest("orders", -1, oneRecord())
			req.Topics[0].Partitions[0].Partition = int32(index)
			f.conn = f.cluster.Dial(f.cluster.Node(p.Leader).Addr(""))
			f.sendAs("checkout", req)
			if err := clustertest.Contains(describe(f.response()), words); err != nil {
				last = err
			}
			_ = f.conn.Close()
		}
		return last
	})
}

func TestResumedLinkForwardsNothingByEarlierACLs(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for name, tc := range map[string]struct{ lookFor, pauseFor time.Duration }{
		"long pause":                   {pauseFor: 10 * time.Second},
		"short pause":                  {},
		"pause during the comparison":  {lookFor: slowRoundTrip * 3 / 2},
		"pause before its publication": {lookFor: slowRoundTrip * 5 / 2},
	} {
		clustertest.RunCase(t, name, clustertest.Options{Nodes: 3, Settings: openByDefault}, func(t *testing.T, c *clustertest.Cluster) {
			f := &forwarding{following: newFollowing(t, c)}
			f.here, f.wiretap = c.Node(1), f.tapSource(trustsTheLink...)
			f.source.CreateTopic("orders", 3, 1)
			f.addACLs(f.source, allowing("User:ANONYMOUS", kadm.OpWrite, kadm.OpDescribe).Topics("orders"))
			f.add(follow.AddRequest{Forward: true, AcceptedRisks: []string{"no-authentication", "allow-everyone"}})
			c.AwaitISR("orders", 1)
			f.allLeadersRespond(acknowledged)

			f.roundTrip.Store(int64(slowRoundTrip))
			f.lookNow()
			time.Sleep(tc.lookFor) // sets how far the slow comparison has come when the pause begins
			f.setPaused(true)
			time.Sleep(tc.pauseFor) // the length of the pause is what the cases vary
			f.revokeWrites()
			sent := f.produces.Load()
			f.setPaused(false)
			f.allLeadersRespond(kerr.TopicAuthorizationFailed.Message)
			f.wantSent(sent)

			f.addACLs(f.source, mayWrite("ANONYMOUS"))
			f.allLeadersRespond(acknowledged)
		})
	}
}

func (f *following) addCredential(n *clustertest.Node, user string, mechanism metadata.ScramMechanism) {
	f.t.Helper()
	results, err := n.Controller.AlterScram(f.ctx, nil, []metadata.ScramUpsertion{
		{ScramID: metadata.ScramID{User: user, Mechanism: mechanism}, Iterations: 4096, Salt: []byte("salt"), SaltedPassword: make([]byte, 64)},
	})
	f.must(err)
	f.must(results[0].Err)
}

func (f *following) deleteCredential(n *clustertest.Node, user string, mechanism metadata.ScramMechanism) {
	f.t.Helper()
	results, err := n.Controller.AlterScram(f.ctx, []metadata.ScramID{{User: user, Mechanism: mechanism}}, nil)
	f.must(err)
	f.must(results[0].Err)
}

// forwardingForUsers is a link through which ann and bob write. Only bob has a SCRAM credential, in both clusters.
type forwardingForUsers struct {
	*forwarding
	disks node.Options
}

func newForwardingForUsers(t *testing.T, c *clustertest.Cluster, risks ...string) *forwardingForUsers {
	f := &forwardingForUsers{&forwarding{following: newFollowing(t, c)}, node.Options{Store: memstore.New(), FS: vfs.NewMem()}}
	f.wiretap = f.tapSource(trustsTheLink...)
	f.start()
	f.source.CreateTopic("orders", 1, 1)
	f.addACLs(f.source, mayWrite("*"))
	f.addCredential(f.source, "bob", metadata.ScramSHA512)
	f.addCredential(f.here, "bob", metadata.ScramSHA512)
	f.add(follow.AddRequest{Forward: true, AcceptedRisks: risks})
	f.writes("bob", acknowledged)
	return f
}

func (f *forwardingForUsers) start() {
	f.here = f.cluster.StandaloneWith(f.disks, slices.Concat([]string{"log.dirs=/data"}, fewShards, withLogin)...)
}

const bobIsDeleted = "The source has deleted a SCRAM credential of bob"

// stopsBob waits until bob is rejected, and fails if one of his attempts reaches the source.
func (f *forwardingForUsers) stopsBob() {
	f.t.Helper()
	sent := f.produces.Load()
	f.writes("bob", bobIsDeleted)
	f.wantSent(sent)
}

func TestNothingIsForwardedForAUserThatTheSourceHasDeleted(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for name, deleteBob := range map[string]func(*forwardingForUsers){
		"while the link runs": func(f *forwardingForUsers) {
			f.deleteCredential(f.source, "bob", metadata.ScramSHA512)
			f.troubled("", "Nothing is forwarded for bob")
		},
		"during a pause": func(f *forwardingForUsers) {
			f.setPaused(true)
			f.deleteCredential(f.source, "bob", metadata.ScramSHA512)
			f.roundTrip.Store(int64(slowRoundTrip))
			f.setPaused(false)
		},
		"while gregor is down": func(f *forwardingForUsers) {
			f.here.Stop()
			f.deleteCredential(f.source, "bob", metadata.ScramSHA512)
			f.roundTrip.Store(int64(slowRoundTrip))
			f.start()
		},
	} {
		for _, risks := range []string{"", "different-acls"} {
			clustertest.RunCase(t, name+" "+risks, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				f := newForwardingForUsers(t, c, strings.Fields(risks)...)
				deleteBob(f)
				f.stopsBob()
				f.writes("ann", acknowledged)

				f.here.Stop()
				f.start()
				f.stopsBob()
				// Connections that are open outlast the credential here.
				f.deleteCredential(f.here, "bob", metadata.ScramSHA512)
				f.stopsBob()
				f.addCredential(f.source, "bob", metadata.ScramSHA512)
				f.writes("bob", acknowledged)
			})
		}
	}
}

// The request is authorized by the old ACLs, and waits for its mirror partition while the link copies the new ones.
func TestWaitingRequestIsNotForwardedByEarlierACLs(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newForwardingForUsers(t, c)
		f.here.Stop()
		f.revokeWrites()
		f.roundTrip.Store(int64(20 * time.Millisecond))
		f.fetchDelay.Store(int64(time.Second))
		sent := f.produces.Load()
		f.start()
		f.writes("ann", kerr.TopicAuthorizationFailed.Message)
		f.wantSent(sent)
	})
}

func TestForwardingResumesWhenBothClustersHaveDroppedAMechanism(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newForwardingForUsers(t, c)
		f.addCredential(f.source, "bob", metadata.ScramSHA256)
		f.deleteCredential(f.source, "bob", metadata.ScramSHA512)
		f.troubled("", "Nothing is forwarded for bob")
		f.stopsBob()
		f.deleteCredential(f.here, "bob", metadata.ScramSHA512)
		f.writes("bob", acknowledged)
	})
}

func TestDeletedUsersAreForwardedIfTheRiskIsAccepted(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newForwardingForUsers(t, c)
		f.deleteCredential(f.source, "bob", metadata.ScramSHA512)
		f.writes("bob", "(risk deleted-users)")
		f.must(f.setForwarding("deleted-users"))
		f.writes("bob", acknowledged)
		f.until("no trouble names bob", func(st *follow.Status) bool {
			return !slices.ContainsFunc(st.Troubles, func(t follow.Trouble) bool { return strings.Contains(t.What, "forwarded for bob") })
		})
	})
}
