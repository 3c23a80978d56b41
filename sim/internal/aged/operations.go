package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/logconfig"
)

// run is all operations on one log of n items.
type run struct {
	kind kind
	n    int
	dir  string
	disk countingDisk
}

var (
	partition = storage.TopicPartition{Topic: "aged"}
	topicID   = storage.TopicID{1}
)

// leaderEpoch is above the epoch of every record.
const leaderEpoch = math.MaxInt32 / 2

func (r *run) all() {
	var end int64
	r.measure("append", func() { end = r.write() })

	// The broker that wrote the log is abandoned before any checkpoint: all of the log is recovered, and none is committed.
	var logs *storage.Manager
	r.measure("recovery", func() { logs = r.open(1) })
	expect("log end after recovery", logs.Log(partition).LogEndOffset(), end)
	check(logs.Close(context.Background()))
	r.measure("start", func() { logs = r.open(1) })

	leader := must(r.broker(1, logs, nil).Partition(partition.Topic, 0))
	expect("high watermark", leader.Snapshot().HighWatermark, end)
	r.measure("read_committed", func() { consume(leader) })
	if r.kind.newShard != nil {
		r.measure("coordinator load", func() { r.loadShard(leader, end) })
	}

	followerLogs := r.open(2)
	r.measure("catch-up", func() { r.catchUp(leader, followerLogs) })
	copied := followerLogs.Log(partition)
	expect("the follower's log end", copied.LogEndOffset(), end)
	r.measure("truncation", func() { check(copied.TruncateTo(end / 2)) })
	expect("log end after truncation", copied.LogEndOffset(), end/2)

	// After a start the cache of open segments is empty. It would else hold all of a small log, and little of a large one.
	check(logs.Close(context.Background()))
	logs = r.open(1)
	r.broker(1, logs, nil) // gives the log its topic's configuration
	r.measure("compaction", func() { expect("logs cleaned", logs.Clean(time.Now()), 1) })
}

func (r *run) open(node int32) *storage.Manager {
	warnings := zerolog.New(os.Stderr).Level(zerolog.WarnLevel) // the test prints them if the program fails
	return must(storage.Open(storage.Options{FS: &r.disk, Dirs: []string{r.logDir(node)}, NodeID: node, Log: warnings}))
}

func (r *run) logDir(node int32) string { return filepath.Join(r.dir, fmt.Sprint("broker-", node)) }

// write builds the log, and returns its end. Its last record is in a segment of its own, so that all others can be compacted.
func (r *run) write() (end int64) {
	cfg := logconfig.Default()
	cfg.SegmentMs = time.Hour.Milliseconds()
	w := &writer{logs: r.open(1), timestamp: time.Now().AddDate(-2, 0, 0).UnixMilli()}
	w.log = must(w.logs.CreateLogIn(r.logDir(1), partition, topicID, cfg))
	for i := range r.n {
		r.kind.write(w, i, r.n)
	}
	w.flush()
	for _, p := range w.log.ActiveProducers() {
		if p.TxnStartOffset >= 0 {
			w.marker(p.ProducerID, true)
		}
	}
	w.timestamp += cfg.SegmentMs + 1
	w.marker(math.MaxInt32, true)
	w.flush()
	return w.offset
}

// broker returns the replication of a broker. Broker 1 leads the partition, and broker 2 is a follower outside the ISR.
func (r *run) broker(node int32, logs *storage.Manager, leader replication.Leader) *replication.Manager {
	id := metadata.FormatID(metadata.ID(topicID))
	var kvs []metadata.KV
	for _, kv := range [][2]string{
		{"parts/" + id + "/0", fmt.Sprintf(`{"v":1,"leader":1,"leaderEpoch":%d,"replicas":[1,2],"isr":[1]}`, leaderEpoch)},
		{"topics/" + partition.Topic, `{"v":1,"id":"` + id + `","partitions":1,"configs":` +
			`{"cleanup.policy":"compact","segment.ms":"3600000","min.insync.replicas":"1"}}`},
	} {
		kvs = append(kvs, metadata.KV{Key: kv[0], Value: []byte(kv[1]), CreateRevision: 1, ModRevision: 1})
	}
	img := must(metadata.FromKVs(kvs, 1))
	o := replication.Options{Logs: logs, NodeID: node, Config: config.Defaults(), Now: time.Now, Log: zerolog.Nop()}
	if leader != nil {
		o.Connect = func(int32, string) replication.Leader { return leader }
	}
	m := replication.New(o)
	m.Apply(metadata.Diff(metadata.Empty(), img), img)
	return m
}

