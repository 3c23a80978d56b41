package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/config/image"
	"github.com/gregor-broker/gregor/internal/textfile"
)

// onlyOnAFreePort is the environment of a broker that is in no other test's way.
func onlyOnAFreePort(more ...string) []string {
	return append([]string{"KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0", "KAFKA_HTTP_ADDRESS=", "KAFKA_SCHEMA_REGISTRY_ADDRESS="}, more...)
}

func TestDefaultsOfAnImage(t *testing.T) {
	t.Parallel()
	volume := t.TempDir()
	ofImage := []string{"GREGOR_DEFAULT_LOG_DIR=" + volume, "GREGOR_DEFAULT_SCHEMA_REGISTRY_ADDRESS=0.0.0.0:8081"}
	file := write(t, "server.properties", "log.dirs=/of/file\nschema.registry.address=\n")
	expect := func(file, variable, dir, registry string) {
		t.Helper()
		v, _, err := image.ReadConfig(file, nil, append(slices.Clone(ofImage), variable))
		if err != nil {
			t.Fatal(err)
		}
		if v.LogDirs()[0] != dir || v.String("schema.registry.address") != registry {
			t.Errorf("data in %s, registry at %q", v.LogDirs(), v.String("schema.registry.address"))
		}
	}
	expect("", "", volume, "0.0.0.0:8081")
	expect(file, "", "/of/file", "")
	expect(file, "KAFKA_CFG_LOG_DIRS=/of/bitnami", "/of/bitnami", "")

	start(t, "", onlyOnAFreePort("KAFKA_LOG_DIRS="+volume)).stop()
	expect(file, "", volume, "")
	expect(file, "KAFKA_LOG_DIRS=/meant", "/meant", "")
}

func TestPermissionHint(t *testing.T) {
	dir := t.TempDir()
	err := fmt.Errorf("metadata: %w", &fs.PathError{Op: "mkdir", Path: filepath.Join(dir, "a", "b"), Err: syscall.EACCES})
	if got, want := permissionHint(err), fmt.Sprintf("runs as user %d, and %s belongs to user %[1]d", os.Geteuid(), dir); !strings.Contains(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if got := permissionHint(&os.PathError{Op: "remove", Path: dir, Err: os.ErrPermission}); !strings.Contains(got, filepath.Dir(dir)+" belongs") {
		t.Errorf("a removal needs the parent directory: %q", got)
	}
}

func TestVersionFlag(t *testing.T) {
	for _, arg := range []string{"version", "--version", "-v"} {
		if out, said, _ := run(t, "", nil, arg); out != versionLine() {
			t.Errorf("%s: %s%s", arg, out, said)
		}
	}
}

func TestKafkaServerStart(t *testing.T) {
	t.Parallel()
	const id = "abcdefghijklmnopqrstuv"
	for _, variable := range []string{"KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"} {
		cmd := command(t.Context(), t.TempDir(), write(t, "server.properties", "node.id=3"), "--override", "node.id=7")
		cmd.Args[0], cmd.Env = "bin/kafka-server-start.sh", append(cmd.Env, onlyOnAFreePort(variable+"="+id)...)
		p := startProcess(t, cmd)
		if ready := p.logs[len(p.logs)-1]; ready["node"] != 7.0 || ready["cluster"] != id {
			t.Errorf("%s: %v", variable, ready)
		}
		p.stop()
	}
}

// Apache's image ignores this variable, so compose files that work have any name in it.
func TestNameInPlaceOfAClusterID(t *testing.T) {
	t.Parallel()
	p := start(t, "", onlyOnAFreePort("KAFKA_LOG_DIRS="+t.TempDir(), "KAFKA_CLUSTER_ID=local"))
	if said := fmt.Sprint(p.logs); !strings.Contains(said, "KAFKA_CLUSTER_ID") {
		t.Errorf("no warning in %s", said)
	}
	p.stop()
}

func TestKafkaServerStartAsDaemon(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	out, said, _ := run(t, dir, onlyOnAFreePort("LOG_DIR="+dir), serverStart, "-daemon", write(t, "server.properties", ""))
	var pid int
	if _, err := fmt.Sscanf(out, "process %d", &pid); err != nil {
		t.Fatal(out, said)
	}
	broker, _ := os.FindProcess(pid)
	defer broker.Kill()
	logs := func(message string) {
		t.Helper()
		for text, began := "", time.Now(); !strings.Contains(text, message); time.Sleep(10 * time.Millisecond) {
			if text, _ = textfile.Read(filepath.Join(dir, "kafkaServer.out")); time.Since(began) > time.Minute {
				t.Fatalf("no %s in\n%s", message, text)
			}
		}
	}
	logs(`"ready"`)
	broker.Signal(syscall.SIGHUP) // the terminal closes
	broker.Signal(syscall.SIGTERM)
	logs(`"stopped"`)
}
