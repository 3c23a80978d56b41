package node

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/testutil"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/backup"
	points "github.com/gregor-broker/gregor/node/internal/backup"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
)

const bothRoles = "broker,controller"

func backUp(t *testing.T, v *config.Values) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "backup")
	var b bytes.Buffer
	s, _, err := ReadMetadata(t.Context(), v)
	if err := errors.Join(err, s.Write(&b), os.WriteFile(file, b.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	return file
}

func restoreFrom(t *testing.T, v *config.Values, path string, brokers ...int32) {
	t.Helper()
	if _, err := RestoreMetadata(t.Context(), v, path, brokers); err != nil {
		t.Fatal(err)
	}
}

func wantRefusal(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("%v, want %q", err, text)
	}
}

func createOn(t *testing.T, n *Node, name string, replicas ...int32) {
	t.Helper()
	topic := metadata.NewTopic{Name: name, Partitions: -1, ReplicationFactor: -1, Assignment: []metadata.PartitionAssignment{{Replicas: replicas}}}
	if r := n.controller.CreateTopics(t.Context(), []metadata.NewTopic{topic}, false); r[0].Err != nil {
		t.Fatal(r)
	}
	awaitTopic(t, n, name)
}

func appendTo(t *testing.T, n *Node, topic, value string, opts ...kgo.Opt) {
	t.Helper()
	cl := newClient(t, append(opts, kgo.SeedBrokers(n.Addr("")), kgo.MetadataMinAge(10*time.Millisecond), kgo.RecordDeliveryTimeout(time.Minute))...)
	defer cl.Close()
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func wantValues(t *testing.T, n *Node, topic string, want ...string) {
	t.Helper()
	if got := consume(t, n.Addr(""), topic, len(want)); !slices.Equal(got, want) {
		t.Errorf("%s has %q, want %q", topic, got, want)
	}
}

// startRestored starts controller 1 and the brokers that it waits for.
func (c *testCluster) startRestored(ids ...int32) (brokers *testCluster) {
	c.t.Helper()
	brokers = c.beside()
	started := make(chan error)
	go func() { started <- brokers.tryStart("broker", ids...) }()
	if err := errors.Join(c.tryStart(bothRoles, 1), <-started); err != nil {
		c.t.Fatal(err)
	}
	return brokers
}

// After the backup its leader falls behind, a topic is created, and producer ids are used.
func TestRestoreKeepsNewerRecords(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.start(bothRoles, 1)
	c.start("broker", 2, 3)
	createOn(t, c.nodes[1], "old", 2, 1)
	v := values(t, c.config(1, bothRoles)...)
	file := backUp(t, values(t, c.config(2, "broker")...))
	appendTo(t, c.nodes[1], "old", "a")
	c.stop(2)
	appendTo(t, c.nodes[1], "old", "b")
	createOn(t, c.nodes[1], "new", 3)
	appendTo(t, c.nodes[3], "new", "c")
	_, err := RestoreMetadata(t.Context(), v, file, nil)
	wantRefusal(t, err, "is in use by")
	c.stop(1)
	_, err = RestoreMetadata(t.Context(), values(t, "log.dirs="+lay(t, t.TempDir(), map[string]string{"meta.properties": identity(NewClusterID(), 1)})), file, nil)
	wantRefusal(t, err, "belongs to cluster")

	// Broker 3 is forgotten: it still runs, and the restore does not wait for it.
	restoreFrom(t, v, file, 1)
	c.start(bothRoles, 1)
	select {
	case <-c.nodes[3].Failed():
	case <-time.After(time.Minute):
		t.Fatal("a broker ran through the restore")
	}
	c.stopAll()
	c.start(bothRoles, 1)
	wantRefusal(t, c.tryStart("broker", 3), "did not see")
	c.stop(1)

	restoreFrom(t, v, file)
	c.startRestored(2, 3)
	c.await(1, "both in sync", func(img *metadata.Image) bool { return len(img.Topic("old").Partitions[0].ISR) == 2 })
	appendTo(t, c.nodes[1], "old", "d")
	wantValues(t, c.nodes[1], "old", "a", "b", "d")
	wantValues(t, c.nodes[1], "new", "c")
}

// Broker 3 has the last records and is left out. Then one topic is written to, as it is without any
// client when a transaction times out.
func TestSecondRestoreTruncatesNothing(t *testing.T) {
	t.Parallel()
	for level, name := range []string{"legacy elections", "log comparison"} {
		t.Run(name, func(t *testing.T) { secondRestoreTruncatesNothing(t, int16(level)) })
	}
}

func secondRestoreTruncatesNothing(t *testing.T, electionLevel int16) {
	t.Parallel()
	c := newCluster(t, 1)
	c.start(bothRoles, 1)
	c.start("broker", 2, 3)
	update := []metadata.FeatureUpdate{{Name: metadata.ElectionFeature, Level: electionLevel, Change: metadata.FeatureSafeDowngrade}}
	if outcome, err := c.nodes[1].controller.UpdateFeatures(t.Context(), update, false); err != nil || outcome.Err != nil {
		t.Fatal(outcome, err)
	}
	for _, topic := range []string{"idle", "forked", "continued"} {
		createOn(t, c.nodes[1], topic, 3, 2)
		appendTo(t, c.nodes[3], topic, "a")
	}
	v := values(t, c.config(1, bothRoles)...)
	file := backUp(t, values(t, c.config(2, "broker")...))
	c.stop(2)
	appendTo(t, c.nodes[3], "idle", "b")
	appendTo(t, c.nodes[3], "forked", "only on broker 3")
	dir := c.nodes[3].logs.DirPaths()[0]
	c.stop(3)
	c.stop(1)

	restoreFrom(t, v, file, 1, 2)
	brokers := c.startRestored(2)
	appendTo(t, c.nodes[1], "forked", "c")
	appendTo(t, c.nodes[1], "continued", "c")
	brokers.stopAll()
	c.stop(1)

	restoreFrom(t, v, file)
	c.startRestored(2, 3)
	for topic, last := range map[string]string{"idle": "b", "forked": "c", "continued": "c"} {
		c.await(1, "all in sync", func(img *metadata.Image) bool {
			p := img.Topic(topic).Partitions[0]
			return len(p.ISR) == len(p.Replicas)
		})
		wantValues(t, c.nodes[1], topic, "a", last)
	}
	aside, _ := filepath.Glob(filepath.Join(dir, "*-stray", "*.log"))
	if len(aside) != 1 {
		t.Fatalf("set aside: %q", aside)
	}
	if kept, err := os.ReadFile(aside[0]); !bytes.Contains(kept, []byte("only on broker 3")) {
		t.Errorf("%s lacks the record: %v", aside[0], err)
	}
}

// Retention as the backup has it counts only when somebody says so.
func TestRestorePausesDeletion(t *testing.T) {
	for _, store := range []string{"embedded", "external"} {
		t.Run(store, func(t *testing.T) {
			lines := []string{"listeners=PLAINTEXT://127.0.0.1:0", "log.dirs=" + t.TempDir(), "log.retention.ms=3600000"}
			if store == "external" {
				lines = append(lines, "metadata.etcd.endpoints="+externalEtcd(t))
			}
			n := startNode(t, Options{}, lines...)
			createOn(t, n, "t", 1)
			if store == "embedded" {
				stopNode(t, n)
			}
			file := backUp(t, values(t, lines...))
			stopNode(t, n)
			if store == "external" {
				_, err := RestoreMetadata(t.Context(), values(t, lines...), file, nil)
				wantRefusal(t, err, "a prefix that is not in use")
				lines = append(lines, "metadata.etcd.prefix=/restored")
			}
			restoreFrom(t, values(t, lines...), file)
			n = startNode(t, Options{}, lines...)
			log := n.logs.Log(storage.TopicPartition{Topic: "t"})
			if cfg := log.Config(); cfg.RetentionMs != -1 || cfg.MinCompactionLagMs == 0 {
				t.Errorf("paused: %+v", cfg)
			}
			wantRefusal(t, n.brokerWarnings(), "log.deletion.paused")
			r := n.controller.AlterConfigs(t.Context(), []metadata.ConfigAlteration{{
				Resource: metadata.ConfigResource{Type: metadata.ConfigBroker}, Ops: []metadata.ConfigOp{{Key: "log.deletion.paused", Kind: metadata.ConfigDelete}},
			}}, false)
			if cfg := log.Config(); r[0].Err != nil || cfg.RetentionMs != 3600000 || cfg.MinCompactionLagMs != 0 {
				t.Errorf("resumed: %v, %+v", r, cfg)
			}
		})
	}
}

// Of three secured nodes one is gone, and one has lost its metadata but has the longest log.
func TestStartOverAfterALostMajority(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	a := testutil.NewAuthority(t)
	c := newCluster(t, 3, append(between(t, a, "SASL_SSL"), "controller.quorum.auto.join.enable=true")...)
	settings := func(id int32, more ...string) *config.Values {
		return values(t, append(c.config(id, bothRoles), more...)...)
	}
	c.start(bothRoles, 1, 2, 3)
	c.await(1, "three brokers", serving(3))
	createOn(t, c.nodes[1], "t", 1, 2, 3)
	file := backUp(t, settings(1))
	c.stop(1)
	appendTo(t, c.nodes[2], "t", "a", asNode(a, "SASL_SSL")...)
	_, err := RestoreMetadata(t.Context(), settings(1), file, nil)
	wantRefusal(t, err, "another controller runs")
	c.stopAll()
	if _, err := SetMetadataAside(settings(2)); err != nil {
		t.Fatal(err)
	}
	restoreFrom(t, settings(1, "metadata.etcd.dial.timeout.ms=100"), MetadataDir(settings(1)), 1, 2)
	c.start(bothRoles, 1, 2)
	c.await(1, "both in sync", func(img *metadata.Image) bool { return len(img.Topic("t").Partitions[0].ISR) == 2 })
	appendTo(t, c.nodes[1], "t", "b", asNode(a, "SASL_SSL")...)
	_, members, err := ReadMetadata(t.Context(), settings(2))
	if got := fmt.Sprint(c.nodes[1].logs.Log(storage.TopicPartition{Topic: "t"}).LogEndOffset(), len(members), err); got != "2 2 <nil>" {
		t.Errorf("records, members and error: %s", got)
	}
}

func TestBackupNamesARefusedLogin(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, between(t, testutil.NewAuthority(t), "SASL_SSL")...)
	c.start(bothRoles, 1)
	wrong := "listener.name.controller.plain.sasl.jaas.config=" + strings.ReplaceAll(plainEntry, "admin-secret", "other")
	_, _, err := ReadMetadata(t.Context(), values(t, append(c.config(2, "broker"), wrong)...))
	wantRefusal(t, err, "controller at 127.0.0.1")
}

