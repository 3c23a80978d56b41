package node_test

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.uber.org/zap"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/controller"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// sharedEtcd is an etcd cluster that belongs to somebody else. gregor's user may read and write
// the keys below /gregor/ and /restored/, and nothing more.
type sharedEtcd struct {
	t *testing.T
	etcdLayout
	// members is nil for a member that is down.
	members []*etcdProcess
	// root is the owner's client.
	root *clientv3.Client
}

func newSharedEtcd(t *testing.T, members int) *sharedEtcd {
	t.Helper()
	e := &sharedEtcd{t: t, etcdLayout: etcdLayout{Dir: t.TempDir()}, members: make([]*etcdProcess, members)}
	for range members {
		e.Clients = append(e.Clients, testutil.ClosedPort(t))
		e.Peers = append(e.Peers, testutil.ClosedPort(t))
	}
	t.Cleanup(e.stop)
	e.start()
	e.addUsers()
	return e
}

func (e *sharedEtcd) must(_ any, err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

func (e *sharedEtcd) start() {
	e.t.Helper()
	for i := range e.members {
		e.members[i] = startEtcdProcess(e.t, etcdMember{e.etcdLayout, i})
	}
	for _, m := range e.members {
		e.must(nil, m.awaitReady())
	}
	var err error
	for range 10 { // the login is not repeated after an election, which the short timeouts cause on a busy machine
		e.root, err = clientv3.New(clientv3.Config{Endpoints: e.endpoints(), Username: "root", Password: "root", Logger: zap.NewNop()})
		if !errors.Is(err, rpctypes.ErrLeaderChanged) {
			break
		}
	}
	e.must(nil, err)
}

// kill ends one member without handing its leadership over.
func (e *sharedEtcd) kill(member int) {
	if m := e.members[member]; m != nil {
		e.members[member] = nil
		m.kill()
	}
}

func (e *sharedEtcd) stop() {
	if e.root != nil {
		_ = e.root.Close()
	}
	for i := range e.members {
		e.kill(i)
	}
}

func (e *sharedEtcd) endpoints() (all []string) {
	for _, client := range e.Clients {
		all = append(all, "http://"+client)
	}
	return all
}

func (e *sharedEtcd) addUsers() {
	ctx, c := e.t.Context(), e.root
	e.must(c.UserAdd(ctx, "root", "root"))
	e.must(c.UserGrantRole(ctx, "root", "root"))
	e.must(c.UserAdd(ctx, "gregor", "secret"))
	e.must(c.RoleAdd(ctx, "gregor"))
	for _, prefix := range []string{"/gregor/", "/restored/"} {
		e.must(c.RoleGrantPermission(ctx, "gregor", prefix, clientv3.GetPrefixRangeEnd(prefix), clientv3.PermissionType(clientv3.PermReadWrite)))
	}
	e.must(c.UserGrantRole(ctx, "gregor", "gregor"))
	e.must(c.AuthEnable(ctx))
}

// tenantWrites has another application write, and returns etcd's revision.
func (e *sharedEtcd) tenantWrites(times int) (revision int64) {
	for range times {
		resp, err := e.root.Put(e.t.Context(), "/tenant/cluster", "theirs")
		e.must(nil, err)
		revision = resp.Header.Revision
	}
	return revision
}

// save is etcdctl snapshot save.
func (e *sharedEtcd) save() (file string) {
	one, err := clientv3.New(clientv3.Config{Endpoints: e.endpoints()[:1], Username: "root", Password: "root", Logger: zap.NewNop()})
	e.must(nil, err)
	defer one.Close()
	e.must(one.Get(e.t.Context(), "/tenant/")) // the member has caught up
	stream, err := one.SnapshotWithVersion(e.t.Context())
	e.must(nil, err)
	defer stream.Snapshot.Close()
	data, err := io.ReadAll(stream.Snapshot)
	file = filepath.Join(e.t.TempDir(), "snapshot.db")
	e.must(nil, errors.Join(err, os.WriteFile(file, data, 0o600)))
	return file
}

// restore is etcdutl snapshot restore on all members. A bump comes with --mark-compacted.
func (e *sharedEtcd) restore(file string, bump uint64) {
	e.stop()
	for i := range e.members {
		c := e.config(i)
		e.must(nil, os.RemoveAll(c.Dir))
		e.must(nil, snapshot.NewV3(zap.NewNop()).Restore(snapshot.RestoreConfig{
			SnapshotPath: file, Name: c.Name, OutputDataDir: c.Dir, PeerURLs: []string{c.AdvertisePeerUrls[0].String()},
			InitialCluster: c.InitialCluster, InitialClusterToken: c.InitialClusterToken, RevisionBump: bump, MarkCompacted: bump > 0,
		}))
	}
	e.start()
}

// brokers plans a cluster that keeps its metadata here.
func (e *sharedEtcd) brokers(lines ...string) *etcdCluster {
	return newEtcdCluster(e.t, 0, append([]string{
		"metadata.etcd.endpoints=" + strings.Join(e.endpoints(), ","), "metadata.etcd.username=gregor", "metadata.etcd.password=secret",
		"metadata.etcd.dial.timeout.ms=60000", "listeners=PLAINTEXT://127.0.0.1:0", "http.address=127.0.0.1:0", "broker.session.timeout.ms=3000",
		"log.segment.delete.delay.ms=0",
	}, lines...)...)
}

func awaitWentBack(t *testing.T, n *clustertest.Node) {
	t.Helper()
	select {
	case <-n.Failed():
	case <-time.After(time.Minute):
		t.Fatalf("node %d goes on", n.ID())
	}
	if !errors.Is(n.Err(), controller.ErrWentBack) {
		t.Fatal(n.Err())
	}
}

// copiesOf counts the segment files with a text, apart from those that await their deletion.
func copiesOf(t *testing.T, dir, text string) (copies int) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".log") || strings.Contains(path, "-delete") {
			return err
		}
		data, err := os.ReadFile(path)
		if bytes.Contains(data, []byte(text)) {
			copies++
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return copies
}

