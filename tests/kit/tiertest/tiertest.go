// Package tiertest builds a leader whose partitions have cold records, for the tests of everything that reads a log. The logs, the
// replication and the reader are the real ones, in memory. The test itself says what is copied and what is deleted from the disk.
package tiertest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/flakystore"
)

// Topic is the tiered topic, and DeadLetters a topic with one partition that may be a dead-letter queue.
const Topic, DeadLetters = "cold", "dlq"

// IDObject is the name of the bucket's id object.
var IDObject = object.IDName("test")

// TopicID is the id of Topic.
var TopicID = metadata.ID{1}

// Options say what to build. The zero value is one partition, and a cache of 256 MiB.
type Options struct {
	Partitions     int32
	CacheBytes     int64
	BytesPerSecond func() int64
	// Log gets the reader's log, if it is not nil.
	Log io.Writer
}

// Broker is broker 1, which leads all partitions. Its methods belong to the test's goroutine.
type Broker struct {
	Partitions *replication.Manager
	Reader     *tier.Reader
	// Bucket is what the reader sees, and Objects the same store without faults and counts.
	Bucket  *flakystore.Store
	Objects *remote.Memory
	// Disk holds the logs.
	Disk *vfs.Faulty

	t     testing.TB
	logs  *storage.Manager
	image *metadata.Image
	parts []*Partition
	// postponed has the changes of the metadata while together is set.
	postponed []metadata.Change
	together  bool
}

// Partition is a partition of Topic.
type Partition struct {
	*replication.Partition
	broker  *Broker
	key     metadata.Tier
	head    *object.Footer
	aborted []object.Aborted
	// open has the first offsets of the open transactions.
	open map[int64]int64
}

// New returns a broker with empty partitions, which ends with the test.
func New(t testing.TB, o Options) *Broker {
	t.Helper()
	if o.CacheBytes == 0 {
		o.CacheBytes = 256 << 20
	}
	if o.BytesPerSecond == nil {
		o.BytesPerSecond = func() int64 { return math.MaxInt64 }
	}
	b := &Broker{t: t, Objects: remote.NewMemory(), Disk: vfs.NewFaulty(vfs.NewMem(), nil), image: metadata.Empty()}
	b.Bucket = flakystore.Retried(t, b.Objects)
	b.check(b.Objects.Put(t.Context(), IDObject, strings.NewReader("test\n"), 5))
	log := zerolog.Nop()
	if o.Log != nil {
		log = zerolog.New(o.Log)
	}
	b.Reader = tier.NewReader(tier.ReaderOptions{
		Store: remote.WithDeadlines(b.Bucket), ClusterID: func() string { return "test" }, CacheBytes: o.CacheBytes, BytesPerSecond: o.BytesPerSecond,
		Log: log,
	})
	var err error
	b.logs, err = storage.Open(storage.Options{FS: b.Disk, Dirs: []string{"/logs"}, NodeID: 1, Log: zerolog.Nop()})
	b.check(err)
	// With write caching, records are committed when their append returns.
	values, _, err := config.Build(config.Source{Name: "tiertest", Lines: []config.Line{{Key: "log.write.caching", Value: "true"}}})
	b.check(err)
	b.Partitions = replication.New(replication.Options{Logs: b.logs, NodeID: 1, Config: values, Now: time.Now, Log: zerolog.Nop(), Cold: b.Reader})
	t.Cleanup(func() {
		b.Reader.Close()
		b.Partitions.Close()
		b.check(b.logs.Close(context.Background()))
	})
	count, other := max(o.Partitions, 1), metadata.ID{2}
	changes := []metadata.Change{leaderChange(other, 0, 0)}
	for i := range count {
		changes = append(changes, leaderChange(TopicID, i, 0))
	}
	const topic = `{"v":1,"id":%q,"partitions":%d,"configs":{"retention.ms":"-1",%s}}`
	b.apply(append(changes,
		put("topics/"+Topic, fmt.Sprintf(topic, metadata.FormatID(TopicID), count, `"remote.storage.enable":"true"`)),
		put("topics/"+DeadLetters, fmt.Sprintf(topic, metadata.FormatID(other), 1, `"errors.deadletterqueue.group.enable":"true"`)))...)
	for i := range count {
		p, err := b.Partitions.Partition(Topic, i)
		b.check(err)
		b.parts = append(b.parts, &Partition{Partition: p, broker: b, key: metadata.Tier{Folder: TopicID, Series: 1, Tiered: true}, open: map[int64]int64{}})
	}
	return b
}

func put(key, value string) metadata.Change {
	return metadata.Change{Op: metadata.Op{Kind: metadata.OpPut, Key: key, Value: []byte(value)}, Expect: metadata.Unchecked}
}

func leaderChange(topic metadata.ID, partition, epoch int32) metadata.Change {
	const record = `{"v":1,"leader":1,"leaderEpoch":%d,"partitionEpoch":%[1]d,"replicas":[1],"isr":[1]}`
	return put(fmt.Sprintf("parts/%s/%d", metadata.FormatID(topic), partition), fmt.Sprintf(record, epoch))
}

func (b *Broker) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *Broker) apply(changes ...metadata.Change) {
	b.t.Helper()
	if b.together {
		b.postponed = append(b.postponed, changes...)
		return
	}
	var events []metadata.Event
	for _, c := range changes {
		events = append(events, metadata.Event{KV: metadata.KV{Key: c.Key, Value: c.Value, CreateRevision: 1, ModRevision: b.image.Revision + 1}})
	}
	next, err := b.image.Apply(events)
	b.check(err)
	b.Partitions.Apply(metadata.Diff(b.image, next), next)
	b.check(b.Partitions.AwaitTopic(b.t.Context(), Topic))
	b.image = next
}

