package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// TestClientsReadATieredTopic has a whole broker copy records and delete them from its disk, and then asks it as clients do.
func TestClientsReadATieredTopic(t *testing.T) {
	bucket := remote.NewFaulty(remote.NewMemory())
	clustertest.Run(t, clustertest.Options{Nodes: 1, Bucket: bucket, Settings: quickRetention}, func(t *testing.T, c *clustertest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		connect := func(opts ...kgo.Opt) *kgo.Client {
			return c.Client(append(opts, kgo.ProducerBatchCompression(kgo.NoCompression()))...)
		}
		c.CreateTopic("orders", 1, 1, "remote.storage.enable=true", "retention.ms=-1", "local.retention.bytes=1", "segment.bytes=1048576")

		// A restart begins a leader epoch. Each record fills a third of a segment.
		const records, secondEpoch = 12, 4
		first := time.Now().Add(-time.Hour).UnixMilli()
		client, epochs := connect(), make([]int32, records)
		for i := range int64(records) {
			if i == secondEpoch {
				c.Stop(1)
				c.Start(1)
				client = connect()
			}
			value := fmt.Appendf(nil, "order-%d %s", i, strings.Repeat("x", 300_000))
			must(client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: value, Timestamp: time.UnixMilli(first + i)}).First())
		}
		listOffset := func(ts int64, timeout time.Duration) (int64, error) {
			req := kmsg.NewPtrListOffsetsRequest()
			req.TimeoutMillis = int32(timeout.Milliseconds())
			req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: "orders", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: ts, CurrentLeaderEpoch: -1}}}}
			resp := must(client.SeedBrokers()[0].Request(ctx, req)).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
			return resp.Offset, kerr.ErrorForCode(resp.ErrorCode)
		}
		clustertest.Soon(t, "the local retention", func() bool { return must(listOffset(-4, 0)) >= 9 })

		loaded := make(chan struct{})
		bucket.SetRule(func(remote.Call) remote.Fault {
			<-loaded
			return remote.NoFault
		})
		// A consumer's fetches for other topics wait behind this request.
		var early kadm.OffsetForLeaderEpochRequest
		early.Add("orders", 0, 0)
		began := time.Now()
		if end := must(kadm.NewClient(client).OffsetForLeaderEpoch(ctx, early))["orders"][0]; end.Err != kerr.RequestTimedOut || time.Since(began) > time.Second {
			t.Errorf("OffsetForLeaderEpoch while the bucket hangs: %v after %v", end.Err, time.Since(began))
		}
		_, err := listOffset(first+2, time.Millisecond)
		if close(loaded); err != kerr.RequestTimedOut {
			t.Errorf("a search by time while the bucket hangs: %v", err)
		}
		for ts, want := range map[int64]int64{-2: 0, -3: records - 1, first + 2: 2, first + 10: 10} {
			if got, err := listOffset(ts, time.Minute); got != want || err != nil {
				t.Errorf("ListOffsets(%d) = %d, %v; want %d", ts, got, err, want)
			}
		}

		consumer := connect(kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		for next := int64(0); next < records; {
			fetches := consumer.PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			for _, r := range fetches.Records() {
				if r.Offset != next || !strings.HasPrefix(string(r.Value), fmt.Sprintf("order-%d ", next)) {
					t.Fatalf("offset %d has %.20q, and the next offset is %d", r.Offset, r.Value, next)
				}
				epochs[next] = r.LeaderEpoch
				next++
			}
		}
		admin := kadm.NewClient(client)
		var ask kadm.OffsetForLeaderEpochRequest
		ask.Add("orders", 0, epochs[0])
		if end := must(admin.OffsetForLeaderEpoch(ctx, ask))["orders"][0]; end.EndOffset != secondEpoch || end.Err != nil {
			t.Errorf("the first of the epochs %v ends at %d, %v", epochs, end.EndOffset, end.Err)
		}

		deleted := must(admin.DeleteRecords(ctx, kadm.OffsetsList{{Topic: "orders", At: 2}}.Offsets()))["orders"][0]
		if start := must(listOffset(-2, 0)); deleted.LowWatermark != 2 || deleted.Err != nil || start != 2 {
			t.Errorf("after DeleteRecords: low watermark %d, %v, log start %d", deleted.LowWatermark, deleted.Err, start)
		}
	})
}

func TestKeysInTheURLAreRejectedAndNotShown(t *testing.T) {
	t.Parallel()
	_, err := brokertest.Open(brokertest.With("remote.storage.url", "s3://key:hunter2@backups"))
	if err == nil || !strings.Contains(err.Error(), "must not contain credentials") || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("the start: %v", err)
	}
}
