package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/remote"
)

// runBucketCommand returns the output of a command of `gregor tier` or `gregor metadata`, followed by its error.
func runBucketCommand(t *testing.T, args ...string) (string, error) {
	var out strings.Builder
	root := &cobra.Command{Use: "gregor", SilenceUsage: true}
	root.AddCommand(newTierCommand(), newMetadataCommand())
	root.SetOut(&out)
	root.SetErr(&out)
	root.SetArgs(args)
	err := root.ExecuteContext(t.Context())
	return out.String(), err
}

func wantOfBucketCommand(t *testing.T, fails bool, pattern string, args ...string) {
	t.Helper()
	if out, err := runBucketCommand(t, args...); (err != nil) != fails || !regexp.MustCompile(pattern).MatchString(out) {
		t.Errorf("%q: %v\n%s\nwant %q", args, err, out, pattern)
	}
}

// backedUpCluster leaves a bucket whose newest restore point has two records of the topic orders, and returns the bucket's directory.
func backedUpCluster(t *testing.T) string {
	dir := t.TempDir()
	b := brokertest.Start(t, brokertest.With("remote.storage.url", "file://"+dir), brokertest.With("remote.backup.enable", "true"),
		brokertest.With("remote.backup.interval.ms", "100"), brokertest.With("remote.backup.hold.ms", "30000"))
	defer b.Stop()
	b.CreateTopic("orders", 1)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, map[string]*string{"remote.log.copy.disable": new("true")}, "scratch")
	if err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("coffee"), kgo.StringRecord("tea")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	// No event tells of a change in the bucket.
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(50 * time.Millisecond) {
		out, _ := runBucketCommand(t, "tier", "ls", "--from", "file://"+dir)
		if regexp.MustCompile(allRows).MatchString(out) {
			return dir
		}
		if time.Now().After(deadline) {
			t.Fatal(out)
		}
	}
}

const allRows = `\norders +0 +backed up +0 +0 +2 +0 +-\nscratch +0 +left out .* -\n`

func TestCommandsThatReadABucket(t *testing.T) {
	t.Parallel()
	dir, empty := backedUpCluster(t), t.TempDir()
	url, data := "file://"+dir, "log.dirs="+t.TempDir()
	for _, command := range [][]string{{"tier", "ls"}, {"tier", "check"}, {"metadata", "status"}, {"metadata", "restore"}} {
		for want, flags := range map[string][]string{
			"has no restore point":            {"--from", "file://" + empty},
			"create or mount the directory":   {"--from", "file://" + empty + "/missing"},
			"expected file:///directory":      {"--from", "ftp://backups"},
			"file://":                         {"--from", dir},
			`"yesterday" is not a time`:       {"--from", url, "--at", "yesterday"},
			`"" is not a time`:                {"--from", url, "--at", ""},
			"the oldest restore point is of":  {"--from", url, "--at", "1999-01-01T00:00:00Z"},
			`has no restore point "1"`:        {"--from", url, "--point", "1"},
			`no restore point of the cluster`: {"--from", url, "--cluster", "other"},
		} {
			wantOfBucketCommand(t, true, want, slices.Concat(command, flags, []string{"--override", data})...)
		}
	}
	wantOfBucketCommand(t, true, "name the bucket with --from", "tier", "ls")
	wantOfBucketCommand(t, true, `has no topic "other"`, "tier", "ls", "--from", url, "--topic", "other")
	wantOfBucketCommand(t, false, allRows, "tier", "ls", "--override", "remote.storage.url="+url)
	wantOfBucketCommand(t, false, `BEHIND\norders .*\n$`, "tier", "ls", "--from", url, "--topic", "orders")
	wantOfBucketCommand(t, false, "Nothing is missing or damaged in 1 partitions", "tier", "check", "--from", url, "--topic", "orders", "--records")
	wantOfBucketCommand(t, false, `has [1-9]\d* bytes in the bucket: .* and 0 are unknown`, "tier", "check", "--from", url)
	wantOfBucketCommand(t, false, `restore points +\d+, from .*\nrestore point .*\nrecords +of all topics, except .*\["scratch"\]\n`, "metadata", "status", "--from", url)

	restore := []string{"metadata", "restore", "--from", url, "--override", data}
	wantOfBucketCommand(t, true, "needs remote.storage.url", restore...)
	wantOfBucketCommand(t, true, "must have the restore point", append(restore, "--override", "remote.storage.url=file://"+empty)...)
	restore = append(restore, "--override", "remote.storage.url="+url)
	wantOfBucketCommand(t, true, "may still be running", restore...)
	wantOfBucketCommand(t, true, "none of the others can be", append(restore, "--drill", "--take-over")...)
	wantOfBucketCommand(t, true, "--drill needs the URL of a bucket", "metadata", "restore", "--from", "file", "--drill")
	wantOfBucketCommand(t, false, `(?s)they load their records from the bucket.*for a drill.*in any order.*have started: \[7\]`, append(restore, "--drill", "--brokers", "7")...)
	wantOfBucketCommand(t, false, "leaves out some of the cluster's brokers", append(restore, "--take-over", "--brokers", "7", "--override", "log.dirs="+t.TempDir())...)

	wantOfBucketCommand(t, false, `(?s)brings back +2 topics, 2 partitions, up to 2 records.*new ids.*1\. Start this node\.\n.*state\.dir`,
		append(restore, "--take-over", "--override", "node.id=9", "--override", "log.dirs="+t.TempDir())...)

	bundles, err := filepath.Glob(filepath.Join(dir, "*", "bundles"))
	if err != nil || len(bundles) != 1 {
		t.Fatal(bundles, err)
	}
	clusterDir := filepath.Dir(bundles[0])
	if err := errors.Join(os.RemoveAll(bundles[0]), os.CopyFS(filepath.Join(dir, "second"), os.DirFS(clusterDir))); err != nil {
		t.Fatal(err)
	}
	wantOfBucketCommand(t, true, "second.*: choose one with --cluster", "tier", "check", "--from", url)
	wantOfBucketCommand(t, true, "(?s)orders-0: no bundle has the offsets 0 to .*gregor tier backup --verify", "tier", "check", "--from", url, "--cluster="+filepath.Base(clusterDir))
	restore = append(restore, "--drill", "--cluster="+filepath.Base(clusterDir), "--override", "log.dirs="+t.TempDir(), "--skip-missing")
	wantOfBucketCommand(t, true, `has no topic "other"`, append(restore, "other")...)
	wantOfBucketCommand(t, false, "missing: orders-0: no bundle has the offsets 0 to 1", append(restore, "*")...)
}

