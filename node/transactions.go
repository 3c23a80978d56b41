package node

import (
	"context"
	"time"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/coordinator/txn/driver"
	"github.com/gregor-broker/gregor/coordinator/txn/reconcile"
	"github.com/gregor-broker/gregor/internal/incident"
	"github.com/gregor-broker/gregor/metadata"
)

// txnConfig takes the coordinator's settings from the broker's.
func txnConfig(v *config.Values, image func() *metadata.Image) *txn.Config {
	return &txn.Config{
		MaxTimeout:         v.Duration("transaction.max.timeout.ms"),
		IDExpiration:       v.Duration("transactional.id.expiration.ms"),
		TimeoutInterval:    v.Duration("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
		ExpirationInterval: v.Duration("transaction.remove.expired.transaction.cleanup.interval.ms"),
		MaxRecordBytes:     v.Int("message.max.bytes")/2 - 1024,
		Version:            func() int16 { return image().Features()["transaction.version"] },
		Held:               func() bool { return image().Link().HoldsLogs() },
		FirstProducerID: func() int64 {
			img := image()
			if t := img.Topic(metadata.TransactionsTopic); t != nil && t.Shards > 0 {
				return 0 // its ids are the source's, which gave each out once
			}
			return img.FirstProducerID()
		},
	}
}

// newTransactions makes the transaction coordinator, what writes its markers and what reconciles
// it with the partitions, and lets it follow the leadership of its topic's partitions.
func (n *Node) newTransactions(o Options) error {
	v, image := o.Config, n.image
	cfg := txnConfig(v, image)
	cfg.Gate = n.census
	cfg.Count = func(e txn.Event) { n.txnEvents[e].Add(1) }
	cfg.OnTimeout = func(id string, timeout time.Duration) {
		n.incidents.Add(incident.Incident{Kind: incident.TransactionTimeout, TransactionalID: id}, "transaction.timeout.ms is "+timeout.String())
	}
	txns, err := runtime.New(runtime.Options[*txn.Shard]{
		Name: "transaction",
		NewShard: func(partition int32, writable func() error) *txn.Shard {
			return n.reconciler.Prepare(partition, txn.NewShard(cfg, writable))
		},
		Now:             o.Now,
		Log:             n.log,
		LoadBufferBytes: v.Int("transaction.state.log.load.buffer.size"),
		OnLoaded:        n.countAfterLoad("transaction coordinator loaded"),
		OnEffect: func(partition, epoch int32, effect any) {
			switch e := effect.(type) {
			case txn.SendMarkers:
				n.markers.Send(partition, epoch, e)
			case txn.Survey:
				n.reconciler.Survey(partition, epoch, e)
			}
		},
	})
	if err != nil {
		return err
	}
	n.txns = txns
	n.onClose(closeTransactions, txns.Close)
	gate := reconcile.NewGate(image)
	n.markers = driver.NewMarkers(driver.MarkersOptions{
		NodeID: n.id, Image: image, Partitions: n.partitions, Groups: n.groups, Transactions: txns, Peers: n.peers,
		Gate: gate, Now: o.Now, Log: n.log,
		// Before another broker that asked for them gives up its connection.
		Timeout: min(v.Duration("request.timeout.ms"), v.Duration("replica.socket.timeout.ms")*2/3),
	})
	n.onClose(closeMarkers, n.markers.Close)
	n.reconciler = reconcile.New(reconcile.Options{
		Calls: n.calls, Image: image, Partitions: n.partitions, Transactions: txns, Markers: n.markers, Gate: gate,
		Await:         func(ctx context.Context, met func(*metadata.Image) bool) error { return n.controller.Await(ctx, met) },
		SweepInterval: max(cfg.TimeoutInterval, time.Second), Log: n.log,
	})
	n.partitions.OnLeadership(n.reconciler.Leadership)
	n.partitions.OnLeadership(n.markers.Leadership)
	runShards(n, txns, metadata.TransactionsTopic)
	return nil
}
