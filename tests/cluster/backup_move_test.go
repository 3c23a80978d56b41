package cluster

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// move is a cluster with the backed-up topic "jobs" and the tiered topic "cold", and a copy of its bucket that lacks their newest objects.
type move struct {
	*backupCluster
	target *remote.Memory
	url    string
}

func (c *backupCluster) beginMove(name string) *move {
	t, m := c.t, &move{backupCluster: c}
	m.start()
	m.CreateTopic("jobs", 1, 3, "segment.ms=100")
	m.CreateTopic("cold", 1, 3, "remote.storage.enable=true", "segment.ms=100", "local.retention.ms=100")
	m.writeBoth()
	m.target = m.bucket.Clone()
	m.writeBoth()
	url, withdraw := remote.Publish(name, m.target)
	t.Cleanup(withdraw)
	m.url = url
	return m
}

// writeBoth writes two records to each topic.
func (m *move) writeBoth() {
	for range 2 {
		m.write("jobs")
		m.write("cold")
		time.Sleep(5 * time.Second) // simulated time, in which the segments age, and the leaders copy them if they can
	}
}

func (m *move) restart(ids ...int32) {
	for _, id := range ids {
		m.Stop(id)
		m.Start(id, "remote.storage.url="+m.url)
		m.AwaitISR("jobs", 3)
		m.AwaitISR("cold", 3)
	}
}

// copyObjects copies the objects whose names have a part.
func (m *move) copyObjects(part string) {
	for _, name := range m.objects() {
		if strings.Contains(name, part) {
			data, err := remote.ReadAll(m.t.Context(), m.bucket, name, 1<<20)
			check(m.t, err)
			check(m.t, m.target.Put(m.t.Context(), name, remote.Bytes(data), int64(len(data))))
		}
	}
}

func (m *move) key(topic string) *metadata.Tier { return m.Image().Tier(m.Image().Topic(topic).ID, 0) }

// wantNoLoss checks that no loss is reported, and that "jobs" still has a series. A Damaged key of "cold" only stops local retention.
func (m *move) wantNoLoss(series int64) {
	m.t.Helper()
	metrics, err := m.admin(1, http.MethodGet, "/metrics", "")
	if check(m.t, err); m.key("jobs").Series != series || m.key("cold").LostEnd > 0 || !strings.Contains(metrics, "\ngregor_backup_partitions_damaged 0") {
		m.t.Errorf("a loss was reported; the keys are %+v and %+v", m.key("jobs"), m.key("cold"))
	}
}

func (m *move) wantRestored(records int64) {
	m.nextPoint()
	m.StopAll()
	restored := restoredFrom(m.t, m.target, node.TakeBucketOver)
	restored.wantFirstOffsets("jobs", records)
	restored.wantFirstOffsets("cold", records)
}

// wantOfTier calls a route, and expects an error with a text, or success if the text is empty.
func (c *backupCluster) wantOfTier(route, failure string) {
	c.t.Helper()
	if _, err := c.admin(2, http.MethodPost, "/tier/"+route, ""); (err == nil) != (failure == "") || err != nil && !strings.Contains(err.Error(), failure) {
		c.t.Fatalf("%s: got %v, want %q", route, err, failure)
	}
}

func TestAnUnfinishedCopyOfTheBucketHasLostNothing(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		m := c.beginMove("unfinished-copy")
		series := m.key("jobs").Series
		m.restart(1, 2, 3)
		m.writeBoth()
		m.wantNoLoss(series)
		m.copyObjects("")
		m.awaitCopy("cold", 6)
		m.wantNoLoss(series)
		m.wantRestored(6)
	})
}

func TestAPauseKeepsBothBucketsEqual(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		m := c.beginMove("paused-copy")
		series := m.key("jobs").Series
		m.wantOfTier("pause", "")
		m.copyObjects("")
		time.Sleep(time.Second) // simulated time for a request that was under way
		before := m.objects()
		m.wantOfTier("backup", "gregor tier resume")
		m.restart(1, 2)
		m.writeBoth()
		m.wantFirstOffsets("cold", 6)
		m.wantOfTier("resume", "another bucket")
		m.restart(3)
		if after := m.objects(); !slices.Equal(after, before) {
			t.Errorf("the paused bucket has changed from %q to %q", before, after)
		}
		m.wantOfTier("resume", "")
		m.awaitCopy("cold", 6)
		m.wantNoLoss(series)
		m.wantRestored(6)
	})
}

func TestAPauseDoesNotEndInAnUnfinishedCopy(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		m := c.beginMove("forgotten-copy")
		m.wantOfTier("pause", "")
		m.restart(1, 2, 3)
		for _, lacking := range []string{"/points/", "/bundles/", "/topics/"} {
			m.wantOfTier("resume", "copy the missing objects")
			m.copyObjects(lacking)
		}
		m.wantOfTier("take-over", "")
		m.wantRestored(4)
	})
}

func TestADrillTakesNoUsedBucketForANewOne(t *testing.T) {
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.nextPoint()
		drill := restoredFrom(t, c.bucket, node.DrillFromBucket)
		drill.wantOfTier("take-over?new-bucket=true", "the bucket is not new")
		drill.wantOfTier("resume", "drill")
		c.wantOfTier("backup", "")
	})
}