func TestARestoreFromAFileNamesANewerRestorePoint(t *testing.T) {
	t.Parallel()
	url := "file://" + backedUpCluster(t)
	bucket, err := remote.Open(url, nil)
	if err != nil {
		t.Fatal(err)
	}
	point, err := node.ChooseRestorePoint(t.Context(), bucket, "", time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	older := point.Metadata
	older.Revision--
	for _, changed := range []bool{false, true} {
		if changed {
			older.KVs = append(older.KVs, metadata.KV{Key: "scram/SCRAM-SHA-256/deleted-since", Value: []byte(`{"v":1}`)})
		}
		file := filepath.Join(t.TempDir(), "backup")
		if err := saveBackup(older, file); err != nil {
			t.Fatal(err)
		}
		out, err := runBucketCommand(t, "metadata", "restore", "--from", file, "--override", "log.dirs="+t.TempDir(), "--override", "remote.storage.url="+url)
		if err != nil || strings.Contains(out, "warning: the restore point "+point.Name) != changed {
			t.Errorf("changed %t: %v\n%s", changed, err, out)
		}
	}
}

func TestTierTakeOver(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Method + " " + r.URL.String() {
		case "POST /tier/take-over?warnings=true&new-bucket=true":
			fmt.Fprint(w, "{}")
		default:
			http.Error(w, `{"error":"refused `+r.URL.Path+`"}`, http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	warning := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"warnings":["records are missing"]}`) }))
	defer warning.Close()
	wantOfBucketCommand(t, true, "refused /tier/take-over\n", "tier", "take-over", "--http", server.URL)
	wantOfBucketCommand(t, false, "takes the bucket over", "tier", "take-over", "--http", server.URL, "--new-bucket")
	wantOfBucketCommand(t, false, "takes the bucket over.*\nwarning: records are missing\n", "tier", "take-over", "--http", warning.URL)
	wantOfBucketCommand(t, true, "--config: ", "tier", "take-over", "--http", server.URL, "--config", filepath.Join(t.TempDir(), "missing"))
}

func TestTierPauseAndResume(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method+" "+r.URL.Path == "POST /tier/pause" {
			w.WriteHeader(http.StatusNoContent)
		} else {
			http.Error(w, `{"error":"refused `+r.URL.Path+`"}`, http.StatusConflict)
		}
	}))
	defer server.Close()
	wantOfBucketCommand(t, false, "until you run gregor tier resume", "tier", "pause", "--http", server.URL)
	wantOfBucketCommand(t, true, "refused /tier/resume\n", "tier", "resume", "--http", server.URL)
}

func TestTierBackupFailsUnlessTheRestorePointIsComplete(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		response string
		fails    bool
		want     string
	}{
		{`{"name":"7-a","records":true}`, false, "Wrote the restore point 7-a"},
		{`{"name":"7-a","records":true,"behind":2}`, true, "older state of 2 partitions; gregor tier ls --point 7-a"},
		{`{"name":"7-a"}`, true, "set remote.backup.enable=true"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, c.response) }))
		wantOfBucketCommand(t, c.fails, c.want, "tier", "backup", "--http", server.URL)
		if !strings.Contains(c.response, "records") {
			wantOfBucketCommand(t, false, "now verifies the bucket", "tier", "backup", "--verify", "--http", server.URL)
		}
		server.Close()
	}
}

func TestARestoreNamesTheSecretsThatAreLeftOut(t *testing.T) {
	t.Parallel()
	var point node.RestorePoint
	secrets := `[{"broker":"2","keys":["listener.name.a.ssl.keystore.key"]},{"keys":["listener.name.a.ssl.truststore.password"]},{"link":"old","keys":["sasl.jaas.config"]}]`
	if err := json.Unmarshal([]byte(`{"secrets":`+secrets+`}`), &point); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	printSecrets(&out, &point)
	const want = `(?s)broker 2: \S+keystore.key\n.*--entity-name 2 .*all brokers: .*--entity-default .*trust store.*sasl.jaas.config\n +gregor follow update old `
	if !regexp.MustCompile(want).MatchString(out.String()) {
		t.Error(out.String())
	}
}

func TestTierTest(t *testing.T) {
	dir := t.TempDir()
	wantOfBucketCommand(t, false, `^Testing file://.*\n(ok .*\n){8}The bucket works`, "tier", "test", "file://"+dir)
	wantOfBucketCommand(t, true, `FAILED  list objects\n.*the bucket does not exist`, "tier", "test", "--override", "remote.storage.url=file://"+dir+"/none")
	wantOfBucketCommand(t, true, "the bucket does not exist", "tier", "test", "--from", "file://"+dir+"/none")
	wantOfBucketCommand(t, true, "give the URL of a bucket", "tier", "test")
}