// Three brokers share three members with another tenant. They outlast the loss of a member and an
// outage, stop when the owner restores etcd, and lose nothing by gregor's own restore.
func TestSharedEtcdThroughAnOutageAndARestore(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	e := newSharedEtcd(t, 3)
	history := e.tenantWrites(10)
	c := e.brokers("metadata.etcd.compaction.revisions=1")
	c.start(bothRoles, 1, 2, 3)
	c.Node(1).Await("three brokers", clustertest.Serving(3))
	c.CreateTopicOn("old", [][]int32{{1, 2, 3}})
	file := e.save()
	c.CreateTopicOn("new", [][]int32{{1, 2, 3}})
	e.must(e.root.Get(t.Context(), "/tenant/cluster", clientv3.WithRev(history-5)))

	e.kill(0)
	c.Produce("new", "ORDER-1")
	e.stop()
	c.Node(1).AwaitPage("/metrics", "\ngregor_metadata_isolated 1\n")
	c.Node(1).AwaitPage("/readyz?verbose", "lost its session")
	e.start()
	for id, n := range c.Nodes() {
		n.AwaitPage("/metrics", "\ngregor_metadata_isolated 0\n")
		c.Node(id).Await("three brokers again", clustertest.Serving(3))
	}
	c.Produce("new", "ORDER-2")
	c.AwaitISR("new", 3)

	e.restore(file, 1_000_000_000)
	for _, n := range c.Nodes() {
		awaitWentBack(t, n)
	}
	c.StopAll()
	wantRefusal(t, c.tryStart(bothRoles, 2), "gregor metadata restore")
	if copies := copiesOf(t, c.dir, "ORDER-1"); copies != 3 {
		t.Fatalf("%d copies are left", copies)
	}

	c.Settings = append(c.Settings, "metadata.etcd.prefix=/restored/")
	clustertest.RestoreMetadata(t, clustertest.Values(t, c.config(1, bothRoles)...), file)
	c.start(bothRoles, 1, 2, 3)
	c.Produce("new", "ORDER-3")
	c.Node(1).WantValues("new", "ORDER-1", "ORDER-2", "ORDER-3")
}

