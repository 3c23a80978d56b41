package migrate

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestLinkedPartitions: a partition that Kafka finds through a link is taken over with the others. If it is on another file
// system it is copied, and not before somebody said so.
func TestLinkedPartitions(t *testing.T) {
	shm, err := os.MkdirTemp("/dev/shm", "gregor-import-") //nolint:usetesting // t.TempDir is where everything else is
	if err != nil {
		t.Skipf("needs Linux's /dev/shm as a second file system: %v", err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(shm) })
	for name, disk := range map[string]string{"the same file system": t.TempDir(), "another one": shm} {
		t.Run(name, func(t *testing.T) {
			dirs := recorded(t)
			homes, err := filepath.Glob(filepath.Join(dirs[0], "segments-*"))
			if err != nil || len(homes) == 0 {
				t.Fatal(homes, err)
			}
			want := files(t, homes[0])
			to := filepath.Join(disk, filepath.Base(homes[0]))
			if err := errors.Join(os.CopyFS(to, os.DirFS(homes[0])), os.RemoveAll(homes[0]), os.Symlink(to, homes[0])); err != nil {
				t.Fatal(err)
			}
			o := Options{Config: configuration(t, "log.dirs="+strings.Join(dirs, ","))}
			plan, err := look(t, o)
			if disk == shm {
				if err == nil || !strings.Contains(err.Error(), filepath.Base(homes[0])) {
					t.Fatalf("it is copied without a word: %v", err)
				}
				o.To = []string{filepath.Join(filepath.Dir(dirs[0]), "new")}
				plan, err = look(t, o)
			}
			if err != nil {
				t.Fatal(err)
			}
			target := Target{Config: configuration(t, "log.dirs="+plan.Moves[0].To+","+plan.Moves[1].To), File: filepath.Join(plan.Moves[0].To, "server.properties"), Mode: 0o600}
			if err := plan.Carry(t.Context(), target, func(int64) {}); err != nil {
				t.Fatal(err)
			}
			got := files(t, filepath.Join(plan.Moves[0].To, filepath.Base(homes[0])))
			if len(got) < len(want) || !slices.ContainsFunc(got, func(line string) bool { return strings.Contains(line, ".log") }) {
				t.Errorf("%v came, of %v", got, want)
			}
		})
	}
}
