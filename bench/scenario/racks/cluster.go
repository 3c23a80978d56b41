package racks

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/s3server"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

const (
	zonesPartitions = 12
	// zonesRate is in records per second.
	zonesRate = 20_000
	// The topics are named for the way in which they replicate.
	directTopic, bucketTopic = "direct", "bucket"
	// largeBatches is for the producers that have few batches in flight.
	largeBatches = "max.message.bytes=4194304"
)

// cloudBucket takes about as long as S3. No follower asks for an object that is as old as the expiry.
var cloudBucket = s3server.BucketFaults{
	Upload:   s3server.TransferDelay{Base: 100 * time.Millisecond, PerMiB: 12 * time.Millisecond, Sigma: 0.42},
	Download: s3server.TransferDelay{Base: 60 * time.Millisecond, PerMiB: 12 * time.Millisecond, Sigma: 0.3},
	Expiry:   3 * time.Second,
}

// zones are three brokers in three racks, their bucket, and a producer.
type zones struct {
	*brokers.Cluster
	bucket   *s3server.Bucket
	producer *clients.RealProducer
	// usual has what all runs of the producer share.
	usual clients.ProducerRun
}

// inZones calls measure with new brokers, so that no measurement inherits a backlog, or the pause after a failed call to the bucket.
// The producer is a library's name, followed by its settings.
func inZones(b *suite.Bench, producer string, measure func(*zones) error, setups ...func(*brokers.Cluster) error) (err error) {
	library, settings, _ := strings.Cut(producer, " ")
	z := &zones{usual: clients.ProducerRun{Settings: settings, Rate: zonesRate, Lead: b.LatencyTime * 2 / 3, Flush: b.Tiny}}
	if z.producer, err = b.StartProducer(library); err != nil {
		return err
	}
	defer z.producer.Stop()
	if z.bucket, err = s3server.NewBucket(b.Dir); err != nil {
		return err
	}
	defer z.bucket.Close()
	defer z.bucket.Set(s3server.BucketFaults{}) // ends the requests that hang
	z.bucket.Set(cloudBucket)
	z.Cluster, err = b.Tools.NewCluster("gregor", b.Dir, append(setups, func(c *brokers.Cluster) error {
		return machine.ForEach(0, brokers.ClusterNodes, 1, func(i int) error {
			return c.Nodes[i].Configure(fmt.Sprint("broker.rack=zone-", i+1), "bucket.replication.url="+z.bucket.URL,
				"replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
		})
	})...)
	if err != nil {
		return err
	}
	defer z.Stop()
	for _, topic := range []string{directTopic, bucketTopic} {
		replicas := slices.Repeat(brokers.Rotations, zonesPartitions/brokers.ClusterNodes)
		if err := z.CreateTopic(topic, replicas, fmt.Sprint("bucket.replication.enable=", topic == bucketTopic), largeBatches); err != nil {
			return err
		}
	}
	return measure(z)
}

// zonesSample is what happened while the producer's records counted. The amount is acknowledged bytes.
type zonesSample struct {
	stats.Sample
	longest time.Duration
	calls   s3server.BucketCounts
	// crossed are the bytes between the brokers, if the cluster has a proxy.
	crossed int64
}

// produce has the producer write to a topic. While its records count, around must call wait.
func (z *zones) produce(topic string, length time.Duration, around func(wait func() error) error) (m zonesSample, err error) {
	run := z.usual
	run.Topic, run.Length = topic, length
	took, err := z.producer.Run(z.Subject(), run, func() (err error) {
		z.bucket.Recount()
		z.Proxy.Forwarded.Store(0)
		m.Sample, err = z.Subject().Timed(0, func() error { return around(machine.Sleeping(length)) })
		m.calls, m.crossed = z.bucket.Counted(), z.Proxy.Forwarded.Load()
		return err
	})
	if err != nil {
		return m, err
	}
	m.Amount, m.Wall, m.longest = int64(len(took)*clients.RealRecordBytes), length, slices.Max(took)
	m.SetLatency(took)
	return m, nil
}

func justWait(wait func() error) error { return wait() }

// followerReader is a consumer in the first broker's rack. It reads one partition of each other leader.
type followerReader struct {
	*kgo.Client
	fromFollower, all atomic.Int64
}

func (z *zones) newFollowerReader(topic string) (r *followerReader, err error) {
	r = &followerReader{}
	start := kgo.NewOffset().AtStart()
	r.Client, err = kgo.NewClient(kgo.SeedBrokers(z.Addrs()...), kgo.Rack("zone-1"), kgo.WithHooks(r), kgo.FetchMaxWait(500*time.Millisecond),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {1: start, 2: start}}))
	return r, err
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (r *followerReader) OnFetchBatchRead(from kgo.BrokerMetadata, _ string, _ int32, batch kgo.FetchBatchMetrics) {
	r.all.Add(int64(batch.NumRecords))
	if from.NodeID == 1 {
		r.fromFollower.Add(int64(batch.NumRecords))
	}
}

// ages reads until the reader is closed, and returns the ages of the records that arrived while counting was set.
func (r *followerReader) ages(counting *atomic.Bool) (ages []time.Duration) {
	for {
		fetches := r.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return ages
		}
		if counting.Load() {
			fetches.EachRecord(func(record *kgo.Record) { ages = append(ages, time.Since(record.Timestamp)) })
		}
	}
}
