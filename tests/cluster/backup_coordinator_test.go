package cluster

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/backup"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// wantNewestEnd checks the end of the partition t-0 in the restore point that a restore would take now.
func (c *backupCluster) wantNewestEnd(want int64) {
	c.t.Helper()
	p, err := node.ChooseRestorePoint(c.t.Context(), c.bucket, "", time.Time{})
	check(c.t, err)
	if got := p.Contents("t"); len(got) != 1 || got[0].End != want {
		c.t.Errorf("the restore point has %+v, want the end %d", got, want)
	}
}

func (c *backupCluster) produceOne() {
	c.t.Helper()
	check(c.t, c.client().ProduceSync(c.deadline(), &kgo.Record{Topic: "t", Value: []byte("v")}).FirstErr())
}

func TestACommandAndAnOrderlyStopWriteARestorePoint(t *testing.T) {
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.Settings = append(c.Settings, "remote.backup.interval.ms=86400000")
		c.start()
		c.CreateTopic("t", 1, 3)
		for _, id := range c.Running() {
			c.produceOne()
			if text, err := c.admin(id, http.MethodPost, "/tier/backup", ""); err != nil || !strings.Contains(text, `"records":true`) {
				t.Fatal(text, err)
			}
			c.wantNewestEnd(int64(id))
		}
		c.produceOne()
		c.StopAll()
		c.wantNewestEnd(4)
	})
}

func TestARestoredClusterContinuesTheBackupWithoutTheSetting(t *testing.T) {
	testutil.OnlyInFull(t, "restores a second cluster")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("t", 1, 3, "segment.ms=100")
		c.writeSegments("t")
		c.StopAll()

		c = newCluster(t, c.bucket)
		c.Settings = slices.DeleteFunc(c.Settings, func(line string) bool { return line == "remote.backup.enable=true" })
		c.restore(node.TakeBucketOver)
		c.writeSegments("t")
		c.awaitPoint("the new records in objects", func(contents map[string]backup.Content) bool {
			return contents["t-0"].Start == 0 && contents["t-0"].Copied > 1_000_000
		})
	})
}

func TestAnotherBrokerReplacesACoordinatorThatHasNoBucket(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.awaitPoint("the first restore point", func(map[string]backup.Content) bool { return true })
		c.Stop(1)
		c.Settings = slices.DeleteFunc(c.Settings, func(line string) bool { return strings.HasPrefix(line, "remote.") })
		c.Start(1)
		c.Eventually("the broker warns", func() error {
			text, err := c.admin(1, http.MethodGet, "/readyz?verbose", "")
			if err == nil && !strings.Contains(text, "has no remote.storage.url") {
				err = errors.New(text)
			}
			return err
		})
		if _, err := c.admin(2, http.MethodPost, "/tier/backup", ""); err == nil || !strings.Contains(err.Error(), "broker 1, has no remote.storage.url") {
			t.Errorf("the command ended with %v", err)
		}
		time.Sleep(7 * time.Minute) // the other brokers look twice in this time
		if text, err := c.admin(2, http.MethodPost, "/tier/backup", ""); err != nil || !strings.Contains(text, `"records":true`) {
			t.Error(text, err)
		}
	})
}
