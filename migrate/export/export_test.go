package export

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/coordinator/logstate"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/backup"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

const testCluster = "MkU3OEVBNTcwNTJENDM2Qg"

var ordersID = metadata.ID{7}

// groupKey is the key of the metadata of the classic group g.
var groupKey = []byte{0, 2, 0, 1, 'g'}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func rejected(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("got the error %v, want %q", err, want)
	}
}

// stopped is a stopped cluster with the partition orders-0 on all nodes. Each record has a segment of its own.
type stopped struct {
	t     *testing.T
	root  string
	nodes int
	topic string
	kvs   []metadata.KV
	out   bytes.Buffer
}

// testLog has the leader epoch of each record.
type testLog struct {
	epochs           []int32
	start, committed int64
}

func newStopped(t *testing.T, p metadata.Partition, logs ...testLog) *stopped {
	return newStoppedWith(t, "orders", p, logs...)
}

func newStoppedWith(t *testing.T, topic string, p metadata.Partition, logs ...testLog) *stopped {
	s := &stopped{t: t, root: t.TempDir(), nodes: len(logs), topic: topic}
	h := metadata.Inheritance{ClusterID: testCluster, Features: map[string]int16{featureMetadata: 33, featureELR: 1}}
	h.Topics = []*metadata.Topic{{Name: topic, ID: ordersID, Partitions: []*metadata.Partition{&p}}}
	for i, l := range logs {
		p.Replicas = append(p.Replicas, int32(i+1))
		h.Brokers = append(h.Brokers, metadata.Heir{ID: int32(i + 1)})
		s.open(i+1, func(m *storage.Manager) { s.writeLog(m, l) })
	}
	ops, err := h.Ops(1)
	must(t, err)
	for _, op := range ops {
		s.put(op.Key, string(op.Value))
	}
	return s
}

func newSingle(t *testing.T) *stopped {
	return newStopped(t, metadata.Partition{Leader: 1, ISR: []int32{1}}, testLog{epochs: []int32{0, 0}, start: 5})
}

func (s *stopped) path(format string, args ...any) string {
	return filepath.Join(s.root, fmt.Sprintf(format, args...))
}

func (s *stopped) open(node int, use func(*storage.Manager)) {
	m, err := storage.Open(storage.Options{FS: vfs.Volatile{FS: vfs.OS{}}, Dirs: []string{s.path("%d", node)}, NodeID: int32(node), ClusterID: testCluster})
	must(s.t, err)
	use(m)
	must(s.t, m.Close(s.t.Context()))
}

func (s *stopped) writeLog(m *storage.Manager, content testLog) {
	cfg := logconfig.Default()
	cfg.SegmentBytes = 1000
	l, err := m.CreateLogIn(m.DirPaths()[0], storage.TopicPartition{Topic: s.topic}, storage.TopicID(ordersID), cfg)
	must(s.t, err)
	must(s.t, l.TruncateFullyAndStartAt(content.start))
	for _, epoch := range content.epochs {
		_, err := l.AppendAsFollower(logstate.Record{Key: groupKey, Value: make([]byte, 800)}.AppendBatch(nil, l.LogEndOffset(), epoch), epoch)
		must(s.t, err)
	}
	l.SetHighWatermark(content.committed)
}

func (s *stopped) put(key, value string) {
	s.kvs = append(s.kvs, metadata.KV{Key: key, Value: []byte(value)})
}

func (s *stopped) options(node int, settings ...string) Options {
	var voters []string
	for n := range s.nodes {
		voters = append(voters, fmt.Sprintf("%d@host%[1]d:9093", n+1))
	}
	var source config.Source
	for _, line := range append([]string{
		fmt.Sprint("node.id=", node), "log.dirs=" + s.path("%d", node), "listeners=PLAINTEXT://:9092,CONTROLLER://:9093", "controller.quorum.voters=" + strings.Join(voters, ","),
	}, settings...) {
		key, value, _ := strings.Cut(line, "=")
		source.Lines = append(source.Lines, config.Line{Key: key, Value: value})
	}
	values, _, err := config.Build(source)
	must(s.t, err)
	var saved bytes.Buffer
	must(s.t, backup.Snapshot{KVs: s.kvs, Revision: 10}.Write(&saved))
	must(s.t, os.WriteFile(s.path("backup"), saved.Bytes(), 0o600))
	return Options{Config: values, Reports: s.path("reports"), Metadata: s.path("backup"), Release: Release{NewestRelease, releases[NewestRelease]}, Out: &s.out}
}

func (s *stopped) onAll(step func(context.Context, Options) error) {
	s.t.Helper()
	for n := range s.nodes {
		must(s.t, step(s.t.Context(), s.options(n+1)))
	}
}

