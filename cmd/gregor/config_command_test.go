package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/config/image"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestConfigCommand(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "server.properties")
	if err := os.WriteFile(path, []byte("\nnum.partitions=5\nssl.key.password=hunter2\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	out, errs, code := run(t, dir, []string{"KAFKA_LOG_RETENTION_HOURS=3"}, "config", path, "--override", "min.insync.replicas=2")
	if code != 0 {
		t.Fatal(errs)
	}
	for _, want := range []string{
		"\n# " + path + ":2\nnum.partitions=5\n",
		"\n# environment variable KAFKA_LOG_RETENTION_HOURS\nlog.retention.hours=3\n",
		"\n# --override\nmin.insync.replicas=2\n",
		"\n#log.segment.bytes=1073741824\n", "\n#http.address=127.0.0.1:9644\n", "\n#broker.rack=\n",
		"\n#ssl.key.password=[hidden]\n",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is not in the output", want)
		}
	}
	if strings.Contains(out, "hunter2") {
		t.Error("a password is shown")
	}
	if n := strings.Count(out, "\n"); n < 300 {
		t.Errorf("only %d lines", n)
	}
	out, _, _ = run(t, dir, nil, "config", "--set", "--json", path)
	var rows []settingRow
	if err := json.Unmarshal([]byte(out), &rows); err != nil || len(rows) != 2 {
		t.Errorf("%v: %s", err, out)
	}
}

// TestConfigPrintsWhatCanBeRead reads back what the command prints, with and without
// descriptions: the same keys are set to the same values, and nothing else is.
func TestConfigPrintsWhatCanBeRead(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "server.properties")
	const in = "num.partitions=5\nlog.dirs=/a b,/c\\\\d\nbroker.rack=\\ caf\\u00e9 \U0001f40c\nssl.principal.mapping.rules=RULE:^CN=(.*?),.*$/$1/L,\\\n  DEFAULT\n" +
		"listeners=PLAINTEXT://:9192,CONTROLLER://:9193\nlistener.name.plaintext.max.connections=7\n"
	if err := os.WriteFile(path, []byte(in), 0o644); err != nil {
		t.Fatal(err)
	}
	settingsOf := func(path string) map[string]string {
		t.Helper()
		v, _, err := image.ReadConfig(path, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		out := map[string]string{}
		for _, s := range v.All() {
			if s.Origin.Level != config.DefaultConfig {
				out[s.Name] = s.Value.Raw
			}
		}
		return out
	}
	want := settingsOf(path)
	for _, flag := range []string{"--set", "--doc"} {
		out, errs, code := run(t, dir, nil, "config", path, flag)
		if code != 0 {
			t.Fatal(errs)
		}
		if strings.Contains(out, "<code>") || strings.Contains(out, "&lt;") {
			t.Errorf("%s prints HTML", flag)
		}
		for line := range strings.Lines(out) {
			if line[0] != '#' && strings.ContainsFunc(line, func(r rune) bool { return r > '~' }) {
				t.Errorf("%s prints what Kafka would read as something else: %s", flag, line)
			}
		}
		again := filepath.Join(dir, "again.properties")
		if err := os.WriteFile(again, []byte(out), 0o644); err != nil {
			t.Fatal(err)
		}
		got := settingsOf(again)
		if len(got) != len(want) {
			t.Errorf("%s: %d keys are set, want %d", flag, len(got), len(want))
		}
		for k, v := range want {
			if got[k] != v {
				t.Errorf("%s: %s is %q, want %q", flag, k, got[k], v)
			}
		}
	}
}

// TestDefaultsCanBeSet takes the sign of a comment away from every default.
func TestDefaultsCanBeSet(t *testing.T) {
	dir := t.TempDir()
	printed, errs, code := run(t, dir, nil, "config")
	if code != 0 {
		t.Fatal(errs)
	}
	var lines []string
	for line := range strings.Lines(printed) {
		if setting, ok := strings.CutPrefix(line, "#"); ok && setting[0] != ' ' && !strings.HasSuffix(setting, "=\n") {
			lines = append(lines, setting)
		}
	}
	path := filepath.Join(dir, "all.properties")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "")), 0o644); err != nil {
		t.Fatal(err)
	}
	out, errs, code := run(t, dir, nil, "config", "--set", path)
	if n := strings.Count(out, "\n") / 2; code != 0 || n != len(lines) || n < 300 {
		t.Errorf("exit code %d, %d of %d keys are set: %s", code, n, len(lines), errs)
	}
}

