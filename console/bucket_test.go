package console

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

func (w *world) setTopicConfig(topic, key, value string) {
	w.tb.Helper()
	w.img.Topic(topic).Configs = map[string]string{key: value}
}

func (w *world) setBackup(s metadata.BackupState) {
	w.tb.Helper()
	w.commit([]metadata.Change{{Op: s.Put().Then[0], Expect: w.img.Backup().Revision}})
}

func (w *world) putTier(topic string, key metadata.Tier) {
	w.tb.Helper()
	key.Object.Name = "object"
	w.commit([]metadata.Change{metadata.PutTier(metadata.PartitionID{Topic: w.img.Topic(topic).ID}, key, 0)})
}

func bucketFor(describesCluster bool) *Bucket {
	return &Bucket{Interval: time.Minute, DescribesCluster: func(Viewer) bool { return describesCluster }}
}

func lacks(t *testing.T, s *Site, path string, texts ...string) {
	t.Helper()
	shows(t, s, path)
	page := get(t, s, path).Body.String()
	for _, text := range texts {
		if strings.Contains(page, text) {
			t.Errorf("%s has %q:\n%s", path, text, page)
		}
	}
}

func TestPagesShowWhereRecordsAre(t *testing.T) {
	s := newColdSite(t, 0)
	w := s.o.Cluster.(*coldWorld)
	for _, name := range []string{"orders", "scratch", "secret"} {
		w.topic(name, 1, 1)
	}
	w.hidden = "secret"
	w.putTier("orders", metadata.Tier{End: 50, Bytes: 2e6})
	w.putTier("secret", metadata.Tier{End: 50, Bytes: 1e9})
	w.setTopicConfig("t", "remote.storage.enable", "true")
	w.setTopicConfig("scratch", "remote.log.copy.disable", "true")

	for _, path := range []string{"/ui/", "/ui/topics", topicURL("t", "/partitions")} {
		lacks(t, s, path, "bucket", "restore point", "On disk", "tiered")
	}

	s.o.Bucket = bucketFor(true)
	for _, state := range []metadata.BackupState{{}, {Newest: "point"}, {Records: true, Drill: true}, {Records: true, Other: "point"}} {
		w.setBackup(state)
		lacks(t, s, "/ui/topics", "backed up")
	}
	w.setBackup(metadata.BackupState{Newest: "point", Records: true})
	shows(t, s, "/ui/", "own objects", "7.0 MB")
	shows(t, s, "/ui/topics", "On disk", "In the bucket", ">orders<", "backed up", "2.0 MB", ">scratch<", "not copied", ">t<", "2.0 kB", "tiered", "5.0 MB")
	shows(t, s, topicURL("t", "/partitions"), "tiered", "On disk", "In the bucket", "2.0 kB", "900 to 999", "5.0 MB", "0 to 899")
	shows(t, s, topicURL("orders", "/partitions"), "backed up", "2.0 MB", "0 to 49", "many partitions share")

	w.img.Topic("t").Configs["remote.log.copy.disable"] = "true"
	shows(t, s, "/ui/topics", ">t<", "tiered, copying off")

	s.o.Bucket = bucketFor(false)
	shows(t, s, topicURL("t", "/partitions"), "900 to 999", "0 to 899")
	for _, path := range []string{"/ui/", "/ui/topics", topicURL("t", "/partitions")} {
		lacks(t, s, path, " MB", "restore point")
	}
}

func TestOverviewShowsTheBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		o := w.site().o
		o.Bucket = bucketFor(true)
		s := New(o)
		warns := func(texts ...string) {
			t.Helper()
			shows(t, s, "/ui/", texts...)
			lacks(t, s, "/ui/", "All is well")
		}
		shows(t, s, "/ui/", "All is well", "Newest restore point", "None yet")
		time.Sleep(11 * time.Minute)
		warns("No restore point was written for 11 min")

		state := metadata.BackupState{Newest: "point", TakenMs: time.Now().UnixMilli(), Records: true}
		w.setBackup(state)
		time.Sleep(42 * time.Second)
		shows(t, s, "/ui/", "All is well", "Newest restore point", "42 s")
		lacks(t, s, "/ui/", "remote.backup.enable")
		state.Records = false
		w.setBackup(state)
		shows(t, s, "/ui/", "42 s", "remote.backup.enable")

		state.Behind, state.Records = 3, true
		w.setBackup(state)
		warns("3 partitions are behind")

		state.Behind = 0
		w.setBackup(state)
		time.Sleep(time.Hour)
		warns("No restore point was written for 60 min")
		s.o.Bucket.Interval = time.Hour
		shows(t, s, "/ui/", "All is well")

		state.Other = "<other>"
		w.setBackup(state)
		warns("Another cluster writes to the bucket", "gregor tier take-over")

		state.Other, state.Drill = "", true
		w.setBackup(state)
		time.Sleep(3 * time.Hour)
		shows(t, s, "/ui/", "This cluster is a drill", "Restored state", "4 h")
		lacks(t, s, "/ui/", "No restore point was written")
	})
}
