package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/flakystore"
)

const labCluster = "AAAAAAAAAAAAAAAAAAAAAQ"

var labTopic = metadata.ID{1}

// lab is brokers 1 and 2 with real logs and no controller, for use under synctest. Each leads one partition of the topic t alone:
// broker 1 leads t-0, and broker 2 leads t-1. Broker 1 is the coordinator.
type lab struct {
	t       *testing.T
	store   *memstore.Store
	bucket  *flakystore.Store
	config  *config.Values
	brokers map[int32]*labBroker
	applied *metadata.Image
	term    *term
	// loaded is the last result of Image, which serves until the store changes.
	loaded atomic.Pointer[metadata.Image]
	// deliver replaces the delivery of the coordinator's calls to broker 2, if it is not nil.
	deliver func(message []byte, send func() []byte) ([]byte, error)
}

type labBroker struct {
	*Service
	logs *storage.Manager
	disk *vfs.Mem
}

// configOf builds a configuration from lines of the form key=value.
func configOf(t testing.TB, lines ...string) *config.Values {
	t.Helper()
	src := config.Source{Name: "test.properties"}
	for i, l := range lines {
		k, v, _ := strings.Cut(l, "=")
		src.Lines = append(src.Lines, config.Line{Key: k, Value: v, Line: i + 1})
	}
	v, _, err := config.Build(src)
	must(t, err)
	return v
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openLogs(t *testing.T, disk vfs.FS, id int32) *storage.Manager {
	t.Helper()
	logs, err := storage.Open(storage.Options{FS: disk, Dirs: []string{"/d"}, Log: zerolog.Nop(), Now: time.Now, ClusterID: labCluster, NodeID: id})
	must(t, err)
	t.Cleanup(func() { logs.Close(context.Background()) })
	return logs
}

func accept(context.Context) error { return nil }

func newLab(t *testing.T, bucket remote.Store) *lab {
	l := &lab{t: t, store: memstore.New(), bucket: flakystore.Retried(t, bucket), brokers: map[int32]*labBroker{}, applied: metadata.Empty()}
	l.config = configOf(t, "remote.storage.url=memory://lab", "remote.backup.enable=true")
	t.Cleanup(func() { l.store.Close() })
	for id := int32(1); id <= 2; id++ {
		disk := vfs.NewMem()
		logs := openLogs(t, disk, id)
		partitions := replication.New(replication.Options{Logs: logs, NodeID: id, Config: l.config, Now: time.Now, Log: zerolog.Nop()})
		t.Cleanup(partitions.Close)
		s := New(Options{
			NodeID: id, Config: l.config, Bucket: l.bucket, Verify: accept, Mark: accept, Metadata: l.store, Cluster: l,
			Logs: logs, Partitions: partitions, Copied: func() int64 { return 0 }, Calls: rpc.New(id, l.send), Now: time.Now, Log: zerolog.Nop(),
			Pace: func(context.Context, int) error { return nil },
		})
		go s.writeBundles(t.Context())
		l.brokers[id] = &labBroker{s, logs, disk}
		l.put(fmt.Sprint("brokers/reg/", id), map[string]any{"incarnation": metadata.FormatID(metadata.ID{byte(id)})})
		l.put(fmt.Sprint("brokers/epoch/", id), map[string]any{"incarnation": metadata.FormatID(metadata.ID{byte(id)})})
	}
	l.put("cluster", map[string]any{"clusterId": labCluster})
	l.lead(0, 1, 0)
	l.lead(1, 2, 0)
	l.put("topics/t", map[string]any{"id": metadata.FormatID(labTopic), "partitions": 2})
	l.apply()
	l.term = &term{Service: l.brokers[1].Service, interval: time.Minute}
	return l
}

func (l *lab) send(ctx context.Context, id int32, message []byte) ([]byte, error) {
	send := func() []byte { return l.brokers[id].o.Calls.Answer(ctx, message) }
	if l.deliver != nil {
		return l.deliver(message, send)
	}
	return send(), nil
}

func isStep(message []byte, step string) bool {
	return bytes.Contains(message, []byte(`"step":"`+step+`"`))
}

var errDown = errors.New("the broker is down")

func (l *lab) Image() *metadata.Image {
	_, revision, err := l.store.Get(context.Background(), metadata.ClusterKey)
	must(l.t, err)
	if img := l.loaded.Load(); img != nil && img.Revision == revision {
		return img
	}
	img, err := retry.LoadImage(context.Background(), l.store)
	must(l.t, err)
	l.loaded.Store(img)
	return img
}

func (l *lab) Await(_ context.Context, met func(*metadata.Image) bool) error {
	if !met(l.Image()) {
		return errors.New("the lab's metadata changes only when the test changes it")
	}
	return nil
}

func (l *lab) DropTiers(_ context.Context, ids []metadata.PartitionID) error {
	for _, id := range ids {
		l.commit(metadata.Op{Kind: metadata.OpDelete, Key: metadata.PutTier(id, metadata.Tier{}, 0).Key})
	}
	return nil
}

func (l *lab) Undelete(context.Context, metadata.Undeletion) (metadata.TopicResult, error) {
	return metadata.TopicResult{}, errors.New("the lab has no controller")
}

func (l *lab) commit(ops ...metadata.Op) {
	_, err := l.store.Txn(context.Background(), metadata.Txn{Then: ops})
	must(l.t, err)
}

func (l *lab) put(key string, value map[string]any) {
	value["v"] = 1
	text, err := json.Marshal(value)
	must(l.t, err)
	l.commit(metadata.Op{Key: key, Value: text})
}

// lead stores a partition's leader and epoch. The brokers learn of it with apply.
func (l *lab) lead(partition, leader, epoch int32) {
	l.put(fmt.Sprintf("parts/%s/%d", metadata.FormatID(labTopic), partition), map[string]any{
		"leader": leader, "leaderEpoch": epoch, "partitionEpoch": epoch, "replicas": []int32{partition + 1}, "isr": []int32{partition + 1},
	})
}

func (l *lab) apply() {
	img := l.Image()
	for _, b := range l.brokers {
		b.o.Partitions.Apply(metadata.Diff(l.applied, img), img)
	}
	l.applied = img
}

func (l *lab) log(partition int32) *storage.Log {
	return l.brokers[partition+1].logs.Log(storage.TopicPartition{Topic: "t", Partition: partition})
}

// produce writes one batch for each value, and waits until it is committed.
func (l *lab) produce(partition int32, values ...string) {
	p, err := l.brokers[partition+1].o.Partitions.Partition("t", partition)
	must(l.t, err)
	for _, value := range values {
		batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli()}, []protocol.Record{{Value: []byte(value)}})
		res, err := p.Append(batch, replication.AppendOptions{Acks: -1, Version: 13})
		must(l.t, err)
		var wait replication.ProduceWait
		wait.Add(p, res.LastOffset+1)
		wait.Wait(context.Background(), time.Hour)
		must(l.t, wait.Err(0))
	}
}