// segments describes the exported log, with L for a link and c for a file of its own.
func (s *stopped) segments(node int) (kinds string) {
	files, err := vfs.OS{}.List(s.path("%d-kafka/orders-0", node))
	must(s.t, err)
	for _, f := range segmentsOf(files) {
		kinds += map[bool]string{true: "L", false: "c"}[f.Links > 1]
	}
	return kinds
}

func TestOnlyDivergedSegmentsAreCopied(t *testing.T) {
	s := newStopped(t, metadata.Partition{Leader: 1, LeaderEpoch: 2, ISR: []int32{1, 2}},
		testLog{epochs: []int32{0, 2, 2, 2}, committed: 2},
		testLog{epochs: []int32{0, 2}, committed: 1},
		testLog{epochs: []int32{0, 0, 0}, committed: 3}) // it has missed an unclean election
	s.onAll(Prepare)
	s.onAll(Finish)
	for i, want := range []string{"LLLLc", "LLc", "ccc"} {
		if got := s.segments(i + 1); got != want {
			t.Errorf("node %d has the segments %s, want %s", i+1, got, want)
		}
	}
	if announced := strings.Count(s.out.String(), "more to copy, because Kafka may truncate these replicas: orders-0"); announced != 1 {
		t.Errorf("%d nodes have announced copies:\n%s", announced, &s.out)
	}
	if found := regexp.MustCompile(`fingerprint \w+:`).FindAllString(s.out.String(), -1); len(found) != 3 || len(slices.Compact(found)) != 1 {
		t.Errorf("fingerprints %q", found)
	}
	for _, name := range []string{"reports", "reports/node-1.report", "1-kafka/server.properties", "1-kafka/" + kraftDir} {
		if info, err := os.Stat(filepath.Join(s.root, name)); err != nil || info.Mode()&0o077 != 0 {
			t.Errorf("%s is not private: %v", name, err)
		}
	}
}

func TestCopyLinksNothing(t *testing.T) {
	for copies, want := range map[bool]string{false: "LLc", true: "cc"} {
		s := newSingle(t)
		o := s.options(1)
		o.Copy = copies
		must(t, Single(t.Context(), o))
		if got := s.segments(1); got != want {
			t.Errorf("with --copy=%v the segments are %s, want %s", copies, got, want)
		}
	}
}

func TestOnlyUnfinishedOutputIsReplaced(t *testing.T) {
	for files, want := range map[string]string{
		"notes.txt":                 "is not empty",
		markerFile + " .lock":       "has run on",
		markerFile + " " + metaFile: "has run on",
		markerFile + " " + kraftDir + "/00000000000000000009.log": "has run on",
		markerFile + " other-0/00000000000000000000.log":          "",
	} {
		s := newSingle(t)
		var last string
		for name := range strings.FieldsSeq(files) {
			last = s.path("1-kafka/%s", name)
			must(t, errors.Join(os.MkdirAll(filepath.Dir(last), 0o700), os.WriteFile(last, []byte("node 1\n"), 0o600)))
		}
		o := s.options(1)
		o.Force = true
		if want == "" {
			must(t, Single(t.Context(), o))
		}
		rejected(t, Single(t.Context(), o), cmp.Or(want, "has a finished export"))
		if exists(last) != (want != "") {
			t.Errorf("%s: exists is %v", last, exists(last))
		}
	}
}

func TestOutdatedExportIsNotRecommended(t *testing.T) {
	s := newSingle(t)
	o := s.options(1)
	must(t, Single(t.Context(), o))
	rejected(t, Single(t.Context(), o), "Start Kafka with")

	s.open(1, func(m *storage.Manager) { must(t, m.StampBrokerEpoch(100)) })
	for _, step := range []func(context.Context, Options) error{DryRun, Single, Prepare} {
		rejected(t, step(t.Context(), o), "has an outdated export")
	}
	must(t, os.RemoveAll(s.path("1-kafka")))
	must(t, Single(t.Context(), o))
}

func TestDestinationMustBeSeparate(t *testing.T) {
	s := newSingle(t)
	must(t, os.Symlink(s.path("1"), s.path("link")))
	for _, to := range []string{s.root, s.path("1"), s.path("1/below"), s.path("link/below")} {
		o := s.options(1)
		o.To = []string{to}
		rejected(t, Single(t.Context(), o), "overlaps")
	}
}

