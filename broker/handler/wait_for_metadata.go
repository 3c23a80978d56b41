package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/txn/driver"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// catchUp waits a moment until this broker's metadata is as new as the sender's, and reports
// whether it is. Only brokers put their revision into the tags.
func (b *Broker) catchUp(ctx context.Context, tags *kmsg.Tags) bool {
	since := driver.MeantSince(tags)
	if b.Cluster.Image().Revision >= since {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, b.txnEntryTimeout())
	defer cancel()
	return b.Cluster.Await(ctx, func(img *metadata.Image) bool { return img.Revision >= since }) == nil
}

// shows tells whether the image has the topic of a partition: one that is just being
// applied may have been opened already, and is not in the image yet. It is asked where the
// coordinator is: not of producers of transaction version 1 where
// transaction.partition.verification.enable is off.
func (b *Broker) shows(p *replication.Partition) bool {
	t := b.Cluster.Image().Topic(p.Topic())
	return t != nil && t.ID == metadata.ID(p.TopicID())
}
