package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const (
	personalData = "ada@example.com"
	// erasedWithin is the time that docs/erasure.md gives for a purge.
	erasedWithin = 7 * time.Minute
)

// filesWithPersonalData searches a directory as grep -rl does.
func filesWithPersonalData(files vfs.FS, dir string) (found []string) {
	entries, _ := files.List(dir) // the broker may have removed it
	for _, entry := range entries {
		name := path.Join(dir, entry.Name)
		if entry.Dir {
			found = append(found, filesWithPersonalData(files, name)...)
		} else if file, err := files.Open(name); err == nil {
			data := make([]byte, entry.Size)
			n, _ := file.ReadAt(data, 0) // the file may have become shorter
			file.Close()
			if bytes.Contains(data[:n], []byte(personalData)) {
				found = append(found, name)
			}
		}
	}
	return found
}

func awaitOnAllDisks(t *testing.T, c *clustertest.Cluster) {
	t.Helper()
	for _, id := range c.Running() {
		clustertest.Soon(t, "the copy of each replica", func() bool { return len(filesWithPersonalData(c.Disk(id), clustertest.LogDir)) > 0 })
	}
}

func awaitErasure(t *testing.T, c *clustertest.Cluster, deadline time.Duration) {
	t.Helper()
	clustertest.Within(t, deadline, "the erasure", func() error {
		for _, id := range c.Running() {
			if found := filesWithPersonalData(c.Disk(id), clustertest.LogDir); len(found) > 0 {
				return fmt.Errorf("broker %d has the data in %q", id, found)
			}
		}
		return nil
	})
}

func TestCompletePurgeErasesAllReplicas(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for name, tc := range map[string]struct{ writes, followerIsAway bool }{
		"a quiet topic":                       {},
		"new records follow":                  {writes: true},
		"a follower is away":                  {followerIsAway: true},
		"a follower gets new records with it": {writes: true, followerIsAway: true},
	} {
		clustertest.RunCase(t, name, clustertest.Options{Nodes: 3}, func(t *testing.T, c *clustertest.Cluster) {
			c.CreateTopicOn("t", [][]int32{{1, 2, 3}}, "retention.ms=-1")
			c.Produce("t", personalData)
			awaitOnAllDisks(t, c)
			if tc.followerIsAway {
				c.Stop(3)
			}
			deleted, err := kadm.NewClient(c.Client()).DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: -1}}})
			if err = errors.Join(err, deleted.Error()); err != nil {
				t.Fatal(err)
			}
			var kept []string
			if tc.writes {
				kept = []string{"a", "b"}
				c.Produce("t", kept...)
			}
			if tc.followerIsAway {
				c.Start(3)
			}
			awaitErasure(t, c, erasedWithin)

			c.AwaitISR("t", 3)
			c.Produce("t", "c")
			c.Stop(1)
			c.Stop(2)
			c.Node(3).WantValues("t", append(kept, "c")...)
		})
	}
}

func TestOneErasureRightAfterAnother(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("t", 1, 1, "retention.ms=-1")
		c.Produce("t", "first", personalData)
		for _, kept := range []string{personalData, "kept"} {
			deleted, err := kadm.NewClient(c.Client()).DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: -1}}})
			if err = errors.Join(err, deleted.Error()); err != nil {
				t.Fatal(err)
			}
			c.Produce("t", kept)
		}
		awaitErasure(t, c, erasedWithin)
	})
}

func TestPurgeAfterEachRecordMakesNoSegmentForEach(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("jobs", 1, 1)
		admin := kadm.NewClient(c.Client())
		var created atomic.Int64
		var names sync.Map
		c.Disk(1).SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind == vfs.OpCreate && strings.Contains(op.Name, "jobs-0") && strings.Contains(op.Name, ".timeindex") {
				if _, again := names.LoadOrStore(strings.Split(path.Base(op.Name), ".")[0], true); !again {
					created.Add(1)
				}
			}
			return nil
		})
		const jobs = 220
		for range jobs {
			c.Produce("jobs", "job")
			deleted, err := admin.DeleteRecords(t.Context(), kadm.Offsets{"jobs": {0: {Topic: "jobs", At: -1}}})
			if err = errors.Join(err, deleted.Error()); err != nil {
				t.Fatal(err)
			}
		}
		if n := created.Load(); n == 0 || n > jobs/2 {
			t.Errorf("%d jobs have created %d segments", jobs, n)
		}
	})
}

func TestTopicThatWasDeletedDuringARestartLeavesTheDisk(t *testing.T) {
	for name, tc := range quickCases(map[string]struct {
		leave        func(*clustertest.Cluster, int32)
		createdAgain bool
	}{
		"stopped":       {leave: (*clustertest.Cluster).Stop},
		"killed":        {leave: (*clustertest.Cluster).Kill},
		"created again": {leave: (*clustertest.Cluster).Stop, createdAgain: true},
	}, "killed") {
		// Without a journal, the disks are clean as soon as the files are removed.
		options := clustertest.Options{Nodes: 3, Settings: []string{"log.segment.delete.delay.ms=1000", "log.write.caching=true"}}
		clustertest.RunCase(t, name, options, func(t *testing.T, c *clustertest.Cluster) {
			c.CreateTopicOn("t", [][]int32{{1, 2, 3}})
			c.Produce("t", personalData)
			awaitOnAllDisks(t, c)
			tc.leave(c, 3)
			if r := c.Node(1).Controller.DeleteTopics(t.Context(), []metadata.TopicRef{{Name: "t"}})[0]; r.Err != nil {
				t.Fatal(r.Err)
			}
			if tc.createdAgain {
				c.CreateTopicOn("t", [][]int32{{1, 2, 3}})
				c.Produce("t", "new")
			}
			c.Start(3)
			awaitErasure(t, c, 10*time.Second)
			if tc.createdAgain {
				c.AwaitISR("t", 3)
				c.Node(3).WantValues("t", "new")
			}
		})
	}
}

func TestErasedKeyLeavesAQuietTopicWithinItsDeadline(t *testing.T) {
	const lag, retention, cleanerRounds = 2 * time.Minute, 3 * time.Minute, 2 * time.Minute
	for _, replicas := range testutil.Size([]int32{1}, []int32{1, 3}) {
		clustertest.RunCase(t, fmt.Sprint(replicas, " replicas"), clustertest.Options{Nodes: replicas}, func(t *testing.T, c *clustertest.Cluster) {
			c.CreateTopic("t", 1, int16(replicas), "cleanup.policy=compact",
				fmt.Sprint("max.compaction.lag.ms=", lag.Milliseconds()), fmt.Sprint("delete.retention.ms=", retention.Milliseconds()))
			others := []string{"bob", "eve", "joe", "kim", "max"}
			c.Produce("t", append(others, personalData)...)
			if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte(personalData)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
			awaitOnAllDisks(t, c)
			awaitErasure(t, c, 2*lag+retention+cleanerRounds)
			c.Node(1).WantValues("t", others...)
		})
	}
}
