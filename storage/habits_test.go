package storage

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// habit is what operators of Apache Kafka do to the files of a broker that is not running.
type habit struct {
	name string
	do   func(h *habits) error
	// loses: records are gone. The broker must not say that it has all it had, or the other replicas follow it.
	loses bool
	// gone: the log is not there, and none may be made as if it never was.
	gone bool
	// unmounted: it is on a disk that may come back.
	unmounted bool
	// clean: it is safe only after a clean shutdown.
	clean bool
}

// habits is a broker with two log directories and a log in the first of them.
type habits struct {
	t    *testing.T
	root string
	dirs []string
	log  string // the log's directory
	old  string // a copy of everything from an earlier time, when the log had half of its records
}

func (h *habits) path(names ...string) string {
	return filepath.Join(append([]string{h.root}, names...)...)
}

// each calls do for the files of the log whose names end in one of these suffixes.
func (h *habits) each(do func(name string) error, suffixes ...string) error {
	files, err := os.ReadDir(h.log)
	for _, f := range files {
		if slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(f.Name(), s) }) {
			err = errors.Join(err, do(filepath.Join(h.log, f.Name())))
		}
	}
	return err
}

func (h *habits) checkpoints(do func(name string) error) error {
	return errors.Join(do(format.RecoveryPointFile), do(format.LogStartFile), do(format.HighWatermarkFile), do(format.CleanerFile))
}

// link moves a directory elsewhere and leaves a link to it.
func (h *habits) link(dir string) error {
	to := h.path("elsewhere-" + filepath.Base(dir))
	return errors.Join(os.Rename(dir, to), os.Symlink(to, dir))
}

func copyAll(to, from string) error { return os.CopyFS(to, os.DirFS(from)) }

