package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// contents lists all files below a directory with what they hold.
func contents(tb testing.TB, dir string) map[string]string {
	tb.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(dir, func(name string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		data, err := os.ReadFile(name)
		all[strings.TrimPrefix(name, dir)] = string(data)
		return err
	})
	if err != nil {
		tb.Fatal(err)
	}
	return all
}

// TestStrangersStay: whatever somebody keeps in a log directory is there after any start, and after the deletion of logs,
// under its own name and whole; also what is named as if it were a log's.
func TestStrangersStay(t *testing.T) {
	hex := strings.Repeat("0a", 16)
	strangers := []string{
		"to-delete/notes", "photos-delete/1.jpg", "a-1.old-delete/x", "a-1.b-future/x", "a-1.b-stray/x", "-delete/x", "x." + hex + "-delete/x",
		"run-1/run.log", "run-1/half.tmp", "run-1/old.deleted", "run-1/disk.swap", "run-1/data.cleaned", "run-1/sub/x.tmp", "images-2024/1.jpg",
		"both-0/notes", "gone-0." + hex + "-delete/mine", "gone-0." + hex + "-delete/sub/mine", "moved-0." + hex + "-future/mine",
		"notes.tmp", "x.deleted", "a.swap", "a.cleaned",
	}
	home := t.TempDir()
	dirs := []string{filepath.Join(home, "a"), filepath.Join(home, "b")}
	put := func(name, text string) {
		t.Helper()
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for _, dir := range dirs {
		for _, s := range strangers {
			put(filepath.Join(dir, s), dir+s)
		}
		for _, aside := range []string{"gone-0." + hex + "-delete", "whole-0." + hex + "-delete", "moved-0." + hex + "-future"} {
			put(filepath.Join(dir, aside, format.FileName(0, format.LogSuffix)), "")
		}
	}
	check := func(when string) {
		t.Helper()
		for _, dir := range dirs {
			all := contents(t, dir)
			for _, s := range strangers {
				if all["/"+s] != dir+s {
					t.Errorf("%s: %s is not what it was: %q", when, s, all["/"+s])
				}
			}
		}
	}
	now := stoppedClock()
	both := TopicPartition{Topic: "both", Partition: 1}
	for i := range 3 {
		m, err := openStopped(Options{Dirs: dirs, NodeID: 1, Now: func() time.Time { return now }})
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"run-1", "images-2024", "both-0"} {
			tp, _ := format.ParseLogDir(name)
			if m.Log(tp) != nil {
				t.Errorf("%s is taken for a log", name)
			}
			if _, err := m.CreateLog(tp, TopicID{1}, logconfig.Default()); !errors.Is(err, kerr.KafkaStorageError) || !strings.Contains(err.Error(), name) {
				t.Errorf("a log in the place of %s: %v", name, err)
			}
		}
		l, err := m.CreateLog(both, TopicID{1}, logconfig.Default())
		if err != nil {
			t.Fatal(err)
		}
		put(filepath.Join(l.path, "mine"), "mine") // in the directory of a log that is deleted next
		if err := m.DeleteLog(both); err != nil {
			t.Fatal(err)
		}
		m.DropLeftovers()
		now = now.Add(time.Hour)
		m.Tick(now)
		check(fmt.Sprint("start ", i))
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for _, dir := range dirs {
		for name := range contents(t, dir) {
			aside := strings.Contains(name, "-delete/") || strings.Contains(name, "-future/")
			if aside && strings.HasSuffix(name, format.LogSuffix) && !slices.Contains(strangers, name[1:]) {
				t.Errorf("%s is still there", name)
			}
		}
		if _, err := os.Stat(filepath.Join(dir, "whole-0."+hex+"-delete")); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the directory of a deleted log is still there: %v", err)
		}
	}
}

// TestStrangerInOneDirectory: a log is found and used where another log directory has something else of its name, and is not
// moved there.
func TestStrangerInOneDirectory(t *testing.T) {
	for _, home := range []string{"a", "b"} {
		fs, other := vfs.NewMem(), map[string]string{"a": "b", "b": "a"}[home]
		tp := TopicPartition{Topic: "run", Partition: 1}
		open := func() *Manager {
			m, err := openStopped(Options{FS: fs, Dirs: []string{"a", "b"}, NodeID: 1, BrokerEpoch: 4})
			if err != nil {
				t.Fatal(err)
			}
			return m
		}
		m := open()
		l, err := m.CreateLogIn(home, tp, TopicID{1}, logconfig.Default())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := l.AppendAsLeader(guardBatch(10, protocol.BatchParams{}), AppendOptions{Version: 9}); err != nil {
			t.Fatal(err)
		}
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := fs.MkdirAll(other + "/run-1"); err != nil {
			t.Fatal(err)
		}
		if _, err := fs.Create(other + "/run-1/notes"); err != nil {
			t.Fatal(err)
		}
		m = open()
		if l = m.Log(tp); l == nil || l.LogEndOffset() != 1 || m.PreviousBrokerEpoch() != 4 {
			t.Fatalf("the log in %s is %+v, the epoch %d", home, l, m.PreviousBrokerEpoch())
		}
		if _, err := m.BeginMove(l, other); !errors.Is(err, kerr.KafkaStorageError) || m.DirErr(other) != nil {
			t.Errorf("a move onto other things: %v, %v", err, m.DirErr(other))
		}
		if _, err := fs.Stat(other + "/run-1/notes"); err != nil {
			t.Error(err)
		}
	}
}