func TestObstaclesLeaveNothingBehind(t *testing.T) {
	for want, c := range map[string]struct {
		cause    func(*stopped)
		forcible bool
	}{
		"only in the bucket": {cause: func(s *stopped) {
			s.put("tier/"+metadata.FormatID(ordersID)+"/0", `{"v":1,"folder":"`+metadata.FormatID(ordersID)+`","series":1,"start":2,"end":6,"tiered":true,"object":{"name":"o","bytes":9,"footerBytes":9}}`)
		}},
		"restore is unfinished": {cause: func(s *stopped) { s.put(metadata.RestoreKey, `{"v":1,"pending":true}`) }},
		"has seen newer metadata": {forcible: true, cause: func(s *stopped) {
			s.open(1, func(m *storage.Manager) {
				m.Start()
				m.RaiseMetadataWrite(1 << 60)
				must(t, m.AwaitMetadataWrite(t.Context(), 1<<60))
			})
		}},
		"hanging transactions": {forcible: true, cause: func(s *stopped) {
			s.open(1, func(m *storage.Manager) {
				_, err := m.Logs()[0].AppendAsFollower(logstate.Record{Producer: &protocol.Producer{ID: 4}}.AppendBatch(nil, 7, 0), 0)
				must(t, err)
			})
		}},
		"no exported log was in sync": {forcible: true, cause: func(s *stopped) { must(t, os.RemoveAll(s.path("1/orders-0"))) }},
		"logs are left out":           {forcible: true, cause: func(s *stopped) { must(t, os.CopyFS(s.path("1/new-0"), os.DirFS(s.path("1/orders-0")))) }},
	} {
		s := newSingle(t)
		c.cause(s)
		o := s.options(1)
		rejected(t, Single(t.Context(), o), want)
		if exists(s.path("1-kafka")) {
			t.Errorf("%s: the output exists", want)
		}
		o.Force = true
		if err := Single(t.Context(), o); (err == nil) != c.forcible || c.forcible && !strings.Contains(s.out.String(), want) {
			t.Errorf("%s with --force: %v\n%s", want, err, &s.out)
		}
	}
}

func TestDryRunListsAllObstacles(t *testing.T) {
	s := newStopped(t, metadata.Partition{Leader: 1, ISR: []int32{1}, Adding: []int32{2}}, testLog{}, testLog{})
	s.open(1, func(*storage.Manager) {
		rejected(t, Prepare(t.Context(), s.options(1)), "Stop gregor")
		err := DryRun(t.Context(), s.options(1, "log.deletion.paused=true", "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
			"sasl.mechanism.controller.protocol=SCRAM-SHA-512"))
		for _, want := range []string{"being reassigned", "log.deletion.paused", "quorum with SCRAM"} {
			rejected(t, err, want)
		}
	})
}

func TestGroupSettingsThatKafkaLacksAreLeftOut(t *testing.T) {
	s := newSingle(t)
	s.put("features/"+featureGroup, `{"v":1,"level":1}`)
	s.put("configs/groups/billing", `{"v":1,"configs":{"disconnect.timeout.ms":"10000","share.release.backoff.ms":"500","consumer.session.timeout.ms":"50000"}}`)
	must(t, DryRun(t.Context(), s.options(1)))
	if out := s.out.String(); !strings.Contains(out, `disconnect.timeout.ms (group "billing")`) || strings.Contains(out, "consumer.session.timeout.ms") ||
		!strings.Contains(out, `share.release.backoff.ms (group "billing")`) {
		t.Error(out)
	}
}

func TestSchemaValidationIsLeftOut(t *testing.T) {
	s := newSingle(t)
	s.put("topics/orders", `{"v":1,"id":"`+metadata.FormatID(ordersID)+`","partitions":1,"configs":{"value.schema.validation":"record"}}`)
	must(t, DryRun(t.Context(), s.options(1)))
	if out := s.out.String(); !strings.Contains(out, `value.schema.validation (topic "orders")`) {
		t.Error(out)
	}
}

func TestFinishChecksTheReports(t *testing.T) {
	s := newStopped(t, metadata.Partition{Leader: 1, ISR: []int32{1, 2}}, testLog{}, testLog{})
	ctx, first := t.Context(), s.options(1)
	rejected(t, Single(ctx, first), "has other nodes")
	must(t, Prepare(ctx, first))
	rejected(t, Finish(ctx, first), "no report of node 2")
	second := s.options(2)
	second.To = []string{s.path("1-kafka")}
	rejected(t, Prepare(ctx, second), "is not empty")

	name := reportFile(first.Reports, 1)
	old, err := os.ReadFile(name)
	must(t, err)
	s.onAll(Prepare)
	must(t, os.WriteFile(name, old, 0o600))
	rejected(t, Finish(ctx, first), "does not belong to this node's report")
	must(t, os.WriteFile(name, old[:len(old)-3], 0o600))
	rejected(t, Finish(ctx, first), "is damaged")

	must(t, Prepare(ctx, first))
	s.open(1, func(m *storage.Manager) { must(t, m.StampBrokerEpoch(100)) })
	rejected(t, Finish(ctx, first), "gregor has run since")
}

