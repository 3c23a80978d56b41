package node

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/backup"
	"github.com/gregor-broker/gregor/broker/peer"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/console"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata/service"
	"github.com/gregor-broker/gregor/storage/remote"
)

// consoleBucket is nil without a bucket.
func (n *Node) consoleBucket(v *config.Values) *console.Bucket {
	url, err := remote.ParseURL(v.String("remote.storage.url"))
	if !v.HasBucket() || err != nil {
		return nil
	}
	name, _, _ := strings.Cut(url.String(), "?")
	return &console.Bucket{Name: name, Interval: v.Duration("remote.backup.interval.ms"), DescribesCluster: n.describesCluster}
}

func (n *Node) prober() backup.Prober {
	return backup.Prober{Broker: n.id, Store: n.tier.store, Image: n.image, Calls: n.calls}
}

var relayReportCall = rpc.Define[struct{}, peer.RelayReport]("bucketReplication")

// bucketReplication leaves out brokers that do not respond in time.
func (n *Node) bucketReplication(ctx context.Context, who console.Viewer) []peer.RelayReport {
	if !n.describesCluster(who) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	reports, _ := relayReportCall.AskEach(ctx, n.calls, service.RunningBrokers(n.image()))
	return slices.DeleteFunc(reports, func(r peer.RelayReport) bool { return r.Bytes == nil && r.Problem == "" })
}
