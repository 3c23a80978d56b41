package migrate

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// TestPlaces: gregor's directory is on the file system of Kafka's, or somebody chose another one.
func TestPlaces(t *testing.T) {
	dirs := recorded(t)
	link := filepath.Join(t.TempDir(), "kafka")
	if err := os.Symlink(dirs[0], link); err != nil {
		t.Fatal(err)
	}
	plan, err := look(t, Options{Config: configuration(t, "log.dirs="+link+","+dirs[1]), DryRun: true})
	if err != nil {
		t.Fatal(err)
	}
	target, err := filepath.EvalSymlinks(link) // on macOS, the temporary directory is behind a link too
	if err != nil {
		t.Fatal(err)
	}
	if want := target + "-gregor"; plan.Moves[0].To != want || plan.Moves[1].To != dirs[1]+"-gregor" {
		t.Errorf("%s and %s, want %s first", plan.Moves[0].To, plan.Moves[1].To, want)
	}

	elsewhere, err := os.MkdirTemp("/dev/shm", "gregor-import-") //nolint:usetesting // t.TempDir is where everything else is
	if err != nil {
		t.Skipf("needs Linux's /dev/shm as a second file system: %v", err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(elsewhere) })
	volume := &Plan{Moves: []Move{{From: elsewhere, To: link + "-gregor", Logs: &logdir.Foreign{}}}}
	if err := volume.measure(true); err != nil {
		t.Error(err)
	}
	if volume.Moves[0].links {
		t.Skip("/dev/shm is on the same file system")
	}
	if err := volume.measure(false); err == nil || !strings.Contains(err.Error(), "is a file system of its own") {
		t.Errorf("a volume of its own: %v", err)
	}
}

// TestEmptySpaceOfIndexes: while Kafka runs, the plan counts the same bytes as after its stop.
func TestEmptySpaceOfIndexes(t *testing.T) {
	plan, err := look(t, Options{Config: configuration(t, "log.dirs="+strings.Join(recorded(t), ",")), DryRun: true})
	if err != nil {
		t.Fatal(err)
	}
	m := &plan.Moves[0]
	for _, l := range m.Logs.Logs {
		for _, f := range l.Files {
			if ext := filepath.Ext(f.Name); ext == ".index" || ext == ".timeindex" {
				if err := os.Truncate(filepath.Join(m.From, l.String(), f.Name), 10<<20); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	if m.Logs, err = logdir.ReadForeign(vfs.Foreign{}, m.From, true); err != nil {
		t.Fatal(err)
	}
	stopped := m.Copied
	m.Copied, plan.Running = 0, true
	if err := plan.measure(false); err != nil || m.Copied != stopped {
		t.Errorf("%d bytes to copy while Kafka runs, %d after the stop: %v", m.Copied, stopped, err)
	}
}
