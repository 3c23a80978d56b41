package replication

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// TestMissingDirectory: of the replicas in a log directory that is not there, which is
// found empty or not named at all, those that another broker leads are made anew; the
// others are offline until the directory is back, and nothing is lost.
func TestMissingDirectory(t *testing.T) {
	const partitions = 6
	for name, without := range map[string]func(t *testing.T, d disk) disk{
		"empty": func(t *testing.T, d disk) disk {
			if err := d.fs.Rename("/b", "/elsewhere"); err != nil {
				t.Fatal(err)
			}
			return d
		},
		"not named": func(_ *testing.T, d disk) disk {
			d.dirs = d.dirs[:1]
			return d
		},
	} {
		for _, clean := range []bool{true, false} {
			test := func(t *testing.T) {
				d := newDisk(t)
				d.dirs = []string{"/a", "/b"}
				logs := d.open(t)
				w := newWorld(t, logs)
				topic := topicT
				topic.partitions = partitions
				w.set(topic)
				inB := map[int32]bool{}
				for n := range int32(partitions) {
					produce(t, w.find("t", n), 5)
					inB[n] = w.find("t", n).dir() == "/b"
				}
				closeLogs(t, logs)
				if !clean {
					for _, dir := range d.dirs {
						if err := d.fs.Remove(dir + "/.kafka_cleanshutdown"); err != nil {
							t.Fatal(err)
						}
					}
				}

				damaged := without(t, d)
				for range 2 { // a second start knows it too
					logs = damaged.open(t)
					if logs.PreviousBrokerEpoch() >= 0 {
						t.Error("it claims to have all that it had")
					}
					w = newWorld(t, logs)
					var offline metadata.Replicas
					w.m.opts.Offline = func(r metadata.Replicas) { offline = r }
					topic.epoch++
					w.set(topic)
					for n, missing := range inB {
						_, err := w.find("t", n).Append(batchOf(1, "v"), AppendOptions{})
						if errors.Is(err, kerr.KafkaStorageError) != missing || offline.Has(topic.id(), n) != missing {
							t.Errorf("partition %d, missing %v: %v, offline %v", n, missing, err, offline)
						}
					}
					if !logs.DirsMissing() {
						t.Error("the directory was forgotten")
					}
					closeLogs(t, logs)
				}
				if name == "empty" {
					if err := errors.Join(d.fs.RemoveAll("/b"), d.fs.Rename("/elsewhere", "/b")); err != nil {
						t.Fatal(err)
					}
				}
				logs = reopened(t, d)
				w = newWorld(t, logs)
				topic.epoch++
				w.set(topic)
				for n := range int32(partitions) {
					if got, _ := consume(t, w.find("t", n), from(0)); len(got) < 5 {
						t.Errorf("partition %d has %d records", n, len(got))
					}
				}
				synctest.Wait() // a worker forgets the directory after it has applied the metadata
				if logs.DirsMissing() {
					t.Error("a directory is missed")
				}
			}
			t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
		}
	}
}

// TestMissingReplicaIsMadeAnew once another broker leads and this one is out of the
// in-sync set: before, an empty log might be taken for all that was committed.
func TestMissingReplicaIsMadeAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDisk(t)
		logs := d.open(t)
		w := newWorld(t, logs)
		topic := topicT
		topic.replicas = []int32{1, 2}
		w.set(topic)
		closeLogs(t, logs)
		if err := d.fs.Rename("/d", "/elsewhere"); err != nil {
			t.Fatal(err)
		}
		logs, err := storage.Open(storage.Options{FS: d.fs, Dirs: d.dirs, ClusterID: "lab", NodeID: 1, Replaced: true})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { closeLogs(t, logs) })
		w = newWorld(t, logs)
		log := func() *storage.Log { return logs.Log(storage.TopicPartition{Topic: "t"}) }
		w.set(topic)
		if log() != nil {
			t.Fatal("an empty log in place of the last leader's")
		}
		topic.epoch, topic.replicas, topic.isr = 1, []int32{2, 1}, []int32{2, 1}
		w.set(topic)
		if log() != nil {
			t.Fatal("an empty log in the in-sync set")
		}
		before := w.find("t", 0)
		topic.isr = []int32{2}
		topic.epoch = 2
		w.set(topic)
		if log() == nil || w.find("t", 0) == before || before.Gone() == nil {
			t.Fatal("it is not made anew")
		}
		synctest.Wait() // the worker forgets the directory after it has reported the turn as finished
		if logs.DirsMissing() {
			t.Error("a directory is missed though no replica is")
		}
	})
}

// linkedWorld starts a broker whose log t-0 is a link to an empty directory, which may be an unmounted disk or a new one.
func linkedWorld(t *testing.T) (w *world, logs *storage.Manager, target string) {
	t.Helper()
	d, target := disk{fs: vfs.Volatile{FS: vfs.OS{}}, dirs: []string{t.TempDir(), t.TempDir()}}, t.TempDir()
	if err := os.Symlink(target, filepath.Join(d.dirs[1], "t-0")); err != nil {
		t.Fatal(err)
	}
	logs = d.open(t)
	t.Cleanup(func() { closeLogs(t, logs) })
	return newWorld(t, logs), logs, target
}

// A copy onto a bare mount point would mix with the old log when the disk is mounted, so another leader is no reason to make a log.
func TestLinkWithoutALogGetsOneOnlyForANewReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, logs, target := linkedWorld(t)
		tp, followed := storage.TopicPartition{Topic: "t"}, topicT
		w.set(topicT)
		if _, err := w.find("t", 0).Append(batchOf(1, "v"), AppendOptions{}); !errors.Is(err, kerr.KafkaStorageError) {
			t.Fatalf("the only replica is served as empty: %v", err)
		}
		followed.epoch, followed.replicas, followed.isr = 1, []int32{2, 1}, []int32{2}
		w.set(followed)
		time.Sleep(2 * lastReopen) // in the bubble's time
		if logs.Log(tp) != nil {
			t.Fatal("the follower is copied onto what may be a bare mount point")
		}
		w.set()
		w.set(topicT)
		if files, err := os.ReadDir(target); logs.Log(tp) == nil || len(files) == 0 {
			t.Errorf("the new topic gets no log behind the link: %v", err)
		}
	})
}
