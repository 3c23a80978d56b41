package storage

import (
	"testing"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// TestCopiedIdentity: a disk has a copy of the meta.properties of another one. If either is not there later, that is noticed as
// with any other, so that none of its logs is made anew.
func TestCopiedIdentity(t *testing.T) {
	for _, gone := range []string{"a", "b"} {
		fs := vfs.NewMem()
		open := func(dirs ...string) *Manager {
			m, err := openStopped(Options{FS: fs, Dirs: dirs, NodeID: 1, ClusterID: "c", BrokerEpoch: 3})
			if err != nil {
				t.Fatal(err)
			}
			return m
		}
		stop := func(m *Manager) {
			if err := m.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		stop(open("a"))
		data, err := format.ReadFile(fs, "a/"+format.MetaPropertiesFile, 1000)
		if err != nil {
			t.Fatal(err)
		}
		if err := fs.MkdirAll("b"); err != nil {
			t.Fatal(err)
		}
		if err := vfs.WriteFileAtomic(fs, "b/"+format.MetaPropertiesFile, data); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			m := open("a", "b")
			if dirs := m.Dirs(); dirs[0].ID == dirs[1].ID || m.DirsMissing() {
				t.Errorf("ids %v and %v, missing: %v", dirs[0].ID, dirs[1].ID, m.DirsMissing())
			}
			stop(m)
		}
		if m := open("a", "b"); m.PreviousBrokerEpoch() != 3 {
			t.Errorf("the epoch is %d", m.PreviousBrokerEpoch())
		} else {
			stop(m)
		}
		if err := fs.Rename(gone, "not-mounted"); err != nil {
			t.Fatal(err)
		}
		m := open("a", "b")
		if !m.DirsMissing() || m.PreviousBrokerEpoch() >= 0 {
			t.Errorf("%s is not there: missing %v, epoch %d", gone, m.DirsMissing(), m.PreviousBrokerEpoch())
		}
		stop(m)
	}
}
