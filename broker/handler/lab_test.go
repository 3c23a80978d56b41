package handler_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/controller"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// lab is a whole broker below its sockets: node 1 of a cluster in memory.
type lab struct {
	*handler.Broker
	t          *testing.T
	store      metadata.Store
	controller *controller.Controller
	partitions *replication.Manager
	// frozen is what the clock of the partitions says; nil where it runs.
	frozen atomic.Pointer[time.Time]
	// isolated says that the partitions' broker has no session.
	isolated atomic.Bool
	// clientID is who asks.
	clientID string
}

func newLab(t *testing.T) *lab {
	t.Helper()
	return labOf(t, labStore(t), controller.Options{NodeID: 1, Exclusive: true}, func(apply controller.Subscriber) controller.Subscriber {
		return apply
	})
}

func labStore(t *testing.T) metadata.Store {
	t.Helper()
	store := memstore.New()
	t.Cleanup(func() {
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	return store
}

// labOf is a node of the cluster whose metadata is in store. around is put around
// what applies metadata to the broker.
func labOf(t *testing.T, store metadata.Store, o controller.Options, around func(controller.Subscriber) controller.Subscriber) *lab {
	t.Helper()
	logs, err := storage.Open(storage.Options{FS: vfs.NewMem(), Dirs: []string{"/d"}, Log: zerolog.Nop(), Now: time.Now, ClusterID: "lab", NodeID: o.NodeID})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := logs.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	// With write caching, records are committed when their append returns.
	values, _, err := config.Build(config.Source{Name: "test", Lines: []config.Line{{Key: "log.write.caching", Value: "true"}}})
	if err != nil {
		t.Fatal(err)
	}
	l := &lab{t: t, store: store}
	l.partitions = replication.New(replication.Options{Logs: logs, NodeID: o.NodeID, Config: values, Now: l.now, Isolated: l.isolated.Load, Log: zerolog.Nop()})
	o.Store, o.Log = store, zerolog.Nop()
	if l.controller, err = controller.New(o); err != nil {
		t.Fatal(err)
	}
	l.controller.Subscribe(around(l.partitions.Apply))
	if err := l.controller.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.controller.Close(); err != nil {
			t.Error(err)
		}
	})
	if l.Broker, err = handler.New(handler.Broker{
		NodeID: o.NodeID, ClusterID: "lab", Cluster: l.controller, Partitions: l.partitions, Logs: logs, Config: values,
		Now: time.Now, Log: zerolog.Nop(),
	}); err != nil {
		t.Fatal(err)
	}
	return l
}

// now is the clock of the partitions.
func (l *lab) now() time.Time {
	if at := l.frozen.Load(); at != nil {
		return *at
	}
	return time.Now()
}

// freeze stops the clock of the partitions at some time from now on.
func (l *lab) freeze(ahead time.Duration) {
	at := time.Now().Add(ahead)
	l.frozen.Store(&at)
}

// create makes a topic and waits for nothing: it is usable at once.
func (l *lab) create(name string, partitions int32, configs map[string]string) {
	l.t.Helper()
	n := metadata.NewTopic{Name: name, Partitions: partitions, ReplicationFactor: 1, Configs: map[string]*string{}}
	for k, v := range configs {
		n.Configs[k] = &v
	}
	for _, r := range l.controller.CreateTopics(l.t.Context(), []metadata.NewTopic{n}, false) {
		if r.Err != nil {
			l.t.Fatal(r.Err, r.Message)
		}
	}
}

