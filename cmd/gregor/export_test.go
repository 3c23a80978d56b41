package main

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/config/image"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// storedNode unpacks a released format beside its server.properties.
func storedNode(t *testing.T, archive string, settings ...string) (dir string) {
	dir = t.TempDir()
	unpack(t, archive, dir)
	if err := os.WriteFile(filepath.Join(dir, "server.properties"), []byte(strings.Join(slices.Concat(storedOverrides, settings), "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func fileSums(t *testing.T, dir string) map[string][sha256.Size]byte {
	sums := map[string][sha256.Size]byte{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || e.Name() == node.ExportMarkerFile {
			return err
		}
		data, err := os.ReadFile(path)
		sums[path] = sha256.Sum256(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sums
}

// TestExportSurvivesKills kills the export in each of its phases. The import then stands in for Apache Kafka.
func TestExportSurvivesKills(t *testing.T) {
	testutil.OnlyInFull(t, "starts many processes")
	t.Parallel()
	for _, archive := range []string{"testdata/format-1-killed.tar.gz", withJournal} {
		t.Run(filepath.Base(archive), func(t *testing.T) { exportWithKills(t, storedNode(t, archive)) })
	}
}

func exportWithKills(t *testing.T, dir string) {
	before := fileSums(t, filepath.Join(dir, "data"))
	for _, phase := range []string{"cloning", "recovering", "completing"} {
		cmd := command(t.Context(), dir, "export", "server.properties")
		out, err := cmd.StdoutPipe()
		if err := errors.Join(err, cmd.Start()); err != nil {
			t.Fatal(err)
		}
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if strings.HasPrefix(lines.Text(), phase) {
				cmd.Process.Kill()
			}
		}
		cmd.Wait()
	}
	if _, said, code := run(t, dir, nil, "export", "server.properties"); code != 0 && !strings.Contains(said, "has a finished export") {
		t.Fatal(said)
	}
	if _, said, code := run(t, dir, nil, "import", "data-kafka/server.properties"); code != 0 {
		t.Fatal(said)
	}
	p := start(t, dir, nil, append(storedArgs()[1:], "--override", "log.dirs=data-kafka-gregor", "--override", "log.cleaner.enable=false")...)
	checkStored(t, p.addr)
	p.stop()
	if !maps.Equal(before, fileSums(t, filepath.Join(dir, "data"))) {
		t.Error("gregor's files have changed")
	}
}

func TestGregorStartsOnlyWithoutItsExport(t *testing.T) {
	testutil.OnlyInFull(t, "starts many processes")
	t.Parallel()
	dir := storedNode(t, "testdata/format-1-stopped.tar.gz")
	barrier := filepath.Join(dir, "data", node.KafkaBarrier)
	expect := func(wantCode int, want string, args ...string) {
		t.Helper()
		if out, said, code := run(t, dir, nil, args...); code != wantCode || !strings.Contains(out+said, want) {
			t.Fatalf("%v: exit code %d, and no %q in %s%s", args, code, want, out, said)
		}
	}
	expect(0, "gregor export discard", "export", "server.properties")
	expect(1, "data-kafka: start Kafka there, or run gregor export discard", "start", "server.properties")
	// The log directory of a separate controller need not outlast a reboot.
	expect(1, "was exported", "start", "server.properties", "--override", "log.dirs=new", "--override", "metadata.log.dir=data")
	expect(0, "done", "import", "data-kafka/server.properties")
	expect(0, "removed the export", "export", "discard", "server.properties")
	if err := errors.Join(os.Remove(barrier), os.Remove(filepath.Join(dir, "data-kafka-gregor", node.KafkaBarrier))); err != nil {
		t.Error("Kafka could start after the export or the import:", err)
	}

	p := start(t, dir, nil, "server.properties", "--override", "log.cleaner.enable=false")
	checkStored(t, p.addr)
	p.stop()
	if _, err := os.Stat(barrier); err != nil {
		t.Error("Kafka could start after gregor:", err)
	}
	expect(0, "done", "export", "server.properties")
	expect(0, "removed only the marker", "export", "discard", "server.properties", "--marker-only")
	start(t, dir, nil, "server.properties").stop()
}

func TestExportWritesKafkasConfiguration(t *testing.T) {
	t.Parallel()
	dir := storedNode(t, "testdata/format-1-stopped.tar.gz", "com.example.plugin=kept", "users.dir=users", "super.users=User:admin",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "delegation.token.secret.key=${env:SECRET}",
		"config.providers=env", "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider",
		"topic.rule.max.partitions=12", "topic.rule.keep=topics:* deny:delete", "log.write.caching=true")
	to := filepath.Join(dir, `Käfka \ 🪲`)
	out, said, code := run(t, dir, []string{"SECRET=hidden", "KAFKA_NUM_PARTITIONS=7"}, "export", "server.properties", "--to", to)
	if code != 0 || !strings.Contains(out, "warning: users.dir no longer applies") || !strings.Contains(out, "Kafka does not sync") {
		t.Fatal(out, said)
	}
	got, err := image.LoadProperties(filepath.Join(to, "server.properties"))
	if err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{
		"log.dirs": regexp.QuoteMeta(to), "num.partitions": "7", "com.example.plugin": "kept", "users.dir": "", "process.roles": "broker,controller",
		"delegation.token.secret.key": `\$\{env:SECRET\}`, "offsets.topic.replication.factor": "1", "super.users": `User:admin;User:node-\w+`,
		"controller.quorum.voters": `1@127\.0\.0\.1:\d+`, "listener.security.protocol.map": "CONTROLLER:SASL_PLAINTEXT,LOOPBACK:SASL_PLAINTEXT,.*",
		"topic.rule.max.partitions": "12", "topic.rule.keep": "", "log.write.caching": "",
	} {
		if !regexp.MustCompile("^" + want + "$").MatchString(got[key]) {
			t.Errorf("%s=%s, want %s", key, got[key], want)
		}
	}
}

func TestExportWarnsOfWaitingRecords(t *testing.T) {
	testutil.OnlyInFull(t, "it starts a broker and two commands as processes")
	t.Parallel()
	dir := storedNode(t, "testdata/format-1-stopped.tar.gz")
	p := start(t, dir, nil, "server.properties")
	if out, said, code := run(t, dir, nil, "topic", "create", "orders.retry", "-c", "delivery.delay.ms=5m", "-b", p.addr); code != 0 {
		t.Fatal(out, said)
	}
	p.stop()
	out, said, code := run(t, dir, nil, "export", "server.properties")
	for _, want := range []string{`delivery.delay.ms (topic "orders.retry")`, "waiting records of the topic orders.retry at once", "300000 ms"} {
		if code != 0 || !strings.Contains(out, want) {
			t.Errorf("no %q in %s%s", want, out, said)
		}
	}
}

func TestWriteCachingBetweenGregorAndKafka(t *testing.T) {
	testutil.OnlyInFull(t, "it starts a broker and three commands as processes")
	t.Parallel()
	dir := storedNode(t, "testdata/format-1-stopped.tar.gz", "log.flush.interval.messages=9223372036854775807")
	namesLine := regexp.MustCompile(`server.properties:\d+: log.flush.interval.messages: the maximum means log.write.caching=true`)
	if _, said, _ := run(t, dir, nil, "config", "server.properties"); !namesLine.MatchString(said) {
		t.Error("gregor config:", said)
	}
	p := start(t, dir, nil, "server.properties")
	admin := kadm.NewClient(newClient(t, p.addr))
	if err := errors.Join(
		second(admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "write.caching", Value: new("true")}}, "plain")),
		second(admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "log.write.caching", Value: new("true")}})),
	); err != nil {
		t.Fatal(err)
	}
	p.stop()
	out, said, code := run(t, dir, nil, "export", "server.properties")
	if code != 0 || !strings.Contains(out, `write.caching (topic "plain")`) || !strings.Contains(out, "log.write.caching (all brokers)") {
		t.Fatal(out, said)
	}
	if out, said, code := run(t, dir, nil, "import", "data-kafka/server.properties", "--dry-run"); code != 0 || !namesLine.MatchString(out) {
		t.Error("gregor import:", out, said)
	}
}