func TestALeftOutNodeGetsNoVote(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newCluster(t, 2, "controller.quorum.auto.join.enable=true")
	c.start(bothRoles, 1, 2)
	c.await(1, "two brokers", serving(2))
	createOn(t, c.nodes[1], "t", 2)
	appendTo(t, c.nodes[2], "t", "a")
	c.stopAll()
	v := values(t, append(c.config(1, bothRoles), "metadata.etcd.dial.timeout.ms=100")...)
	restoreFrom(t, v, MetadataDir(v), 1)
	c.start(bothRoles, 1)
	if _, err := SetMetadataAside(values(t, c.config(2, bothRoles)...)); err != nil {
		t.Fatal(err)
	}
	wantRefusal(t, c.tryStart(bothRoles, 2), "did not see")
	createOn(t, c.nodes[1], "after", 1)
}

func TestARestoreNamesWhatOnlyTheBucketHas(t *testing.T) {
	simulated(t, func(t *testing.T) {
		url, withdraw := remote.Publish("only-in-bucket", remote.NewMemory())
		defer withdraw()
		n := inMemory(t, "remote.storage.url="+url, "remote.backup.enable=true")
		createOn(t, n, "t", n.ID())
		err1 := n.controller.Await(t.Context(), func(img *metadata.Image) bool { return img.Backup().Records })
		kvs, _, err2 := n.store.Get(t.Context(), "")
		with, err3 := points.WithoutReplica(backup.Snapshot{KVs: kvs}, []int32{n.ID()})
		without, err4 := points.WithoutReplica(backup.Snapshot{KVs: kvs}, []int32{n.ID() + 1})
		if err := errors.Join(err1, err2, err3, err4); err != nil || len(with) > 0 || !slices.Equal(without, []string{"t"}) {
			t.Errorf("with the broker %q, without it %q, %v", with, without, err)
		}
	})
}

// Broker 2 is a replica of both topics, but was down when one of them got its record.
func TestARestoreNamesWhatASurvivorHasMissed(t *testing.T) {
	t.Parallel()
	url, withdraw := remote.Publish("survivor-has-missed", remote.NewMemory())
	defer withdraw()
	c := newCluster(t, 1, "remote.storage.url="+url, "remote.backup.enable=true", "remote.backup.hold.ms=30000")
	c.start(bothRoles, 1)
	c.start("broker", 2)
	createOn(t, c.nodes[1], "missed", 1, 2)
	createOn(t, c.nodes[1], "empty", 1, 2)
	v := values(t, c.config(1, bothRoles)...)
	file := backUp(t, v)
	c.stop(2)
	appendTo(t, c.nodes[1], "missed", "a")
	if _, err := c.nodes[1].backup.WritePoint(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	c.stopAll()
	for survivor, want := range map[int32][]string{1: nil, 2: {"missed"}} {
		if done, err := RestoreMetadata(t.Context(), v, file, []int32{survivor}); err != nil || !slices.Equal(done.OnlyInBucket, want) {
			t.Errorf("with broker %d: %q, %v", survivor, done.OnlyInBucket, err)
		}
	}
}