// Together runs steps, and applies their changes of tier keys at the end, which is much faster for thousands of objects.
func (b *Broker) Together(steps func()) {
	b.t.Helper()
	b.together, b.postponed = true, nil
	steps()
	b.together = false
	b.apply(b.postponed...)
}

// Image is the metadata.
func (b *Broker) Image() *metadata.Image { return b.image }

// Partition returns a partition of Topic.
func (b *Broker) Partition(index int32) *Partition { return b.parts[index] }

// Value is the value of the record at an offset.
func Value(offset int64, size int) []byte {
	digits := strconv.AppendInt(nil, offset, 10)
	return append(digits, bytes.Repeat([]byte{' '}, max(size-len(digits), 0))...)
}

func (p *Partition) log() *storage.Log { return p.broker.logs.Log(p.TopicPartition()) }

// End is the log end offset.
func (p *Partition) End() int64 { return p.log().LogEndOffset() }

func (p *Partition) append(batch []byte, origin storage.Origin) {
	p.broker.t.Helper()
	_, err := p.Append(batch, replication.AppendOptions{Acks: 1, Version: 11, Origin: origin})
	p.broker.check(err)
}

// Write appends one batch, with a record of at least size bytes for each timestamp.
func (p *Partition) Write(size int, timestamps ...int64) {
	p.broker.t.Helper()
	var records []protocol.Record
	for i, ts := range timestamps {
		records = append(records, protocol.Record{OffsetDelta: int32(i), TimestampDelta: ts - timestamps[0], Value: Value(p.End()+int64(i), size)})
	}
	p.append(protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: timestamps[0]}, records), storage.Client)
}

// Fill appends batches of one record each. The record at offset n has the timestamp 1000+n.
func (p *Partition) Fill(batches, size int) {
	p.broker.t.Helper()
	for range batches {
		p.Write(size, 1000+p.End())
	}
}

// Begin appends the only record of a producer's first transaction.
func (p *Partition) Begin(producer int64) {
	p.broker.t.Helper()
	p.open[producer] = p.End()
	params := protocol.BatchParams{BaseTimestamp: 1000 + p.End(), Transactional: true, Producer: &protocol.Producer{ID: producer}}
	p.append(protocol.AppendBatch(nil, params, []protocol.Record{{Value: Value(p.End(), 0)}}), storage.Client)
}

// Abort appends the marker that aborts a producer's transaction.
func (p *Partition) Abort(producer int64) {
	p.broker.t.Helper()
	p.AbortWithEpoch(producer, 0)
}

// AbortWithEpoch is Abort with the producer epoch of the marker.
func (p *Partition) AbortWithEpoch(producer int64, epoch int16) {
	p.broker.t.Helper()
	p.aborted = append(p.aborted, object.Aborted{ProducerID: producer, FirstOffset: p.open[producer], LastOffset: p.End()})
	params := protocol.ControlParams{TimestampMs: 1000 + p.End(), ProducerID: producer, ProducerEpoch: epoch, Type: protocol.ControlAbort}
	p.append(protocol.AppendControlBatch(nil, params), storage.Coordinator)
}

// Elect begins a leader epoch.
func (p *Partition) Elect(epoch int32) {
	p.broker.t.Helper()
	p.broker.apply(leaderChange(TopicID, p.Index(), epoch))
}

// Copy stores the next object, which ends at end, and returns its name in the bucket.
func (p *Partition) Copy(end int64) string {
	b := p.broker
	b.t.Helper()
	builder := object.NewBuilder(p.key.End, p.log().EpochAt(p.key.End-1))
	var content []byte
	for builder.End() < end {
		from := len(content)
		slice, err := p.log().Read(builder.End(), 1, end, true)
		b.check(err)
		content, err = slice.AppendTo(content)
		slice.Release()
		b.check(err)
		b.check(builder.Add(content[from:]))
	}
	place := object.Place{Name: object.Name{Series: p.key.Series}, Previous: p.head, LogStart: p.key.Start}
	for _, a := range p.aborted {
		if a.FirstOffset < end && a.LastOffset >= p.key.End {
			place.Aborted = append(place.Aborted, a)
		}
	}
	footer, err := builder.Finish(place)
	b.check(err)
	content = append(content, footer.Encode()...)
	self := footer.Self()
	name := object.Folder("test", TopicID, p.Index()) + self.Name.String()
	b.check(b.Objects.Put(b.t.Context(), name, bytes.NewReader(content), int64(len(content))))
	p.head, p.key.Object, p.key.End, p.key.Epoch = footer, self.InKey(), end, self.LastEpoch
	p.key.Bytes, p.key.Newest = p.key.Bytes+self.Bytes, max(p.key.Newest, self.Age)
	p.putKey()
	return name
}

func (p *Partition) putKey() {
	p.broker.t.Helper()
	p.broker.apply(metadata.PutTier(metadata.PartitionID{Topic: TopicID, Partition: p.Index()}, p.key, metadata.Unchecked))
}

// DeleteLocal has the disk lose the records below an offset, as local retention does.
func (p *Partition) DeleteLocal(below int64) {
	p.broker.t.Helper()
	p.broker.check(p.log().SetLogStartOffset(below))
}

// Offload moves all records below end from the disk into one more object, and returns its name.
func (p *Partition) Offload(end int64) string {
	p.broker.t.Helper()
	name := p.Copy(end)
	p.DeleteLocal(end)
	return name
}

// SetStart raises the log start in the tier key, as total retention and DeleteRecords do.
func (p *Partition) SetStart(start int64) {
	p.broker.t.Helper()
	p.key.Start, p.key.End = start, max(start, p.key.End)
	p.putKey()
}
