package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/backup"
	"github.com/gregor-broker/gregor/node"
)

func TestMetadataCommands(t *testing.T) {
	dir := t.TempDir()
	first, second := filepath.Join(dir, "first"), filepath.Join(dir, "second")
	err := saveBackup(backup.Snapshot{Revision: 7, KVs: []metadata.KV{
		{Key: "brokers/reg/4", Value: []byte(`{}`)},
		{Key: "cluster", Value: []byte(`{"clusterId":"c"}`)},
		{Key: "configs/brokers/4", Value: []byte(`{"configs":{"listener.name.a.ssl.key.password":"hush","plugin.key":"hush","num.io.threads":"9"}}`)},
		{Key: "configs/groups/a\nb", Value: []byte(`{}`)},
		{Key: "scram/SCRAM-SHA-256/bob", Value: []byte(`{"salt":"hush"}`)},
	}}, first)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args  []string
		want  string
		fails bool
	}{
		{[]string{"status"}, "no such file", true},
		{[]string{"restore", "--from", "metadata_test.go"}, "not a backup", true},
		{[]string{"restore", "--from", first}, "have started: [4]", false},
		{[]string{"start-over", "--brokers", "1,2"}, "The previous metadata is in", false},
		{[]string{"backup", "--to", dir}, "not a regular file", true},
		{[]string{"backup", "--to", second}, "of cluster c in", false},
		{[]string{"status", "--from", second}, "waits for the brokers [1 2]", false},
		{[]string{"show"}, `"num.io.threads":"9"`, false},
		{[]string{"show", "--prefix", "configs/groups", "--keys-only"}, `"configs/groups/a\nb"` + "\n", false},
		{[]string{"set-aside"}, "no other controller", true},
	} {
		var out strings.Builder
		cmd := newMetadataCommand()
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		cmd.SetArgs(append(c.args, "--override", "log.dirs="+filepath.Join(dir, "data")))
		if err := cmd.ExecuteContext(t.Context()); (err != nil) != c.fails || !strings.Contains(out.String(), c.want) || strings.Contains(out.String(), "hush") {
			t.Errorf("%v: %v\n%s\nwant %q", c.args, err, &out, c.want)
		}
	}
}

// Controllers on empty disks would otherwise form a cluster of their own if the restored controller is slow to start.
func TestStepsAfterARestorePreventASecondCluster(t *testing.T) {
	if step := startControllers(node.Restored{}); !strings.Contains(step, "metadata.etcd.form.with.all.voters=true") {
		t.Error(step)
	}
}

func TestStepsAfterARestoreNameTheTakeOver(t *testing.T) {
	for _, hasBucket := range []bool{false, true} {
		var out strings.Builder
		if err := printStepsAfterFile(&out, node.Restored{}, hasBucket); err != nil || strings.Contains(out.String(), "take-over") != hasBucket {
			t.Errorf("%v: %s", err, &out)
		}
	}
}
