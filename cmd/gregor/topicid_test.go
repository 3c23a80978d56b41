package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestOnlyReplicaOutlivesItsTopicID(t *testing.T) {
	testutil.OnlyInFull(t, "it starts a broker process with etcd three times")
	t.Parallel()
	dir := t.TempDir()
	args := []string{"--override", "listeners=PLAINTEXT://127.0.0.1:0", "--override", "http.address=", "--override", "schema.registry.address="}
	p := start(t, dir, nil, args...)
	if _, errs, code := run(t, dir, nil, "produce", "-b", p.addr, "t", "kept"); code != 0 {
		t.Fatal(errs)
	}
	p.stop()
	file := filepath.Join(dir, "data", "t-0", "partition.metadata")
	for name, damage := range map[string]func(string) error{
		"zeroed":  func(file string) error { return os.WriteFile(file, make([]byte, 44), 0o600) },
		"removed": os.Remove,
	} {
		if err := damage(file); err != nil {
			t.Fatal(err)
		}
		p = start(t, dir, nil, args...)
		if out, errs, _ := run(t, dir, nil, "consume", "-b", p.addr, "t"); out != "kept\n" {
			t.Errorf("%s: read %q %s", name, out, errs)
		}
		p.stop()
		if text, err := os.ReadFile(file); !strings.Contains(string(text), "topic_id: ") {
			t.Errorf("%s: the file has %q, %v", name, text, err)
		}
	}
}
