package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestConfigureRenewsItsFileAndSavesOtherContent(t *testing.T) {
	t.Parallel()
	script, err := readText("../../release/image/root/etc/confluent/docker/configure")
	if err != nil {
		t.Fatal(err)
	}
	dir, environ := t.TempDir(), []string{defaultPrefix + "LOG_DIR=" + t.TempDir()}
	target := filepath.Join(dir, "kafka.properties")
	script = strings.NewReplacer("/opt/bitnami/scripts/kafka/setup.sh", "", scriptConfig, target, "/mnt/shared/config", dir).Replace(script)
	v, _, err := readConfig("", nil, environ)
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		before, mounted string
		saved           int
		stops           bool
	}{
		{"echo node.id=1 > kafka.properties", "node.id=1", 0, false},
		{"", "node.id=2", 0, false},
		{"echo node.id=2 > kafka.properties", "node.id=3", 1, false},
		{"echo ssl.client.auth=required >> kafka.properties", "node.id=3", 1, true},
		{"", "node.id=4", 1, true},
		{"rm *.saved-*", "node.id=4", 0, false},
	} {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", step.before+"\necho "+step.mounted+" > server.properties\n"+script)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		text, _ := os.ReadFile(target)
		saved, _ := filepath.Glob(target + ".saved-*")
		err := checkUnreadSecurity(v, environ, target, candidateConfigs(environ, target, target))
		if !strings.HasPrefix(string(text), step.mounted) || len(saved) != step.saved || (err != nil) != step.stops {
			t.Errorf("%v: %q, %v, %v", step, text, saved, err)
		}
		if err == nil {
			archiveSavedConfigs(target, nil)
		}
	}
}
