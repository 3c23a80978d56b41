package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestDamagedMetadata: a start on metadata that is damaged or incomplete ends with a line
// that names directory, file and cause, and changes nothing on the disk. One on a disk that
// is full says so too.
func TestDamagedMetadata(t *testing.T) {
	testutil.OnlyInFull(t, "starts many processes")
	const member, db, log = "data/__gregor_metadata/member", "snap/db", "wal/0000000000000000-0000000000000000.wal"
	args := []string{"--override", "listeners=PLAINTEXT://127.0.0.1:0", "--override", "http.address="}
	overwrite := func(with string) func(string) error {
		return func(name string) error { return os.WriteFile(name, []byte(strings.Repeat(with, 64<<10)), 0o600) }
	}
	for name, c := range map[string]struct {
		file   string
		damage func(name string) error
		want   string
	}{
		"truncated database":   {db, func(name string) error { return os.Truncate(name, 12<<10) }, "it has 12288 bytes"},
		"empty database":       {db, func(name string) error { return os.Truncate(name, 0) }, "it is empty"},
		"overwritten database": {db, overwrite("x"), "invalid database"},
		"no database":          {db, os.Remove, "member/snap/db is missing"},
		"overwritten log":      {log, overwrite("x"), "does not begin as it should"},
		"zeros for a log":      {log, overwrite("\x00"), "does not begin as it should"},
		"empty log":            {log, func(name string) error { return os.Truncate(name, 0) }, "does not begin as it should"},
		"no log":               {log, os.Remove, "member/wal is missing or empty"},
		"no directory of logs": {"wal", os.RemoveAll, "member/wal is missing or empty"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			start(t, dir, nil, args...).stop()
			if err := c.damage(filepath.Join(dir, member, c.file)); err != nil {
				t.Fatal(err)
			}
			before := listing(t, dir)
			for range 2 {
				said := lastWords(t, dir, "unlimited", args)
				if !strings.HasPrefix(said, "gregor: directory data/__gregor_metadata holds metadata that is damaged (member/") || !strings.Contains(said, c.want) {
					t.Errorf("want %q in: %s", c.want, said)
				}
			}
			if after := listing(t, dir); after != before {
				t.Errorf("changed on the disk:\n%swas:\n%s", after, before)
			}
		})
	}
	t.Run("full disk", func(t *testing.T) {
		if said := lastWords(t, t.TempDir(), "100", args); !strings.Contains(said, "__gregor_metadata: ") || !strings.Contains(said, "file too large") {
			t.Error(said)
		}
	})
}

// listing is all that is in a directory, with sizes and times.
func listing(t *testing.T, dir string) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err == nil {
			fmt.Fprintln(&all, path, info.Size(), info.ModTime())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all.String()
}

// lastWords is the last line of a start that fails. It can write no file that is larger than
// size (in blocks of 512 bytes), as if the disk was full.
func lastWords(t *testing.T, dir, size string, args []string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", `ulimit -f "$0"; exec "$@"`, size, os.Args[0], "start"}, args...)...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), asGregor+"=1")
	out, err := cmd.CombinedOutput()
	var ended *exec.ExitError
	if !errors.As(err, &ended) || ended.ExitCode() != 1 || strings.Contains(string(out), "%!") || strings.Contains(string(out), "goroutine ") {
		t.Errorf("%v:\n%s", err, out)
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	return lines[len(lines)-1]
}
