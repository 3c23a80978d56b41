//go:build unix

package main

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// withoutUmask returns a command whose files get exactly the modes that it asks for. The umask of the test's process is shared by all tests.
func withoutUmask(t *testing.T, dir string, args ...string) *exec.Cmd {
	cmd := command(t.Context(), dir, args...)
	cmd.Path, cmd.Args = "/bin/sh", append([]string{"sh", "-c", `umask 0 && exec "$@"`, "sh"}, cmd.Args...)
	return cmd
}

func runWithoutUmask(t *testing.T, dir string, args ...string) {
	t.Helper()
	if out, err := withoutUmask(t, dir, args...).CombinedOutput(); err != nil {
		t.Fatalf("gregor %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// checkModes checks the mode of a log directory, and that nothing in it is open to other users. It leaves out hard links to the
// files of source, whose modes are not gregor's to change.
func checkModes(t *testing.T, dir string, want fs.FileMode, source string) {
	t.Helper()
	entries := 0
	err := filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		entries++
		original, err := os.Stat(filepath.Join(source, strings.TrimPrefix(name, dir)))
		linked := source != "" && err == nil && os.SameFile(info, original)
		if mode := info.Mode().Perm(); name == dir && mode != want || name != dir && !linked && mode&0o027 != 0 {
			t.Errorf("%s has the mode %#o", name, mode)
		}
		if name != dir && info.IsDir() && info.Mode().Perm() == 0o700 {
			return filepath.SkipDir // etcd chooses the modes of its own files
		}
		return nil
	})
	if err != nil || entries < 2 {
		t.Errorf("%s has %d entries: %v", dir, entries, err)
	}
}

func TestNothingIsCreatedForOtherUsers(t *testing.T) {
	t.Parallel()
	// Each case writes to two log directories, of which the first is missing and the second exists with the mode 0777.
	for name, write := range map[string]func(t *testing.T, dir, missing, existing string) (sources [2]string){
		"start": func(t *testing.T, dir, missing, existing string) (sources [2]string) {
			p := startProcess(t, withoutUmask(t, dir, "start", "--override", "log.dirs="+missing+","+existing, "--override", "num.partitions=2",
				"--override", "listeners=PLAINTEXT://127.0.0.1:0", "--override", "http.address=", "--override", "schema.registry.address="))
			producer := newClient(t, p.addr, kgo.AllowAutoTopicCreation())
			if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "salaries", Value: []byte("v")}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			p.stop()
			return sources
		},
		"format": func(t *testing.T, dir, missing, existing string) (sources [2]string) {
			runWithoutUmask(t, dir, "format", "--standalone", "-g", "--override", "log.dirs="+missing+","+existing)
			return sources
		},
		"import": func(t *testing.T, dir, missing, existing string) [2]string {
			kafka := testutil.Unpack(t, "../../migrate/testdata/kafka.tar.gz", filepath.Join(dir, "kafka"), "disk1/kafka", "disk2/kafka")
			runWithoutUmask(t, dir, "import", "--to", missing, "--to", existing, "--override", "log.dirs="+strings.Join(kafka, ","), "--override", "node.id=1",
				"--override", "process.roles=broker,controller", "--override", "controller.quorum.voters=1@localhost:9093", "--override", "authorizer.class.name=")
			return [2]string(kafka)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			missing, existing := filepath.Join(dir, "missing"), openDirectory(t)
			sources := write(t, dir, missing, existing)
			checkModes(t, missing, 0o700, sources[0])
			checkModes(t, existing, 0o777, sources[1])
		})
	}
}

func TestExportAndRestoreCreateNothingForOtherUsers(t *testing.T) {
	testutil.OnlyInFull(t, "starts many processes")
	t.Parallel()
	dir := storedNode(t, "testdata/format-1-stopped.tar.gz")
	backup := filepath.Join(dir, "backup")
	runWithoutUmask(t, dir, "metadata", "backup", "--to", backup, "server.properties")
	for _, args := range [][]string{{"export", "--copy", "--to", ""}, {"metadata", "restore", "--from", backup, "--override", "log.dirs="}} {
		for to, want := range map[string]fs.FileMode{filepath.Join(t.TempDir(), "missing"): 0o700, openDirectory(t): 0o777} {
			last := len(args) - 1
			runWithoutUmask(t, dir, append(args[:last:last], args[last]+to, "server.properties")...)
			checkModes(t, to, want, "")
			runWithoutUmask(t, dir, "export", "discard", "server.properties")
		}
	}
}

// openDirectory returns an empty directory with the mode of a container's volume.
func openDirectory(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	return dir
}
