package node_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/internal/firststart"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/etcdembed"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// A controller starts as an observer, is added while it runs, and keeps its vote over a restart.
func TestAddController(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 2, "metadata.etcd.heartbeat.interval.ms=50", "metadata.etcd.election.timeout.ms=500")
	c.voters, _, _ = strings.Cut(c.voters, ",")
	c.start(bothRoles, 1)
	cl := c.Client()
	try := func(listener string) error {
		req := kmsg.NewPtrAddRaftVoterRequest()
		req.VoterID, req.TimeoutMillis = 2, 60_000
		req.Listeners = []kmsg.AddRaftVoterRequestListener{{Name: listener, Host: "127.0.0.1", Port: uint16(c.ports[2])}}
		resp, err := req.RequestWith(t.Context(), cl.Broker(1))
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	add := func(listener string, want error) {
		t.Helper()
		if err := try(listener); !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	add("CONTROLLER", kerr.RequestTimedOut) // it does not run
	c.Settings = append(c.Settings, "controller.quorum.voters=", fmt.Sprint("controller.quorum.bootstrap.servers=127.0.0.1:", c.ports[1]))
	c.start("controller", 2)
	add("OTHER", kerr.InvalidRequest)
	add("CONTROLLER", nil)
	c.Stop(2)
	c.start("controller", 2)
	clustertest.Soon(t, "success for a voter that responds", func() bool { return try("CONTROLLER") == nil })
	c.ports[2]++
	add("CONTROLLER", kerr.DuplicateVoter)
}

// TestClusterForms: three processes with Kafka's keys become one cluster, which
// forgets nothing when one of them is down and when all restart.
func TestClusterForms(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 3)
	c.start(bothRoles, 3, 1, 2)
	id := c.Node(1).ClusterID()
	for _, n := range c.Nodes() {
		if n.ClusterID() != id || id == "" {
			t.Errorf("node %d is in cluster %q, node 1 in %q", n.ID(), n.ClusterID(), id)
		}
	}
	c.AwaitBrokers(3)
	c.Stop(2)
	c.AwaitBrokers(2)
	c.Stop(1)
	c.Stop(3)

	c.start(bothRoles, 1, 3) // one of three may be down
	c.Node(1).Await("two brokers", clustertest.Serving(2))
	c.start(bothRoles, 2)
	for n := range c.Nodes() {
		c.Node(n).Await("three brokers again", clustertest.Serving(3))
		if got := c.Node(n).ClusterID(); got != id {
			t.Errorf("cluster %s became %s", id, got)
		}
	}
}

// TestClusterOfRoles: controllers and brokers are processes of their own. The
// brokers know nothing but the voters' addresses, and start before them.
func TestClusterOfRoles(t *testing.T) {
	testutil.OnlyInFull(t, "it starts five nodes, three of them with etcd")
	t.Parallel()
	c := newEtcdCluster(t, 3)
	c.NodeSettings[11], c.NodeSettings[12] = internalListener, internalListener
	awaitBrokers := c.beginStart("broker", 11, 12)
	c.start("controller", 1, 2, 3)
	awaitBrokers()
	for _, id := range []int32{11, 12} {
		c.Node(id).Await("two brokers", clustertest.Serving(2))
		if got, want := c.Node(id).ClusterID(), c.Node(1).ClusterID(); got != want {
			t.Errorf("cluster %s, want %s", got, want)
		}
		if got := c.Node(id).Image().ControllerID(); got < 1 || got > 3 {
			t.Errorf("node %d became controller", got)
		}
	}
	// The controllers take turns without the brokers losing touch.
	c.Stop(c.Node(11).Image().ControllerID())
	c.Node(11).Await("another controller", func(img *metadata.Image) bool {
		return c.Node(img.ControllerID()) != nil && clustertest.Serving(2)(img)
	})
}

// A controller that got a vote and then failed to start would take the majority from a single voter.
func TestControllerOfAnotherClusterGetsNoVote(t *testing.T) {
	t.Parallel()
	c := newEtcdCluster(t, 2, "controller.quorum.auto.join.enable=true")
	c.voters, _, _ = strings.Cut(c.voters, ",")
	c.start(bothRoles, 1)
	c.Settings = append(c.Settings, "controller.quorum.voters=", "controller.quorum.bootstrap.servers="+strings.TrimPrefix(c.voters, "1@"))
	if _, err := node.Format(vfs.OS{}, clustertest.Values(t, c.config(2, bothRoles)...), node.NewClusterID(), false); err != nil {
		t.Fatal(err)
	}
	if err := c.tryStart(bothRoles, 2); err == nil || !strings.Contains(err.Error(), "belongs to cluster") {
		t.Fatalf("started with a directory of another cluster: %v", err)
	}
	members, err := c.Node(1).QuorumServers(clustertest.Values(t, c.config(1, bothRoles)...)).Members(t.Context())
	if err != nil || len(members) != 1 {
		t.Fatalf("members %+v, %v", members, err)
	}
}

