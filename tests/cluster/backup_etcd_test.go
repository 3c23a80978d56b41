package cluster

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/backup"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	_ "github.com/gregor-broker/gregor/metadata/etcdembed" // the controller's store
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/flakystore"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// etcdNode is one node on the real clock, for the commands that read and write the files of the embedded etcd.
type etcdNode struct {
	backupCluster
	dir    string
	config *config.Values
}

func newEtcdNode(t *testing.T) *etcdNode {
	l, err := testutil.ListenKept()
	check(t, err)
	port := l.Addr().(*net.TCPAddr).Port
	check(t, l.Close())
	n := &etcdNode{dir: t.TempDir(), backupCluster: backupCluster{clustertest.OnThisMachine(t), t, remote.NewMemory()}}
	flaky := flakystore.New(t, n.bucket)
	flaky.SetLatency(0)
	url, withdraw := remote.Publish(fmt.Sprint("backup-", port), flaky)
	t.Cleanup(withdraw)
	n.config = clustertest.Values(t, append(slices.Clone(backupSettings),
		"node.id=1", "process.roles=broker,controller", fmt.Sprint("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:", port),
		fmt.Sprint("controller.quorum.voters=1@127.0.0.1:", port), "log.dirs="+n.dir, "remote.storage.url="+url,
		"http.address=", "schema.registry.address=", "log.dir.min.free.bytes=0", "log.dir.high.percent=100", "log.initial.task.delay.ms=0",
	)...)
	return n
}

func (n *etcdNode) start() { check(n.t, n.Launch(node.Options{Config: n.config, Log: n.Logger(1)})) }

func TestARestoreFromAnOldFileKeepsTheRecordsThatWereTieredSince(t *testing.T) {
	testutil.OnlyInFull(t, "starts etcd several times")
	t.Parallel()
	c := newEtcdNode(t)
	c.start()
	ctx, admin := c.deadline(), kadm.NewClient(c.client())
	c.CreateTopic("altered", 1, 1, "segment.ms=100")
	c.awaitPoint("the topic", func(contents map[string]backup.Content) bool { return contents["altered-0"].Topic != "" })
	c.Await("the metadata names the restore point", func(img *metadata.Image) bool { return img.Backup().Newest != "" })
	s, _, err := node.ReadMetadata(ctx, c.config)
	check(t, err)
	var text strings.Builder
	file := filepath.Join(t.TempDir(), "metadata.backup")
	check(t, s.Write(&text))
	check(t, os.WriteFile(file, []byte(text.String()), 0o600))

	altered, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "remote.storage.enable", Value: new("true")}, {Name: "local.retention.ms", Value: new("100")}}, "altered")
	check(t, err)
	check(t, altered[0].Err)
	c.CreateTopic("created", 1, 1, "remote.storage.enable=true", "segment.ms=100", "local.retention.ms=100")
	topics := []string{"altered", "created"}
	for _, topic := range topics {
		c.writeSegments(topic)
	}
	c.awaitPoint("tiered topics", func(contents map[string]backup.Content) bool {
		return contents["altered-0"].Tiered && contents["created-0"].Tiered
	})
	c.Eventually("local retention", func() error {
		if first, err := filepath.Glob(filepath.Join(c.dir, "*ed-0", "00000000000000000000.log")); len(first) > 0 || err != nil {
			return fmt.Errorf("%v are left: %w", first, err)
		}
		return nil
	})
	c.StopAll()

	elsewhere := newEtcdNode(t)
	if _, err := node.RestoreMetadata(ctx, elsewhere.config, file, nil); err == nil || !strings.Contains(err.Error(), "--override remote.storage.url=") {
		t.Errorf("a restore with the wrong bucket: %v", err)
	}
	done, err := node.RestoreMetadata(ctx, c.config, file, nil)
	if check(t, err); !slices.Equal(done.Tiered, topics) {
		t.Errorf("the restore names the topics %q", done.Tiered)
	}
	c.start()
	for _, topic := range topics {
		c.wantFirstOffsets(topic, 3)
	}
}

func TestOnlyADrillMayUseTheDirectoriesOfADrill(t *testing.T) {
	t.Parallel()
	testutil.OnlyInFull(t, "etcd starts four times")
	c := newEtcdNode(t)
	c.start()
	c.awaitPoint("a restore point", func(map[string]backup.Content) bool { return true })
	c.StopAll()
	point, err := node.ChooseRestorePoint(t.Context(), c.bucket, "", time.Time{})
	check(t, err)
	restore := func(claim node.BucketClaim) error {
		_, err := node.RestoreFromPoint(c.deadline(), c.config, point, claim, nil)
		return err
	}
	check(t, restore(node.DrillFromBucket))
	c.start()
	c.StopAll()
	if err := restore(node.TakeBucketOver); err == nil || !strings.Contains(err.Error(), "a drill has run") {
		t.Errorf("a restore after a drill: %v", err)
	}
	check(t, restore(node.DrillFromBucket))
}
