package node

import (
	"context"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier"
	"github.com/gregor-broker/gregor/storage/remote"
)

// tierParts are a broker's parts that use the bucket. All are nil without remote.storage.url.
type tierParts struct {
	store  remote.Store
	bucket *tier.Bucket
	copier *tier.Copier
	reader *tier.Reader
}

// checkBucketURL also applies to a node that never opens the bucket, because DescribeConfigs would show keys in its URL.
func checkBucketURL(v *config.Values) error {
	for _, key := range []string{"remote.storage.url", "bucket.replication.url"} {
		if _, err := remote.ParseURL(v.String(key)); v.String(key) != "" && err != nil {
			return at(v, key, err)
		}
	}
	return nil
}

// openTier opens the bucket without I/O, and connects the replicas with it.
func (n *Node) openTier(o Options, replicas *replication.Options) error {
	if !o.Config.HasBucket() {
		return nil
	}
	text := o.Config.String("remote.storage.url")
	url, err := remote.ParseURL(text)
	if err == nil {
		n.tier.store, err = remote.Open(text, nil)
	}
	if err != nil {
		return at(o.Config, "remote.storage.url", err)
	}
	n.tier.bucket = tier.NewBucket(n.tier.store, n.image)
	n.tier.copier = tier.NewCopier(tier.CopierOptions{
		Store: n.tier.store, Bucket: n.tier.bucket, URL: url.String(), Dirs: n.logs.DirPaths(), Config: o.Config, Image: n.image, Now: o.Now, Log: n.log,
		MemoryLimit: o.MemoryLimit,
		AlterTier: func(ctx context.Context, changes []metadata.TierChange) ([]metadata.TierResult, error) {
			return n.controller.AlterTier(ctx, changes)
		},
		AskProducers: func(ctx context.Context, leader int32, req replication.ProducersRequest) ([]byte, error) {
			state, err := producersCall.Ask(ctx, n.calls, leader, req)
			return state, rpc.FromBroker(leader, err)
		},
	})
	n.tier.reader = tier.NewReader(tier.ReaderOptions{
		Store: n.tier.store, ClusterID: func() string { return n.image().ClusterID }, CacheBytes: o.Config.Int64("remote.storage.cache.bytes"),
		BytesPerSecond: func() int64 { return o.Config.Int64("remote.log.manager.fetch.max.bytes.per.second") }, Image: n.image, Log: n.log,
		Threads: func() int { return o.Config.Int("remote.log.reader.threads") },
		Lost: func(topic string, partition int32, end int64) {
			if p, err := n.partitions.Partition(topic, partition); err == nil {
				n.tier.copier.NoteLoss(p, end)
			}
		},
		Gaps: func(topic string, partition int32) []metadata.Gap {
			img := n.image()
			if t := img.Topic(topic); t != nil {
				return img.Gaps(metadata.PartitionID{Topic: t.ID, Partition: partition})
			}
			return nil
		},
	})
	n.onClose(closeColdReads, n.tier.reader.Close)
	replicas.Tiering, replicas.Cold = n.tier.copier, n.tier.reader
	return nil
}

func (n *Node) producersAtStart(_ context.Context, req replication.ProducersRequest) ([]byte, error) {
	p, err := n.partitions.PartitionByID(req.Topic, req.Partition)
	if err != nil {
		return nil, err
	}
	return p.ProducersAtStart(req)
}

func (n *Node) runTier() {
	if n.tier.copier != nil {
		n.background.Go(func() { n.tier.copier.Run(n.ctx, n.partitions) })
		n.background.Go(func() { n.backup.Run(n.ctx) })
	}
}