// TestControllerLostItsDisk: a controller whose metadata is gone does not come
// back under its old name, but as a new member once the old one was removed; and
// another one joins that nobody named before.
func TestControllerLostItsDisk(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 4)
	voters := strings.Split(c.voters, ",")
	c.voters = strings.Join(voters[:3], ",")
	c.start(bothRoles, 1, 2, 3)
	c.Node(1).Await("three brokers", clustertest.Serving(3))
	c.Stop(3)
	if err := os.RemoveAll(filepath.Join(c.dir, "3")); err != nil {
		t.Fatal(err)
	}
	if err := c.tryStart(bothRoles, 3); !errors.Is(err, etcdembed.ErrLostData) {
		t.Fatalf("started with an empty disk: %v", err)
	}
	members := func(id int32) (voters, learners string) {
		t.Helper()
		q := c.Node(id).QuorumServers(clustertest.Values(t, c.config(id, bothRoles)...))
		list, err := q.Members(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		slices.SortFunc(list, func(a, b handler.QuorumMember) int { return int(a.ID - b.ID) })
		for _, m := range list {
			switch {
			case !m.Voter:
				learners += fmt.Sprint(m.ID)
			case m.Port != uint16(c.ports[m.ID]):
				t.Errorf("member %+v, want port %d", m, c.ports[m.ID])
			default:
				voters += fmt.Sprint(m.ID)
			}
		}
		return voters, learners
	}
	q := c.Node(1).QuorumServers(clustertest.Values(t, c.config(1, bothRoles)...))
	if found, err := q.RemoveMember(t.Context(), 3); !found || err != nil {
		t.Fatal(found, err)
	}
	if found, err := q.RemoveMember(t.Context(), 3); found || err != nil {
		t.Fatal("removed twice", found, err)
	}
	c.Settings = append(c.Settings, "controller.quorum.auto.join.enable=true")
	c.start(bothRoles, 3)
	c.Node(1).Await("three brokers again", clustertest.Serving(3))
	if voters, _ := members(2); voters != "123" {
		t.Errorf("voters %s", voters)
	}

	// Node 4 knows the others' addresses, the others do not know it.
	var addresses []string
	for _, v := range voters[:3] {
		_, a, _ := strings.Cut(v, "@")
		addresses = append(addresses, a)
	}
	c.Settings = append(c.Settings, "controller.quorum.voters=", "controller.quorum.bootstrap.servers="+strings.Join(addresses, ","))
	for range 2 { // the second time with its own data
		c.start(bothRoles, 4)
		c.Node(4).Await("four brokers", clustertest.Serving(4))
		if voters, learners := members(1); voters != "1234" || learners != "" {
			t.Errorf("voters %s, learners %s", voters, learners)
		}
		c.Stop(4)
	}
}

var withoutControllerListener = []string{"controller.quorum.voters=", "listeners=PLAINTEXT://127.0.0.1:0"}

// awaitVoters waits until a node lists exactly these members, all with a vote.
func (c *etcdCluster) awaitVoters(t *testing.T, id int32, want ...string) {
	t.Helper()
	clustertest.Soon(t, fmt.Sprint("the voters ", want), func() bool {
		members, err := c.Node(id).Store.(node.MemberStore).Members(t.Context())
		var voters []string
		for _, m := range members {
			if !m.Learner {
				voters = append(voters, m.Name)
			}
		}
		slices.Sort(voters)
		return err == nil && len(members) == len(want) && slices.Equal(voters, want)
	})
}

// startFirstNodeLast starts nodes 2 and 3, and then node 1 when both wait for it.
func (c *etcdCluster) startFirstNodeLast() {
	c.t.Helper()
	awaitOthers := c.beginStart(bothRoles, 2, 3)
	clustertest.Soon(c.t, "two waiting nodes", func() bool { return len(c.Logged("all of which have to answer")) >= 2 })
	c.start(bothRoles, 1)
	awaitOthers()
}

func TestPackagedFileGrowsOneNodeToThree(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 3, withoutControllerListener...)
	c.start(bothRoles, 1)
	c.CreateTopicOn("t", [][]int32{{1}})
	c.Stop(1)

	file, err := os.ReadFile("../release/packaging/server.properties")
	if err != nil {
		t.Fatal(err)
	}
	_, afterAddresses, _ := strings.Cut(string(file), "#controller.quorum.voters=")
	c.Settings = regexp.MustCompile(`[a-z.]+=\w+`).FindAllString(afterAddresses, -1)
	c.startFirstNodeLast()
	c.awaitVoters(t, 1, "1", "2", "3")
	c.Node(3).Await("the topic", func(img *metadata.Image) bool { return clustertest.Serving(3)(img) && img.Topic("t") != nil })
}

func TestNodesNameAnotherClusterAmongTheirVoters(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 3, withoutControllerListener...)
	c.start(bothRoles, 1)
	c.Stop(1)
	c.Settings = nil
	c.start(bothRoles, 2, 3)
	c.start(bothRoles, 1)
	clustertest.Soon(t, "two errors of node 1, and one of each other node", func() bool { return len(c.Logged("belongs to another cluster")) == 4 })
}

