package storage

import (
	"context"
	"errors"
	"fmt"
	"path"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// withStampedDirs opens the directories, calls use, and closes them.
func withStampedDirs(t *testing.T, files vfs.FS, dirs []string, use func(*Manager)) {
	t.Helper()
	m, err := openStopped(Options{FS: files, Dirs: dirs, ClusterID: "stamps", NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	use(m)
	m.Close(context.Background())
}

func TestStampOfSeveralDirectories(t *testing.T) {
	files := vfs.NewMem()
	stamp := func(m *Manager, epoch int64) {
		if err := m.StampBrokerEpoch(epoch); err != nil {
			t.Fatal(err)
		}
		m.RaiseMetadataWrite(10 * epoch) // Close waits for it
	}
	expect := func(what string, want Stamp, dirs ...string) {
		t.Helper()
		withStampedDirs(t, files, dirs, func(m *Manager) {
			if got := m.Stamp(); got != want {
				t.Errorf("%s: %+v, want %+v", what, got, want)
			}
		})
	}
	expect("new disks", Stamp{}, "/a", "/b")
	withStampedDirs(t, files, []string{"/a", "/b"}, func(m *Manager) {
		for n, dir := range m.DirPaths() {
			if _, err := m.CreateLogIn(dir, TopicPartition{Topic: "t", Partition: int32(n)}, TopicID{1}, m.opts.Defaults); err != nil {
				t.Fatal(err)
			}
		}
		stamp(m, 5)
	})
	expect("the same disks", Stamp{BrokerEpoch: 5, MetadataWrite: 50}, "/a", "/b")
	expect("an added empty disk", Stamp{BrokerEpoch: 5, MetadataWrite: 50}, "/c", "/a", "/b")
	must(t, logdir.Format(files, "/d", logdir.Identity{ClusterID: "stamps", NodeID: 1}))
	expect("an added formatted disk", Stamp{BrokerEpoch: 5, MetadataWrite: 50}, "/a", "/b", "/d")
	withStampedDirs(t, files, []string{"/a"}, func(m *Manager) { stamp(m, 7) })
	expect("a disk that missed a run", Stamp{BrokerEpoch: 5, MetadataWrite: 70}, "/a", "/b")
	withStampedDirs(t, files, []string{"/a", "/b"}, func(m *Manager) { stamp(m, 2) })
	expect("a lower epoch from another metadata store", Stamp{BrokerEpoch: 2, MetadataWrite: 70}, "/a", "/b")
	if err := files.Remove(path.Join("/b", format.StampFile)); err != nil {
		t.Fatal(err)
	}
	expect("a removed stamp", Stamp{BrokerEpoch: 0, MetadataWrite: 70}, "/a", "/b")
}

func TestStampHoldsOnlyForTheLogsThatItsDirectoryHad(t *testing.T) {
	for name, c := range map[string]struct {
		change func(vfs.FS) error
		// want are the lowest stamp, and the partitions with a later one.
		want string
	}{
		"no change":                            {func(vfs.FS) error { return nil }, "5 map[]"},
		"a log is moved between current disks": {func(files vfs.FS) error { return files.Rename("/b/t-1", "/a/t-1") }, "5 map[]"},
		"a restored disk":                      {func(files vfs.FS) error { return files.Remove("/b/" + format.StampFile) }, "0 map[5:[0 2]]"},
		"a restored disk without its log": {func(files vfs.FS) error {
			return errors.Join(files.Remove("/b/"+format.StampFile), files.RemoveAll("/b/t-1"))
		}, "0 map[5:[0 2]]"},
		"a log is moved off a restored disk": {func(files vfs.FS) error {
			return errors.Join(files.Remove("/b/"+format.StampFile), files.Rename("/b/t-1", "/a/t-1"))
		}, "0 map[5:[2]]"},
		"a log is replaced by a shorter copy": {func(files vfs.FS) error {
			return errors.Join(files.Remove("/b/"+format.StampFile), files.Remove("/a/t-0/"+format.FileName(0, format.LogSuffix)))
		}, "0 map[5:[2]]"},
	} {
		files, dirs := vfs.NewMem(), []string{"/a", "/b", "/c"}
		withStampedDirs(t, files, dirs, func(m *Manager) {
			for n, dir := range dirs {
				l, err := m.CreateLogIn(dir, TopicPartition{Topic: "t", Partition: int32(n)}, TopicID{1}, logconfig.Default())
				must(t, err)
				_, err = l.AppendAsFollower(protocol.AppendBatch(nil, protocol.BatchParams{}, []protocol.Record{{}}), 0)
				must(t, err)
			}
			must(t, m.StampBrokerEpoch(5))
		})
		must(t, c.change(files))
		for _, start := range []string{"first", "second"} { // the controller may not have seen the first start
			withStampedDirs(t, files, dirs, func(m *Manager) {
				later := map[int64][]int32{}
				for epoch, logs := range m.LogsByStamp() {
					for _, l := range logs {
						later[epoch] = append(later[epoch], l.tp.Partition)
					}
				}
				if got := fmt.Sprint(m.Stamp().BrokerEpoch, later); got != c.want {
					t.Errorf("%s, %s start: %s, want %s", name, start, got, c.want)
				}
			})
		}
	}
}

func TestDirectoryThatCannotBeStampedGoesOffline(t *testing.T) {
	files := vfs.NewFaulty(vfs.NewMem(), nil)
	withStampedDirs(t, files, []string{"/a", "/b"}, func(m *Manager) {
		files.SetRule(vfs.FailNth(0, vfs.Fault{Err: errors.New("disk failure")}, vfs.OpSync))
		if err := m.StampBrokerEpoch(3); err != nil {
			t.Fatal(err)
		}
		if a, b := m.DirErr("/a"), m.DirErr("/b"); (a == nil) == (b == nil) || m.Stamp().BrokerEpoch != 3 {
			t.Errorf("directories %v and %v, stamp %+v", a, b, m.Stamp())
		}
	})
}