// TestConfigJudgesAsStart: whoever asks whether a file will do gets start's answer.
func TestConfigJudgesAsStart(t *testing.T) {
	testutil.OnlyInFull(t, "starts many processes")
	kafkas := t.TempDir()
	if err := os.Mkdir(filepath.Join(kafkas, "__cluster_metadata-0"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, lines := range []string{
		"log.dirs=" + kafkas,
		"metadata.etcd.endpoints=https://127.0.0.1:1\nmetadata.etcd.tls.ca.file=missing.pem",
		"listeners=SASL_PLAINTEXT://127.0.0.1:0\nsecurity.inter.broker.protocol=SASL_PLAINTEXT\nsasl.enabled.mechanisms=NONSENSE",
		"authorizer.class.name=com.example.Authorizer",
		"http.address=127.0.0.1:96440",
		"controller.quorum.voters=1@a:1,2@b:1,3@c:1",
		"listeners=SSL://127.0.0.1:0\nsecurity.inter.broker.protocol=SSL",
		"listeners=CONTROLLER://127.0.0.1:0",
		"super.users=nobody\nauthorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"num.partitions=0",
		"max.connections.per.ip.overrides=myhost",
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "f.properties")
		if err := os.WriteFile(path, []byte("http.address=127.0.0.1:0\n"+lines+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		_, asked, code := run(t, dir, nil, "config", "--set", path)
		_, started, startCode := run(t, dir, nil, "start", path)
		if code != 1 || startCode != 1 {
			t.Errorf("%s: config ends with %d, start with %d", lines, code, startCode)
		}
		if a, s := lastLine(asked), lastLine(started); a != s || !strings.HasPrefix(a, "gregor: ") && !strings.Contains(a, path) {
			t.Errorf("%s:\nconfig says %s\nstart says  %s", lines, a, s)
		}
	}
}

// TestConfigJudgesTheClusterID: containers are given it beside the configuration.
func TestConfigJudgesTheClusterID(t *testing.T) {
	env := []string{"CLUSTER_ID=../nonsense"}
	_, asked, code := run(t, t.TempDir(), env, "config", "--set")
	_, started, startCode := run(t, t.TempDir(), env, "start")
	if code != 1 || startCode != 1 || asked != started || !strings.Contains(asked, "nonsense") {
		t.Errorf("config: %d %s\nstart: %d %s", code, asked, startCode, started)
	}
}

func lastLine(s string) string {
	lines := strings.Split(strings.TrimSpace(s), "\n")
	return lines[len(lines)-1]
}

func TestConfigDocHasTopicAndGroupSettings(t *testing.T) {
	out, errs, code := run(t, t.TempDir(), nil, "config", "--doc")
	if code != 0 {
		t.Fatal(errs)
	}
	for _, k := range append(slices.Clone(config.TopicKeys()), config.EntityKeys("group")...) {
		if listed := strings.Contains(out, "\n# "+k.Name+"\n"); listed == k.Internal {
			t.Errorf("%s: listed %v, internal %v", k.Name, listed, k.Internal)
		}
	}
	if !strings.Contains(out, "change the default: log.retention.ms, log.retention.minutes") {
		t.Error("retention.ms does not name its broker settings")
	}
	if kafkas := config.BrokerKey("group.consumer.assignors").Doc; strings.Contains(out, descriptionLines(kafkas)[0]) {
		t.Error("group.consumer.assignors has Kafka's description, which offers custom classes")
	}
}

func TestConfigHidesTheKeysInABucketURL(t *testing.T) {
	for _, url := range []string{"s3://id:hunter2@bucket", "s3://bucket?secret=hunter2"} {
		if out, errs, code := run(t, t.TempDir(), nil, "config", "--set", "--override", "remote.storage.url="+url); code == 0 || strings.Contains(out+errs, "hunter2") {
			t.Errorf("status %d: %s%s", code, out, errs)
		}
	}
}

func TestConfigWarnsOfABucketWithoutCredentials(t *testing.T) {
	_, errs, code := run(t, t.TempDir(), []string{"AWS_ACCESS_KEY_ID=only-half", "AWS_SECRET_ACCESS_KEY="},
		"config", "--override", "remote.storage.url=s3://bucket?endpoint=http://127.0.0.1:1")
	if code != 0 || !strings.Contains(errs, "would not start") {
		t.Errorf("status %d: %s", code, errs)
	}
}