// copyOut does what the copier does: it writes one object from the key's end to the log end, and moves the key. The key then
// starts at start.
func (l *lab) copyOut(partition int32, start int64) (name string) {
	return l.copyOutTo(partition, start, l.log(partition).LogEndOffset())
}

func (l *lab) copyOutTo(partition int32, start, end int64) (name string) {
	log, ctx := l.log(partition), context.Background()
	key := metadata.Tier{Folder: labTopic, Series: 1, Epoch: -1}
	if old := l.Image().Tier(labTopic, partition); old != nil {
		key = *old
	}
	folder := object.Folder(labCluster, labTopic, partition)
	s, err := log.Read(key.End, 1<<20, end, true)
	must(l.t, err)
	data, err := s.AppendTo(nil)
	s.Release()
	must(l.t, err)
	builder := object.NewBuilder(key.End, key.Epoch)
	for b, rest, err := protocol.NextBatch(data); err == nil; b, rest, err = protocol.NextBatch(rest) {
		must(l.t, builder.Add(b))
	}
	place := object.Place{Name: object.Name{Series: key.Series}, LogStart: start}
	if head, found := object.Head(&key); found {
		place.Previous, err = object.ReadFooter(ctx, l.bucket, folder, head)
		must(l.t, err)
	}
	footer, err := builder.Finish(place)
	must(l.t, err)
	self := footer.Self()
	must(l.t, putChecked(ctx, l.bucket, folder+self.Name.String(), data, footer.Encode()))
	key.Object, key.Start, key.End, key.Epoch = self.InKey(), start, self.Name.End, self.LastEpoch
	l.commit(metadata.PutTier(metadata.PartitionID{Topic: labTopic, Partition: partition}, key, 0).Op)
	l.apply()
	return folder + self.Name.String()
}

// point writes a restore point, a minute after the last.
func (l *lab) point() *Point {
	l.t.Helper()
	time.Sleep(time.Minute)
	must(l.t, l.term.writePoint(l.t.Context()))
	return l.term.previous
}

// restorer returns the part of broker 1 in a restore that has no other broker.
func (l *lab) restorer(p *Point, logs *storage.Manager) *Restorer {
	l.t.Helper()
	l.markBucket()
	r, err := NewRestorer(l.t.Context(), RestoreOptions{
		NodeID: 1, ClusterID: labCluster, Config: l.config, Bucket: l.bucket, Metadata: l.store, Logs: logs, Log: zerolog.Nop(),
	}, metadata.Restore{Brokers: []int32{1}, Source: metadata.RestoreSource{Point: p.Name, Newest: p.Name}})
	must(l.t, err)
	return r
}

// restored builds the logs of a restore point on an empty disk, and describes them.
func (l *lab) restored(p *Point) string {
	l.t.Helper()
	logs := openLogs(l.t, vfs.NewMem(), 1)
	must(l.t, l.restorer(p, logs).BuildLogs(l.t.Context()))
	return describe(l.t, logs)
}

// describe shows the values of t-0 and t-1 as "ab|c". A missing log is "?", and a batch without a record is ".".
func describe(t *testing.T, logs *storage.Manager) string {
	t.Helper()
	texts := []string{"?", "?"}
	for _, log := range logs.Logs() {
		var text []byte
		for next := log.LogStartOffset(); next < log.LogEndOffset(); {
			s, err := log.Read(next, 1, log.LogEndOffset(), true)
			must(t, err)
			data, err := s.AppendTo(nil)
			s.Release()
			must(t, err)
			b := protocol.Batch(data)
			records := protocol.NewRecordReader(b.Payload(), b.Count())
			if record, ok := records.Next(); ok {
				text = append(text, record.Value...)
			} else {
				text = append(text, '.')
			}
			next = b.LastOffset() + 1
		}
		texts[log.TopicPartition().Partition] = string(text)
	}
	return strings.Join(texts, "|")
}

func (l *lab) wantRestored(p *Point, want string) {
	l.t.Helper()
	if got := l.restored(p); got != want {
		l.t.Errorf("the restore point %d has %q, want %q", numberOf(p.Name), got, want)
	}
}

func (l *lab) names(prefix string) (names []string) {
	for o, err := range remote.All(l.t.Context(), l.bucket, prefix, "") {
		must(l.t, err)
		names = append(names, o.Name)
	}
	return names
}
