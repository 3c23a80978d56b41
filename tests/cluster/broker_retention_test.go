package cluster

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// Like a new replica, a restarted broker does not know who has checked its batches. If the records are older than their file, retention
// has to read them if a leader may have accepted them as relaxed, and must not read them otherwise.
func TestRetentionReadsOnlyTopicsThatWereRelaxed(t *testing.T) {
	for _, relaxedBy := range []string{"nothing", "the topic", "a dynamic default", "the broker's file"} {
		options := clustertest.Options{Nodes: 1, Settings: []string{"log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=0"}}
		clustertest.RunCase(t, relaxedBy, options, func(t *testing.T, c *clustertest.Cluster) {
			check := func(_ any, err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			client := c.Client(kgo.ProducerBatchCompression(kgo.SnappyCompression()))
			admin := kadm.NewClient(client)
			check(admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": new("-1")}, "t"))
			setValidation := func(value string) {
				switch relaxedBy {
				case "nothing":
					return
				case "the topic":
					check(admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "batch.validation", Value: &value}}, "t"))
				case "a dynamic default":
					check(admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "log.batch.validation", Value: &value}}))
				case "the broker's file":
					c.Stop(1)
					c.Start(1, "log.batch.validation="+value)
				}
				c.Eventually("the topic's state", func() error {
					if topic := c.Image().Topic("t"); (topic.StrictSinceMs > 0) != (value == "strict") {
						return fmt.Errorf("%+v", topic)
					}
					return nil
				})
			}
			setValidation("relaxed")
			check(client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 1000), Timestamp: time.Now().Add(-200 * time.Hour)}).First())
			check(client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).First()) // begins a new segment
			setValidation("strict")
			c.Stop(1)
			c.Start(1)

			check(admin.ListMaxTimestampOffsets(t.Context(), "t")) // the first use of a time index reads the last header of its segment

			var reads atomic.Int32
			var deleted atomic.Bool
			c.Disk(1).SetRule(func(op vfs.Op) *vfs.Fault {
				if strings.Contains(op.Name, "/t-0/00000000000000000000.log") {
					if op.Kind == vfs.OpRead {
						reads.Add(1)
					}
					deleted.CompareAndSwap(false, op.Kind == vfs.OpRename)
				}
				return nil
			})
			check(admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("3600000")}}, "t"))
			c.Eventually("retention", func() error {
				if !deleted.Load() {
					return errors.New("the segment is still there")
				}
				return nil
			})
			if want := relaxedBy != "nothing"; (reads.Load() > 0) != want {
				t.Errorf("%d reads of the segment", reads.Load())
			}
		})
	}
}
