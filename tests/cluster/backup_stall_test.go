package cluster

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// Each of two topics has a log directory to itself. No client reads, so only the backup can notice that a read hangs.
func TestAHungLogDirectoryStopsNoBackupOfAnother(t *testing.T) {
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.Start(1, "log.dirs=/a,/b")
		client := c.client()
		for _, topic := range []string{"hung", "healthy"} {
			_, err := kadm.NewClient(client).CreateTopic(c.deadline(), 1, 1, nil, topic)
			check(t, err)
		}
		repaired := make(chan struct{})
		c.Disk(1).SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind == vfs.OpRead && strings.Contains(op.Name, "/hung-0/") {
				return &vfs.Fault{Until: repaired}
			}
			return nil
		})
		awaitBackup := func(topic string) {
			c.Eventually("the record of "+topic, func() error {
				p, err := node.ChooseRestorePoint(t.Context(), c.bucket, "", time.Time{})
				if err == nil && (len(p.Contents(topic)) == 0 || p.Contents(topic)[0].End != 1) {
					err = fmt.Errorf("the restore point has %+v", p.Contents(""))
				}
				return err
			})
		}
		func() {
			defer close(repaired)
			for _, topic := range []string{"hung", "healthy"} {
				check(t, client.ProduceSync(c.deadline(), &kgo.Record{Topic: topic, Value: []byte("v")}).FirstErr())
			}
			awaitBackup("healthy")
			_, err := c.admin(1, http.MethodPost, "/tier/undelete", `{"topic":"healthy","as":"copy","at":"2999-01-01T00:00:00Z"}`)
			if check(t, err); len(c.readAll("copy", 1)) != 1 {
				t.Error("the undeleted topic lacks its record")
			}
		}()
		awaitBackup("hung")
	})
}

// No client writes to the disk of broker 3, so only the undelete can notice that it hangs.
func TestAnUndeleteLeavesOutADiskThatOnlyItFindsHung(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withBackups(t, func(t *testing.T, c *backupCluster) {
		c.start()
		client := c.client()
		c.Eventually("the topic", func() error {
			_, err := kadm.NewClient(client).CreateTopic(c.deadline(), 1, 3, nil, "orders")
			return err
		})
		check(t, client.ProduceSync(c.deadline(), &kgo.Record{Topic: "orders", Value: []byte("v")}).FirstErr())
		_, err := c.admin(1, http.MethodPost, "/tier/backup", "")
		check(t, err)
		repaired := make(chan struct{})
		defer close(repaired)
		c.Disk(3).SetRule(func(op vfs.Op) *vfs.Fault {
			if strings.Contains(op.Name, "/copy-0") {
				return &vfs.Fault{Until: repaired}
			}
			return nil
		})
		_, err = c.admin(1, http.MethodPost, "/tier/undelete", `{"topic":"orders","as":"copy","at":"2999-01-01T00:00:00Z"}`)
		if check(t, err); len(c.readAll("copy", 1)) != 1 {
			t.Error("the undeleted topic lacks its record")
		}
	})
}