// fetchBytes is small, so that the number of fetches grows with the log.
const fetchBytes = 4 << 10

// consume reads the whole log with read_committed. Now and then it asks for the earliest offset, as lag monitors do.
func consume(p *replication.Partition) {
	o := replication.ReadOptions{MaxBytes: fetchBytes, MinOneBatch: true, Isolation: 1, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, ReplicaID: -1}
	var data []byte
	for end := p.Snapshot().LogEnd; o.Offset < end; {
		must(p.ListOffset(replication.TimestampEarliest, replication.ListOptions{ReplicaID: -1, CurrentLeaderEpoch: -1}))
		res := must(p.Read(o))
		data = must(res.Slice.AppendTo(data[:0]))
		res.Slice.Release()
		expect("a fetch below the log end has records", len(data) > 0, true)
		for b := range protocol.Batches(data) {
			o.Offset, o.LastFetchedEpoch = b.LastOffset()+1, b.LeaderEpoch()
		}
	}
}

func (r *run) catchUp(leader *replication.Partition, logs *storage.Manager) {
	link := &directLeader{leader: leader, followerLogs: logs, caughtUp: make(chan struct{})}
	follower := r.broker(2, logs, link)
	<-link.caughtUp
	follower.Close()
}

// directLeader is a follower's connection to a leader in the same process. It keeps no fetch session.
type directLeader struct {
	replication.Leader // the follower's log never lies outside of the leader's, so Bounds is not called
	leader             *replication.Partition
	followerLogs       *storage.Manager
	caughtUp           chan struct{}
	records            []byte
}

func (l *directLeader) Fetch(ctx context.Context, req *replication.FetchRequest, resp *replication.FetchResponse) error {
	l.followerLogs.AwaitIdle() // what the background does after each roll
	at := req.Partitions[0]
	res := must(l.leader.Read(replication.ReadOptions{
		Offset: at.Offset, MaxBytes: fetchBytes, MinOneBatch: true, CurrentLeaderEpoch: at.LeaderEpoch, LastFetchedEpoch: at.LastEpoch,
		ReplicaID: 2, BrokerEpoch: req.BrokerEpoch, LogStart: at.LogStart,
	}))
	defer res.Slice.Release()
	if at.Offset == res.LogEndOffset {
		close(l.caughtUp)
		<-ctx.Done()
		return ctx.Err()
	}
	l.records = must(res.Slice.AppendTo(l.records[:0]))
	*resp = replication.FetchResponse{Partitions: []replication.Fetched{
		{PartitionID: at.PartitionID, HighWatermark: res.HighWatermark, Records: l.records},
	}}
	return nil
}

func (*directLeader) Close() {}

func (r *run) loadShard(p *replication.Partition, end int64) {
	loaded := make(chan int64)
	rt := must(runtime.New(runtime.Options[runtime.Shard]{
		NewShard: func(_ int32, writable func() error) runtime.Shard { return r.kind.newShard(writable) },
		Now:      time.Now, Log: zerolog.Nop(), LoadBufferBytes: fetchBytes,
		OnLoaded: func(_ int32, _ time.Duration, records int64) { loaded <- records },
	}))
	rt.Elected(0, leaderEpoch, shardLog{p: p})
	expect("records loaded", <-loaded, end)
	rt.Close()
}

// shardLog is a partition as the log of a shard that only loads.
type shardLog struct {
	runtime.PartitionLog
	p *replication.Partition
}

func (l shardLog) Writable() error { return l.p.Writable() }

func (l shardLog) MaxBatchBytes() int { return l.p.MaxMessageBytes() }

func (l shardLog) Read(offset int64, maxBytes int, buf []byte) ([]byte, error) {
	out, _, err := l.p.ReadBytes(buf, offset, maxBytes)
	return out, err
}

func (l shardLog) Bounds() (start, highWatermark, end int64, err error) {
	s := l.p.Snapshot()
	return s.LogStart, s.HighWatermark, s.LogEnd, s.Err
}

func (l shardLog) OnHighWatermark(fn func(int64)) func() { return l.p.OnHighWatermark(fn) }