func removeIfThere(name string) error {
	if err := os.Remove(name); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

var kafkaHabits = []habit{
	{name: "nothing", do: func(*habits) error { return nil }},
	{name: "move the partition to the other disk", do: func(h *habits) error { return os.Rename(h.log, h.path("b", "t-0")) }},
	{name: "move the partition to a new disk", do: func(h *habits) error {
		h.dirs = append(h.dirs, h.path("c"))
		return errors.Join(os.Mkdir(h.path("c"), 0o755), os.Rename(h.log, h.path("c", "t-0")))
	}},
	{name: "copy the partition to the other disk and remove it", do: func(h *habits) error {
		return errors.Join(copyAll(h.path("b", "t-0"), h.log), os.RemoveAll(h.log))
	}},
	{name: "put the partition behind a link", do: func(h *habits) error { return h.link(h.log) }},
	{name: "put the partition on the other disk, behind a link", do: func(h *habits) error {
		to := h.path("b", "t-0")
		return errors.Join(os.Rename(h.log, to), os.Symlink(to, h.log))
	}},
	{name: "put the log directory behind a link", do: func(h *habits) error { return h.link(h.path("a")) }},
	{name: "put the segments behind links", do: func(h *habits) error {
		return errors.Join(os.Mkdir(h.path("segments"), 0o755), h.each(func(name string) error {
			to := h.path("segments", filepath.Base(name))
			return errors.Join(os.Rename(name, to), os.Symlink(to, name))
		}, format.LogSuffix))
	}},
	{name: "put the partition behind a link to a disk that is not mounted", loses: true, gone: true, unmounted: true, do: func(h *habits) error {
		return errors.Join(h.link(h.log), os.Rename(h.path("elsewhere-t-0"), h.path("not-mounted")))
	}},
	{name: "remove the offset indexes", do: func(h *habits) error { return h.each(os.Remove, format.OffsetsSuffix) }},
	{name: "remove all indexes", do: func(h *habits) error {
		return h.each(os.Remove, format.OffsetsSuffix, format.TimesSuffix, format.TxnSuffix)
	}},
	{name: "remove the producer snapshots", do: func(h *habits) error { return h.each(os.Remove, format.SnapshotSuffix) }},
	{name: "remove the leader epochs", do: func(h *habits) error { return removeIfThere(filepath.Join(h.log, format.EpochFile)) }},
	{name: "remove the checkpoints", do: func(h *habits) error {
		return h.checkpoints(func(name string) error { return removeIfThere(h.path("a", name)) })
	}},
	{name: "remove the checkpoints, the saved offsets and the producer snapshots", clean: true, do: func(h *habits) error {
		return errors.Join(h.each(os.Remove, format.SnapshotSuffix, format.SavedOffsetsFile), h.checkpoints(func(name string) error { return removeIfThere(h.path("a", name)) }))
	}},
	{name: "remove the old producer snapshots, and move the partition to a new disk", do: func(h *habits) error {
		h.dirs = append(h.dirs, h.path("c"))
		snapshots, err := filepath.Glob(filepath.Join(h.log, "*"+format.SnapshotSuffix))
		for _, name := range snapshots[:len(snapshots)-2] {
			err = errors.Join(err, os.Remove(name))
		}
		return errors.Join(err, os.Mkdir(h.path("c"), 0o755), os.Rename(h.log, h.path("c", "t-0")))
	}},
	{name: "restore old checkpoints", do: func(h *habits) error {
		return h.checkpoints(func(name string) error {
			data, err := os.ReadFile(filepath.Join(h.old, "a", name))
			if errors.Is(err, os.ErrNotExist) {
				return removeIfThere(h.path("a", name))
			}
			return errors.Join(err, os.WriteFile(h.path("a", name), data, 0o600))
		})
	}},
	{name: "clone the disks", do: func(h *habits) error {
		for _, dir := range []string{"a", "b"} {
			if err := errors.Join(copyAll(h.path("clone-"+dir), h.path(dir)), os.RemoveAll(h.path(dir)), os.Rename(h.path("clone-"+dir), h.path(dir))); err != nil {
				return err
			}
		}
		return nil
	}},
	{name: "restore an old copy of the partition", loses: true, do: func(h *habits) error {
		return errors.Join(os.RemoveAll(h.log), copyAll(h.log, filepath.Join(h.old, "a", "t-0")))
	}},
	{name: "restore an old copy of the partition on the other disk", loses: true, do: func(h *habits) error {
		return errors.Join(os.RemoveAll(h.log), copyAll(h.path("b", "t-0"), filepath.Join(h.old, "a", "t-0")))
	}},
	{name: "remove the newest segment", loses: true, do: func(h *habits) error {
		files, err := filepath.Glob(filepath.Join(h.log, "*"+format.LogSuffix))
		return errors.Join(err, os.Remove(slices.Max(files)))
	}},
	{name: "empty the partition", loses: true, gone: true, do: func(h *habits) error { return h.each(os.Remove, "") }},
	{name: "remove all segments", loses: true, do: func(h *habits) error { return h.each(os.Remove, format.LogSuffix) }},
	{name: "empty the partition but for its id", loses: true, do: func(h *habits) error {
		return h.each(func(name string) error {
			if filepath.Base(name) == format.PartitionMetaFile {
				return nil
			}
			return os.Remove(name)
		}, "")
	}},
	{name: "remove the partition and the checkpoints", loses: true, gone: true, do: func(h *habits) error {
		return errors.Join(os.RemoveAll(h.log), h.checkpoints(func(name string) error { return removeIfThere(h.path("a", name)) }))
	}},
	{name: "restore an old copy of all visible files", loses: true, do: func(h *habits) error {
		marker, old := h.path("a", format.CleanShutdownFile), filepath.Join(h.old, "a", format.CleanShutdownFile)
		if err := errors.Join(os.Remove(old), os.Rename(marker, old)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return errors.Join(os.RemoveAll(h.path("a")), copyAll(h.path("a"), filepath.Join(h.old, "a")))
	}},
	// A log without the id of its topic is set aside, and an empty one takes its place.
	{name: "remove the topic id", loses: true, do: func(h *habits) error { return h.each(os.Remove, format.PartitionMetaFile) }},
	{name: "change the topic id", loses: true, do: func(h *habits) error {
		return os.WriteFile(filepath.Join(h.log, format.PartitionMetaFile), format.EncodePartitionMeta(TopicID{8}), 0o600)
	}},
	{name: "remove the partition", loses: true, gone: true, do: func(h *habits) error { return os.RemoveAll(h.log) }},
}

// TestHabitsOfKafka: what was done to the files of a broker that was stopped, or killed, costs no record that is still there,
// and a broker that has less says so.
func TestHabitsOfKafka(t *testing.T) {
	cases, step := 0, testutil.Size(7, 1)
	for _, c := range kafkaHabits {
		for _, compacted := range testutil.Size([]bool{true}, []bool{false, true}) {
			for _, killed := range []bool{false, true} {
				if killed && c.clean {
					continue
				}
				if cases++; cases%step != 0 {
					continue
				}
				t.Run(fmt.Sprintf("%s, compacted %v, killed %v", c.name, compacted, killed), func(t *testing.T) {
					t.Parallel()
					tryHabit(t, c, compacted, killed)
				})
			}
		}
	}
}

func tryHabit(t *testing.T, c habit, compacted, killed bool) {
	h := &habits{t: t, root: t.TempDir()}
	h.dirs, h.log, h.old = []string{h.path("a"), h.path("b")}, h.path("a", "t-0"), h.path("old")
	cfg := compactConfig(3000)
	cfg.Compact, cfg.FileDeleteDelayMs = compacted, 0
	open := func() *Manager {
		m, err := openStopped(Options{FS: vfs.Volatile{FS: vfs.OS{}}, Dirs: h.dirs, NodeID: 1, Defaults: cfg, BrokerEpoch: 7})
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	m := open()
	l, err := m.CreateLogIn(h.dirs[0], TopicPartition{Topic: "t", Partition: 0}, TopicID{7}, cfg)
	if err != nil {
		t.Fatal(err)
	}
	write := func(from, to int) {
		for i := from; i < to; i++ { // some keys are rare, so that whole ends of segments are cleaned away
			appendKeyed(t, l, []byte(fmt.Sprint("key", i%7, i/30)), []byte(fmt.Sprint(i, strings.Repeat("x", 900))))
		}
		m.AwaitIdle()
		m.Clean(stoppedClock())
	}
	write(0, 30)
	if err := m.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, dir := range h.dirs {
		if err := copyAll(filepath.Join(h.old, filepath.Base(dir)), dir); err != nil {
			t.Fatal(err)
		}
	}
	m = open()
	l = m.Log(TopicPartition{Topic: "t", Partition: 0})
	write(30, 61)
	want, end := valuesOf(t, l), l.LogEndOffset()
	if killed {
		for _, dir := range h.dirs {
			if err := copyAll(dir+"-killed", dir); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := m.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if killed {
		for _, dir := range h.dirs {
			if err := errors.Join(os.RemoveAll(dir), os.Rename(dir+"-killed", dir)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := c.do(h); err != nil {
		t.Fatal(err)
	}
	for i := range 2 { // a second start finds what the first one made of it
		m = open()
		if epoch := m.PreviousBrokerEpoch(); i == 0 && epoch >= 0 && (c.loses || killed) || !c.loses && len(h.dirs) == 2 && !killed && epoch != 7 {
			t.Errorf("the broker says that it has all of epoch %d", epoch)
		}
		if i == 0 && !killed && m.LostRecords() != c.loses {
			t.Errorf("the broker reports a loss: %v", m.LostRecords())
		}
		l = m.Log(TopicPartition{Topic: "t", Partition: 0})
		switch {
		case c.gone:
			if l != nil {
				t.Errorf("a log without files ends at %d", l.LogEndOffset())
			}
			if !c.unmounted {
				break
			}
			if _, err := m.CreateLog(TopicPartition{Topic: "t", Partition: 0}, TopicID{7}, cfg); !errors.Is(err, kerr.KafkaStorageError) || m.DirErr(h.dirs[0]) != nil {
				t.Errorf("a new log in the place of one that is not mounted: %v, and the directory: %v", err, m.DirErr(h.dirs[0]))
			}
		case l == nil:
			t.Fatal("the log is not there")
		case !c.loses:
			if got := valuesOf(t, l); l.LogEndOffset() != end || !maps.Equal(got, want) {
				t.Errorf("start %d: %d records up to %d, there were %d up to %d", i, len(got), l.LogEndOffset(), len(want), end)
			}
		}
		if i == 0 && !killed {
			if err := m.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if i == 0 {
			m.unlock() // as if the process ended
		}
	}
	if err := m.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// valuesOf reads all records of a log.
func valuesOf(t *testing.T, l *Log) map[int64]string {
	t.Helper()
	l.SetHighWatermark(l.LogEndOffset())
	records, err := readCommitted(l, 5000)
	if err != nil {
		t.Error(err)
	}
	all := map[int64]string{}
	for _, r := range records {
		all[r.offset] = string(r.value)
	}
	return all
}

// TestDeleteBehindLink: the space of a log whose directory is a link is free when the log is deleted, and nothing else goes.
func TestDeleteBehindLink(t *testing.T) {
	dir, disk := filepath.Join(t.TempDir(), "data"), t.TempDir()
	m, l := openCompact(t, vfs.OS{}, dir, logconfig.Default(), CleanerConfig{})
	appendKeyed(t, l, []byte("k"), []byte("v"))
	if err := m.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	home := filepath.Join(disk, "home")
	if err := errors.Join(os.Rename(l.path, home), os.Symlink(home, l.path), os.WriteFile(filepath.Join(disk, "other"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	m, l = openCompact(t, vfs.OS{}, dir, logconfig.Default(), CleanerConfig{})
	if l.LogEndOffset() != 1 {
		t.Fatalf("the log ends at %d", l.LogEndOffset())
	}
	if err := m.DeleteLog(l.tp); err != nil {
		t.Fatal(err)
	}
	m.Tick(stoppedClock().Add(time.Hour))
	if left := slices.Collect(maps.Keys(contents(t, disk))); !slices.Equal(left, []string{"/other"}) {
		t.Errorf("%v are left", left)
	}
	if err := m.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
}