// countdown is a context that ends after a number of checks.
type countdown struct {
	context.Context
	left atomic.Int32
}

func (c *countdown) Err() error {
	if c.left.Add(-1) < 0 {
		return context.Canceled
	}
	return nil
}

func TestInterruptedFinishIsRepeated(t *testing.T) {
	s := newStopped(t, metadata.Partition{Leader: 2, LeaderEpoch: 1, ISR: []int32{2}}, testLog{epochs: []int32{0, 0, 0, 0}, committed: 1}, testLog{epochs: []int32{0, 1}})
	s.onAll(Prepare)
	for checks := int32(0); ; checks++ {
		ctx := &countdown{Context: t.Context()}
		ctx.left.Store(checks)
		err := Finish(ctx, s.options(1))
		if err == nil {
			break
		}
		if !errors.Is(err, context.Canceled) || exists(s.path("1-kafka/%s", metaFile)) {
			t.Fatalf("after %d checks, Kafka could start, or the error is another: %v", checks, err)
		}
		if left, _ := filepath.Glob(s.path("1-kafka/*/*%s", tmpSuffix)); len(left) > 0 || exists(s.path("1-kafka/export-work")) {
			t.Fatalf("after %d checks, temporary files are left: %v", checks, left)
		}
	}
	if got := s.segments(1); got != "Lccc" {
		t.Errorf("the segments are %s", got)
	}
}

func TestFailedPrepareLeavesNothing(t *testing.T) {
	s := newSingle(t)
	o := s.options(1)
	o.Copy = true
	ctx := &countdown{Context: t.Context()}
	ctx.left.Store(3)
	if rejected(t, Prepare(ctx, o), "run it again"); exists(s.path("1-kafka")) {
		t.Error("the output exists")
	}
}

func TestSpaceIsAddedUpByFileSystem(t *testing.T) {
	dir, needed := t.TempDir(), spaceNeeds{}
	_, usable, err := vfs.OS{}.Usage(dir)
	must(t, errors.Join(err, needed.add(filepath.Join(dir, "a"), usable/3*2)))
	rejected(t, needed.add(filepath.Join(dir, "b"), usable/3*2), "has room for")
}

func TestDamagedReplicaOfACoordinator(t *testing.T) {
	const firstSegment = "__consumer_offsets-0/00000000000000000000.log"
	log := testLog{epochs: []int32{0, 0}, committed: 2}
	write := func(name string, at int64) {
		f, err := os.OpenFile(name, os.O_WRONLY, 0)
		must(t, err)
		_, err = f.WriteAt([]byte("??"), at)
		must(t, errors.Join(err, f.Close()))
	}

	s := newStoppedWith(t, metadata.OffsetsTopic, metadata.Partition{Leader: 1, ISR: []int32{1, 2}}, log, log)
	write(s.path("1/%s", firstSegment), 100)
	must(t, DryRun(t.Context(), s.options(1)))
	if !strings.Contains(s.out.String(), "on node 1 is damaged") {
		t.Errorf("the dry run printed:\n%s", &s.out)
	}
	s.onAll(Prepare)
	s.onAll(Finish)
	if state, err := readCoordinator(s.path("1-kafka/__consumer_offsets-0"), metadata.OffsetsTopic); err != nil || len(state.Records) != 1 {
		t.Errorf("the damaged node has %d records: %v", len(state.Records), err)
	}

	s = newStoppedWith(t, metadata.OffsetsTopic, metadata.Partition{Leader: 1, ISR: []int32{1}}, log)
	o, last := s.options(1), s.path("1/__consumer_offsets-0/00000000000000000001.log")
	info, err := os.Stat(last)
	must(t, err)
	for _, size := range []int64{info.Size() + 5, info.Size() + 1000, info.Size()} { // an append in progress, and preallocation
		must(t, errors.Join(os.Truncate(last, size), DryRun(t.Context(), o)))
	}
	write(s.path("1/%s", firstSegment), 100)
	rejected(t, DryRun(t.Context(), o), "checksum is wrong")
	rejected(t, Single(t.Context(), o), "checksum is wrong")
	o.Force = true
	must(t, Single(t.Context(), o))
}

func TestIgnoredPluginsAreNamed(t *testing.T) {
	s := newSingle(t)
	must(t, DryRun(t.Context(), s.options(1, "metric.reporters=org.apache.kafka.common.metrics.JmxReporter, com.example.Reporter")))
	if !strings.Contains(s.out.String(), "ignores metric.reporters, but Kafka fails to start unless its class path has com.example.Reporter.") {
		t.Error(&s.out)
	}
}