// lead reassigns a partition, and makes the first replica its leader. The lab's leaders send no requests to the controller, so lead also
// plays the former leader's part in the handover.
func (l *lab) lead(topic string, n int32, replicas ...int32) {
	l.t.Helper()
	ctx, env := l.t.Context(), &metadata.Env{MinInsyncReplicas: 1}
	commit := func(plans []metadata.Plan) {
		l.t.Helper()
		before := l.controller.Image().Topic(topic).Partitions[n].PartitionEpoch
		if len(plans) != 1 {
			l.t.Fatalf("%d plans for %s-%d", len(plans), topic, n)
		}
		if _, err := l.store.Txn(ctx, metadata.TxnOf(nil, plans[0].Commit)); err != nil {
			l.t.Fatal(err)
		}
		if err := l.controller.Await(ctx, func(img *metadata.Image) bool { return img.Topic(topic).Partitions[n].PartitionEpoch > before }); err != nil {
			l.t.Fatal(err)
		}
	}
	moved, err := l.controller.Reassign(ctx, []metadata.Reassignment{{Topic: topic, Partition: n, Replicas: replicas}}, true)
	if err != nil || moved[0].Err != nil {
		l.t.Fatal(moved, err)
	}
	_, plans := metadata.ElectLeaders(l.controller.Image(), env, metadata.PreferredElection, []metadata.TopicPartitions{{Topic: topic, Partitions: []int32{n}}})
	commit(plans)

	// The leader hands the partition over. If it is to be removed, its successor then reports its sync.
	for first := true; first || l.controller.Image().Topic(topic).Partitions[n].Reassigning(); first = false {
		img := l.controller.Image()
		p := img.Topic(topic).Partitions[n]
		ch := metadata.ISRChange{Topic: img.Topic(topic).ID, Partition: n, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, Drained: true, Synced: true}
		for _, id := range p.ISR {
			ch.NewISR = append(ch.NewISR, metadata.ISRMember{BrokerID: id, BrokerEpoch: img.Broker(id).Epoch})
		}
		_, plans = metadata.AlterISR(img, env, metadata.ISRRequest{BrokerID: p.Leader, BrokerEpoch: img.Broker(p.Leader).Epoch, Changes: []metadata.ISRChange{ch}}, false)
		commit(plans)
	}
}

func (l *lab) partition(topic string, n int32) *replication.Partition {
	l.t.Helper()
	p, err := l.partitions.Partition(topic, n)
	if err != nil {
		l.t.Fatal(err)
	}
	return p
}

// produce appends one batch with a record for each timestamp.
func (l *lab) produce(topic string, n int32, producer *protocol.Producer, timestamps ...int64) {
	l.t.Helper()
	records := make([]protocol.Record, len(timestamps))
	for i, ts := range timestamps {
		records[i] = protocol.Record{OffsetDelta: int32(i), TimestampDelta: ts - timestamps[0], Value: []byte("v")}
	}
	batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: timestamps[0], Producer: producer}, records)
	if _, err := l.partition(topic, n).Append(batch, replication.AppendOptions{Acks: -1, Version: 13}); err != nil {
		l.t.Fatal(err)
	}
}

// ask has a request answered as dispatch does, over the wire's bytes both ways.
func ask[R kmsg.Response](l *lab, req kmsg.Request, version int16) R {
	l.t.Helper()
	req.SetVersion(version)
	resp, err := l.answer(l.t.Context(), req)
	if err != nil {
		l.t.Fatal(err)
	}
	return resp.(R)
}

func (l *lab) answer(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return l.answerOn(ctx, &handler.ConnInfo{Listener: "PLAINTEXT", FromNodes: true}, req)
}

func (l *lab) answerOn(ctx context.Context, conn *handler.ConnInfo, req kmsg.Request) (kmsg.Response, error) {
	api := l.API(req.Key())
	if api == nil || !api.Serves(req.GetVersion()) {
		return nil, fmt.Errorf("%s v%d is not served", kmsg.NameForKey(req.Key()), req.GetVersion())
	}
	r := l.NewRequest()
	r.Header = protocol.Header{Key: req.Key(), Version: req.GetVersion(), ClientID: l.clientID}
	r.Conn, r.Ctx = conn, ctx
	if err := api.Decode(r, req.AppendTo(nil)); err != nil {
		return nil, err
	}
	resp, err := api.Handle(l.Broker, r)
	if err != nil {
		return nil, err
	}
	again := req.ResponseKind()
	return again, again.ReadFrom(resp.AppendTo(nil))
}