func TestBrokerStopsWhenSharedEtcdGoesBack(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	for name, goBack := range map[string]func(e *sharedEtcd, snapshot string){
		"restored without a bump": func(e *sharedEtcd, snapshot string) { e.restore(snapshot, 0) },
		"keys deleted": func(e *sharedEtcd, _ string) {
			e.must(e.root.Delete(e.t.Context(), "/gregor/", clientv3.WithPrefix()))
		},
		"empty and overtaken by another tenant": func(e *sharedEtcd, _ string) {
			e.stop()
			e.must(nil, os.RemoveAll(e.config(0).Dir))
			e.start()
			e.must(e.root.Compact(e.t.Context(), e.tenantWrites(100)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := newSharedEtcd(t, 1)
			c := e.brokers()
			c.start(bothRoles, 1)
			file := e.save()
			c.CreateTopicOn("new", [][]int32{{1}})
			c.Produce("new", "ORDER")
			goBack(e, file)
			awaitWentBack(t, c.Node(1))
			c.StopAll()
			wantRefusal(t, c.tryStart(bothRoles, 1), "gregor metadata restore")
			if copiesOf(t, c.dir, "ORDER") != 1 {
				t.Error("the record is gone")
			}
		})
	}
}

// The only write after the snapshot is a block of producer ids, and the broker is killed: its disk
// is copied while it runs.
func TestKilledBrokerRefusesEtcdWithoutItsProducerIDs(t *testing.T) {
	testutil.OnlyInFull(t, "starts etcd several times")
	t.Parallel()
	e := newSharedEtcd(t, 1)
	c := e.brokers("broker.session.timeout.ms=60000")
	c.start(bothRoles, 1)
	c.CreateTopicOn("t", [][]int32{{1}})
	file := e.save()
	c.Produce("t", "a")
	stampFile := filepath.Join(c.dir, "1", "gregor.stamp")
	atTheKill, err := os.ReadFile(stampFile)
	c.StopAll()
	e.must(nil, errors.Join(err, os.WriteFile(stampFile, atTheKill, 0o600)))
	e.restore(file, 0)
	wantRefusal(t, c.tryStart(bothRoles, 1), "gregor metadata restore")
}

func TestFullSharedEtcd(t *testing.T) {
	testutil.OnlyInFull(t, "starts etcd several times")
	t.Parallel()
	e := newSharedEtcd(t, 1)
	c := e.brokers()
	c.start(bothRoles, 1)
	n := c.Node(1)
	status, err := e.root.Status(t.Context(), e.endpoints()[0])
	e.must(nil, err)
	alarm := func(action etcdserverpb.AlarmRequest_AlarmAction) {
		e.must(clientv3.RetryMaintenanceClient(e.root, e.root.ActiveConnection()).Alarm(t.Context(), &etcdserverpb.AlarmRequest{
			Action: action, Alarm: etcdserverpb.AlarmType_NOSPACE, MemberID: status.Header.MemberId,
		}))
	}
	alarm(etcdserverpb.AlarmRequest_ACTIVATE)
	if _, _, err := n.Controller.AllocateProducerIDs(t.Context()); !errors.Is(err, metadata.ErrNoSpace) {
		t.Fatal(err)
	}
	n.AwaitPage("/metrics", "\ngregor_metadata_full 1\n")
	n.AwaitPage("/readyz?verbose", "alarm disarm")
	alarm(etcdserverpb.AlarmRequest_DEACTIVATE)
	n.AwaitPage("/readyz?verbose", "[+]metadata space ok")
	n.AwaitPage("/metrics", "\ngregor_metadata_full 0\n")
}
