package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// The one bundle takes longer than the coordinator waits for a broker without progress.
func TestBundlesAndObjectsShareTheUploadLimit(t *testing.T) {
	testutil.OnlyInFull(t, "uploads behind a throttle")
	const bytesPerSecond, records, recordBytes = 40_000, 8, 500_000
	bucket := remote.NewMemory()
	clustertest.Run(t, clustertest.Options{Nodes: 1, Bucket: bucket, Settings: []string{
		"remote.backup.enable=true", "remote.backup.interval.ms=5000", "log.segment.bytes=3000000",
		fmt.Sprint("remote.log.manager.copy.max.bytes.per.second=", bytesPerSecond),
	}}, func(t *testing.T, c *clustertest.Cluster) {
		began := time.Now()
		u := &backupCluster{c, t, bucket}
		u.CreateTopic("t", 1, 1)
		producer := u.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
		for range records {
			check(t, producer.ProduceSync(u.deadline(), &kgo.Record{Topic: "t", Value: make([]byte, recordBytes)}).FirstErr())
		}
		for stored := int64(0); stored < records*recordBytes*3/2; {
			time.Sleep(5 * time.Second) // simulated time between two samples
			stored = 0
			for o, err := range remote.All(t.Context(), bucket, "", "") {
				check(t, err)
				stored += o.Size
			}
			took, behind := time.Since(began), c.Image().Backup().Behind
			if stored > int64(took.Seconds())*bytesPerSecond+recordBytes || behind > 0 || took > 10*time.Minute {
				t.Fatalf("after %v, the bucket has %d bytes, and %d partitions are behind", took, stored, behind)
			}
		}
	})
}