// formatStandalone formats some of three controllers with --standalone, and the others with --no-initial-controllers.
func formatStandalone(t *testing.T, ids ...int32) *etcdCluster {
	c, cluster := newEtcdCluster(t, 3), node.NewClusterID()
	c.bootstrapFrom(1, 2, 3)
	for id := range c.ports {
		dirs, err := node.Format(vfs.OS{}, clustertest.Values(t, c.config(id, bothRoles)...), cluster, false)
		if err != nil {
			t.Fatal(err)
		}
		if err := firststart.Write(dirs[0].Dir, slices.Contains(ids, id), !slices.Contains(ids, id)); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func TestSeveralStandaloneControllersFormOneQuorum(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	for _, starts := range [][][]int32{{{1, 2, 3}}, {{2}, {1, 3}}} {
		c := formatStandalone(t, 1, 2, 3)
		for _, together := range starts {
			c.start(bothRoles, together...)
		}
		c.awaitVoters(t, 1, "1", "2", "3")
	}
}

func TestStandaloneControllerBeginsAlone(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := formatStandalone(t, 1)
	c.start(bothRoles, 1)
	c.awaitVoters(t, 1, "1")
	c.Stop(1)
	c.startFirstNodeLast() // nodes 2 and 3 cannot know of the cluster, so as a majority they would form a second one
	c.awaitVoters(t, 1, "1", "2", "3")
}

func TestControllersWaitForTheFirstOne(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	explicit := formatStandalone(t, 1, 2, 3)
	explicit.Settings = append(explicit.Settings, "metadata.etcd.form.with.all.voters=true")
	for _, c := range []*etcdCluster{formatStandalone(t, 1), explicit} {
		c.startFirstNodeLast()
		c.awaitVoters(t, 1, "1", "2", "3")
	}
}

func (c *etcdCluster) addVoters(t *testing.T, ids ...int32) {
	t.Helper()
	for _, id := range ids {
		clustertest.Soon(t, "a new voter", func() bool {
			return c.Node(1).Store.(node.MemberStore).AddMember(t.Context(), fmt.Sprint("127.0.0.1:", c.ports[id])) == nil
		})
	}
}

func TestGrownQuorumOutlivesItsBootstrapServer(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 3, clustertest.SecureBetweenNodes(t, testutil.NewAuthority(t), "SASL_SSL")...)
	c.bootstrapFrom(1)
	c.start(bothRoles, 1, 2, 3)
	c.start("broker", 4)
	c.addVoters(t, 2, 3)
	clustertest.Soon(t, "three nodes that know the last voter", func() bool {
		return strings.Count(strings.Join(c.Logged("using the present voters"), ""), fmt.Sprintf(`:%d"`, c.ports[3])) == 3
	})
	c.Stop(1)
	c.Node(4).Await("another controller", func(img *metadata.Image) bool { return clustertest.Serving(3)(img) && img.ControllerID() != 1 })
	c.Node(4).CreateTopicOn("t", [][]int32{{2, 3, 4}})
	c.Stop(4)
}

func TestEmptyControllerReplacesOnlyASilentMember(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 5, "controller.quorum.auto.join.enable=true")
	c.start("controller", 1, 2, 3, 4, 5)

	second := newEtcdCluster(t, 5, c.Settings...)
	second.voters, second.ports[5] = c.voters, c.ports[5]
	second.changePort(5)
	second.failsWith(5, "controller 5 is already running")

	c.Stop(4)
	c.Stop(5)
	if err := os.RemoveAll(filepath.Join(c.dir, "5")); err != nil {
		t.Fatal(err)
	}
	c.waitsWith(t, 5, "rejoins when all other voters are healthy: controller 4")
	c.start("controller", 4, 5)
	c.awaitVoters(t, 1, "1", "2", "3", "4", "5")

	c.Stop(5)
	second.start("controller", 5) // at another address
	c.awaitVoters(t, 1, "1", "2", "3", "4", "5")
}

func TestNodeStartsWithADiskThatWasAway(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 3, "controller.quorum.auto.join.enable=true")
	c.start(bothRoles, 1, 2, 3)
	c.AwaitBrokers(3)
	c.CreateTopicOn("t", [][]int32{{3}})
	c.Produce("t", "kept")
	c.Stop(3)
	mounted, away := filepath.Join(c.dir, "3"), filepath.Join(c.dir, "away")
	if err := os.Rename(mounted, away); err != nil {
		t.Fatal(err)
	}
	c.start(bothRoles, 3)
	for id := range c.Nodes() {
		c.awaitVoters(t, id, "1", "2", "3")
	}
	c.Stop(3)
	if err := errors.Join(os.RemoveAll(mounted), os.Rename(away, mounted)); err != nil {
		t.Fatal(err)
	}
	c.start(bothRoles, 3)
	c.awaitVoters(t, 1, "1", "2", "3")
	if got := c.Read("t", 1); !slices.Equal(got, []string{"kept"}) {
		t.Errorf("read %q", got)
	}
}