// TestExportOfAVolume has the image's layout: the log directory is a mount, and a variable names it. Both mounts are of one file system.
func TestExportOfAVolume(t *testing.T) {
	t.Parallel()
	dir := storedNode(t, "testdata/format-1-stopped.tar.gz")
	inContainer := func(args ...string) ([]byte, error) {
		const script = `mkdir -p export && mount --bind data data && mount --bind export export && exec "$@"`
		cmd := exec.CommandContext(t.Context(), "unshare", append([]string{"--map-root-user", "--mount", "sh", "-c", script, "sh"}, args...)...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), asGregor+"=1", "GREGOR_DEFAULT_LOG_DIR="+filepath.Join(dir, "data"))
		return cmd.CombinedOutput()
	}
	if out, err := inContainer("true"); err != nil {
		t.Skipf("needs a mount namespace: %v: %s", err, out)
	}
	if out, err := inContainer(os.Args[0], "export"); err == nil || !bytes.Contains(out, []byte("is a whole volume")) {
		t.Errorf("without --to: %v: %s", err, out)
	}
	if out, err := inContainer(os.Args[0], "export", "--to", "export/kafka"); err != nil || !bytes.Contains(out, []byte("up to 0 B to link")) {
		t.Errorf("with --to: %v: %s", err, out)
	}
}

// TestExportHasTheLastChanges kills the node before etcd has moved the last topics from its log to its database.
func TestExportHasTheLastChanges(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := start(t, dir, []string{"KAFKA_CREATE_ACLS=Deny Group:guests Read Topic:LITERAL:wages", "KAFKA_AUTHORIZER_CLASS_NAME="}, storedArgs()[1:]...)
	admin := kadm.NewClient(newClient(t, p.addr))
	for n := range 5 {
		if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, fmt.Sprint("topic", n)); err != nil {
			t.Fatal(err)
		}
	}
	rule := kadm.AlterConfig{Name: "topic.rule.keep", Value: new("topics:* deny:delete")}
	ofPlugIn := kadm.AlterConfig{Name: "topic.rule.max.partitions", Value: new("12")}
	if _, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{rule, ofPlugIn}); err != nil {
		t.Fatal(err)
	}
	p.cmd.Process.Kill()
	p.cmd.Wait()
	out, said, code := run(t, dir, nil, "export")
	if code != 0 || !strings.Contains(out, " 5 topics") || strings.Contains(out, "etcd") {
		t.Error(out, said)
	}
	if !strings.Contains(out, "warning: topic.rule.keep will be lost") {
		t.Errorf("no warning of the topic rule in:\n%s", out)
	}
	if !strings.Contains(out, `can open their resources: READ on TOPIC "wages" for "Group:guests"`) {
		t.Errorf("no warning of the ACL for a group in:\n%s", out)
	}
	if strings.Contains(out, ofPlugIn.Name) {
		t.Errorf("a plug-in's setting is left out in:\n%s", out)
	}
}
