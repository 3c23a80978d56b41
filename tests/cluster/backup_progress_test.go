package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/backup"
	"github.com/gregor-broker/gregor/internal/timeleft"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func (c *backupCluster) operation(name timeleft.Name) *timeleft.Operation {
	var running timeleft.Operations
	c.Get(1, timeleft.Path, &running)
	return running.Find(name)
}

// awaitEstimate waits until an operation has a time left.
func (c *backupCluster) awaitEstimate(name timeleft.Name) {
	c.t.Helper()
	clustertest.Within(c.t, 10*time.Minute, "the time left", func() error {
		if o := c.operation(name); o == nil || o.SecondsLeft <= 0 || o.BytesDone <= 0 {
			return fmt.Errorf("the %s is at %v", name.Kind, o)
		}
		return nil
	})
}

// beginBackupOf writes records of 0.9 MB to broker 1, and then turns the backup on in one broker.
func (c *backupCluster) beginBackupOf(records int, broker int32) {
	c.CreateTopicOn("t", [][]int32{{1}})
	producer := c.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range records {
		check(c.t, producer.ProduceSync(c.deadline(), &kgo.Record{Topic: "t", Value: make([]byte, 900_000)}).FirstErr())
	}
	c.Stop(broker)
	c.Start(broker, "remote.backup.enable=true")
}

// Broker 1 has the backlog. Broker 2 has the setting, and gets a few new records meanwhile.
func TestAFirstBackupShowsTheTimeLeft(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	bucket := remote.NewMemory()
	clustertest.Run(t, clustertest.Options{Nodes: 2, Bucket: bucket, Settings: []string{
		"http.address=127.0.0.1:9644", "log.segment.bytes=4000000", "remote.log.manager.copy.max.bytes.per.second=500000",
	}}, func(t *testing.T, inner *clustertest.Cluster) {
		c := &backupCluster{inner, t, bucket}
		c.beginBackupOf(160, 2) // two objects and a little more
		c.CreateTopicOn("quiet", [][]int32{{2}})
		c.Produce("quiet", "a")
		name := timeleft.Name{Kind: timeleft.Backup}
		c.awaitEstimate(name)
		text, err := c.admin(1, http.MethodPost, "/tier/backup", "")
		check(t, err)
		var written backup.Written
		if check(t, json.Unmarshal([]byte(text), &written)); written.Uploads == nil {
			t.Errorf("gregor tier backup gets %s", text)
		}
		c.Node(1).AwaitPage("/doctor", "older state of 1 partition", "The brokers have uploaded", " left")
		clustertest.TrueWithin(t, 10*time.Minute, "the end", func() bool { return c.operation(name) == nil })
	})
}

// No partition has enough records for an object.
func TestAFirstRestorePointShowsTheTimeLeft(t *testing.T) {
	testutil.OnlyInFull(t, "backs up 36 MB")
	bucket := remote.NewMemory()
	clustertest.Run(t, clustertest.Options{Nodes: 1, Bucket: bucket, Settings: []string{
		"http.address=127.0.0.1:9644", "remote.log.manager.copy.max.bytes.per.second=500000",
	}}, func(t *testing.T, inner *clustertest.Cluster) {
		c := &backupCluster{inner, t, bucket}
		c.beginBackupOf(40, 1)
		c.awaitEstimate(timeleft.Name{Kind: timeleft.Backup})
		c.Node(1).AwaitPage("/doctor", "is not complete yet", "of 36 MB")
	})
}

func TestAnUndeleteShowsTheTimeLeft(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	memory := remote.NewMemory()
	bucket := remote.NewFaulty(memory)
	clustertest.Run(t, clustertest.Options{Nodes: 1, Bucket: bucket, Settings: []string{
		"http.address=127.0.0.1:9644", "remote.backup.enable=true",
	}}, func(t *testing.T, inner *clustertest.Cluster) {
		c := &backupCluster{inner, t, memory}
		c.CreateTopic("t", 1, 1)
		producer := c.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
		for range 96 { // bundles
			check(t, producer.ProduceSync(c.deadline(), &kgo.Record{Topic: "t", Value: make([]byte, 10_000)}).FirstErr())
			_, err := c.admin(1, http.MethodPost, "/tier/backup", "")
			check(t, err)
		}
		bucket.SetLatency(3 * time.Second)
		var undeleting sync.WaitGroup
		defer undeleting.Wait()
		undeleting.Go(func() {
			if _, err := c.admin(1, http.MethodPost, "/tier/undelete", `{"topic":"t","as":"copy","at":"2999-01-01T00:00:00Z"}`); err != nil {
				t.Error(err)
			}
		})
		c.awaitEstimate(timeleft.Name{Kind: timeleft.Undelete, Subject: "copy"})
	})
}
