package cluster

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/backup"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// backUpRecords writes records to a topic of one partition, and waits for a restore point in which that ends at an offset.
func (c *backupCluster) backUpRecords(topic string, count int, end int64) {
	c.t.Helper()
	cl := c.client()
	for range count {
		check(c.t, cl.ProduceSync(c.deadline(), &kgo.Record{Topic: topic}).FirstErr())
	}
	c.awaitPoint("the records", func(contents map[string]backup.Content) bool { return contents[topic+"-0"].End == end })
}

func (c *backupCluster) newestPoint() string {
	c.t.Helper()
	p, err := node.ChooseRestorePoint(c.t.Context(), c.bucket, "", time.Time{})
	check(c.t, err)
	return p.Name
}

func (c *backupCluster) wantOfTakeOver(query, pattern string) {
	c.t.Helper()
	text, err := c.admin(2, http.MethodPost, "/tier/take-over?"+query, "")
	if check(c.t, err); !regexp.MustCompile(pattern).MatchString(text) {
		c.t.Errorf("got %q, want %q", text, pattern)
	}
}

func TestATakeOverSaysWhatTheClusterLacks(t *testing.T) {
	testutil.OnlyInFull(t, "restores a second cluster")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("same", 1, 3)
		c.CreateTopic("longer", 1, 3)
		c.backUpRecords("same", 1, 1)
		c.backUpRecords("longer", 2, 2)
		c.wantOfTakeOver("warnings=true", `^\{\}`)
		time.Sleep(time.Second) // simulated time, so that the drill is younger than its restore point
		drill := restoredFrom(t, c.bucket, node.DrillFromBucket)
		c.CreateTopic("later", 1, 3)
		c.backUpRecords("later", 1, 1)
		c.backUpRecords("longer", 5, 7)
		c.StopAll()
		// The logs of the drill end above those of the restore point, because they have skipped offsets.
		drill.wantOfTakeOver("warnings=true", `lacks the topics later, and about 5 records of longer\..*--point `+c.newestPoint()+` .*until 2000-01-04T`)
	})
}

func TestAnEmptyClusterTakesOverWithAWarning(t *testing.T) {
	testutil.OnlyInFull(t, "runs a second cluster for more than a minute")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("t", 1, 3)
		c.backUpRecords("t", 1, 1)
		id := c.Image().ClusterID
		c.StopAll()
		newest := c.newestPoint()

		empty := newCluster(t, c.bucket)
		for n := int32(1); n <= 3; n++ {
			_, err := node.Format(empty.Disk(n), empty.Config(n), id, false)
			check(t, err)
		}
		empty.start()
		empty.CreateTopic("t", 1, 3)
		// Simulated time, because no event shows that a restore point is not written.
		if time.Sleep(time.Minute); empty.newestPoint() != newest {
			t.Error("the empty cluster has written a restore point")
		}
		empty.wantOfTakeOver("warnings=true", `lacks the topics .*--point `+newest)
		empty.wantOfTakeOver("", `^$`)
		empty.awaitPoint("the empty topic", func(contents map[string]backup.Content) bool { return contents["t-0"].End == 0 })
	})
}

func TestAnOutdatedCopyOfTheBucketIsNamed(t *testing.T) {
	testutil.OnlyInFull(t, "backs up three brokers and restarts them")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.CreateTopic("t", 1, 3)
		c.backUpRecords("t", 1, 1)
		// A restore point reaches the bucket before the metadata names it, and the stop can fall in between.
		c.Await("a restore point", func(img *metadata.Image) bool { return img.Backup().Newest != "" })
		c.StopAll()
		newest := c.Image().Backup().Newest
		for _, name := range c.objects() {
			if _, point, _ := strings.Cut(name, "/points/"); point >= newest {
				check(t, c.bucket.Delete(t.Context(), name))
			}
		}
		c.start()
		c.Eventually("the error", func() error {
			_, err := c.admin(2, http.MethodPost, "/tier/backup", "")
			if err != nil && strings.Contains(err.Error(), "copy the missing objects") {
				return nil
			}
			return fmt.Errorf("got %w", err)
		})
		c.wantOfTakeOver("warnings=true", "copy the missing objects")
	})
}

func TestADrillThatIsInUseWarnsThatItHasNoBackup(t *testing.T) {
	testutil.OnlyInFull(t, "restores a second cluster")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		c.awaitPoint("a restore point", func(map[string]backup.Content) bool { return true })
		c.StopAll()
		drill := restoredFrom(t, c.bucket, node.DrillFromBucket)
		_, err := kadm.NewClient(drill.client()).AlterBrokerConfigs(drill.deadline(), []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "log.deletion.paused"}})
		check(t, err)
		c.Eventually("a ready node with a warning", func() error {
			text, err := drill.admin(2, http.MethodGet, "/readyz?verbose", "")
			if err == nil && !strings.Contains(text, "this cluster is a drill") {
				err = fmt.Errorf("got %q", text)
			}
			return err
		})
	})
}
