package tier

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/flakystore"
)

// copyLab is broker 1 with its storage, its replica of one partition and a Copier, in simulated time. The lab plays the controller.
type copyLab struct {
	t          *testing.T
	disk       *vfs.Mem
	memory     *remote.Memory
	store      *flakystore.Store
	config     *config.Values
	logs       *storage.Manager
	partitions *replication.Manager
	copier     *Copier
	p          *replication.Partition

	mu           sync.Mutex
	img          *metadata.Image
	epoch        int32
	topicConfigs map[string]string
	link         string
	// controllerErr fails all changes of tier keys.
	controllerErr error
	// oldController ignores the fields of tier keys that version 0.4 lacks.
	oldController bool
}

var labTopic = metadata.ID{1}

const (
	labCluster = "lab"
	// A segment has ten batches of produce.
	labSegmentBytes, labValueBytes = 11_000, 1000
)

func pairs(settings string) map[string]string {
	all := map[string]string{}
	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		all[key] = value
	}
	return all
}

// withCopier runs a test on a broker and a topic with these settings, each written as "key=value key=value".
func withCopier(t *testing.T, broker, topic string, test func(*testing.T, *copyLab)) {
	synctest.Test(t, func(t *testing.T) {
		l := &copyLab{t: t, disk: vfs.NewMem(), memory: remote.NewMemory(), img: metadata.Empty()}
		l.store = flakystore.Retried(t, l.memory)
		var source config.Source
		for key, value := range pairs("remote.storage.url=memory://lab log.write.caching=true " + broker) {
			source.Lines = append(source.Lines, config.Line{Key: key, Value: value})
		}
		var err error
		if l.config, _, err = config.Build(source); err != nil {
			t.Fatal(err)
		}
		dirs := strings.Split(cmp.Or(pairs(broker)["log.dirs"], "/d"), ",")
		l.logs, err = storage.Open(storage.Options{
			FS: l.disk, Dirs: dirs, ClusterID: labCluster, NodeID: 1, RetentionCheckInterval: 10 * time.Second,
			FlushCheckInterval: time.Minute, Space: storage.SpaceLimits{MinFreeBytes: 100_000},
		})
		l.must(err)
		store := remote.WithDeadlines(l.store)
		l.copier = NewCopier(CopierOptions{
			Store: store, Bucket: NewBucket(store, l.image), URL: "memory://lab", Dirs: l.logs.DirPaths(), Config: l.config, Image: l.image,
			AlterTier: l.alterTier, Now: time.Now, Log: zerolog.New(t.Output()),
		})
		l.partitions = replication.New(replication.Options{Logs: l.logs, NodeID: 1, Config: l.config, Now: time.Now, Tiering: l.copier})
		l.put(metadata.ClusterKey, map[string]any{"clusterId": labCluster})
		l.put("brokers/reg/1", map[string]any{"incarnation": metadata.FormatID(labTopic)})
		l.put("brokers/epoch/1", map[string]any{"incarnation": metadata.FormatID(labTopic)})
		l.topicConfigs = pairs(fmt.Sprint("internal.segment.bytes=", labSegmentBytes, " file.delete.delay.ms=0"))
		l.elect(1)
		l.configure(topic)
		l.p, err = l.partitions.PartitionByID(labTopic, 0)
		l.must(err)
		l.logs.Start()
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() { l.copier.Run(ctx, l.partitions) })
		defer func() {
			cancel()
			running.Wait()
			l.partitions.Close()
			l.must(l.logs.Close(context.Background()))
		}()
		synctest.Wait() // for the first scan
		test(t, l)
	})
}

func (l *copyLab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// wait lets time pass, and all work that is due then.
func (l *copyLab) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (l *copyLab) image() *metadata.Image {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.img
}

// commit is called under mu.
func (l *copyLab) commit(key string, value []byte) {
	l.apply(metadata.Event{KV: metadata.KV{Key: key, Value: value, CreateRevision: 1, ModRevision: l.img.Revision + 1}})
}

// apply is called under mu.
func (l *copyLab) apply(event metadata.Event) {
	next, err := l.img.Apply([]metadata.Event{event})
	if err != nil {
		l.t.Error(err)
		return
	}
	l.partitions.Apply(metadata.Diff(l.img, next), next)
	l.img = next
}

func (l *copyLab) put(key string, value map[string]any) {
	value["v"] = 1
	b, err := json.Marshal(value)
	l.must(err)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.commit(key, b)
}

func (l *copyLab) alterTier(_ context.Context, changes []metadata.TierChange) ([]metadata.TierResult, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.controllerErr != nil {
		return nil, l.controllerErr
	}
	if l.oldController {
		for i := range changes {
			changes[i].Next = withoutNewFields(changes[i].Next)
		}
	}
	before := withoutNewFields(*cmp.Or(l.img.Tier(labTopic, 0), new(metadata.Tier)))
	results, plans := metadata.AlterTier(l.img, metadata.TierRequest{BrokerID: 1, BrokerEpoch: l.img.Broker(1).Epoch, Changes: changes})
	if l.oldController && changes[0].Next == before {
		return results, nil
	}
	for _, plan := range plans {
		l.commit(plan.Commit[0].Key, plan.Commit[0].Value)
	}
	return results, nil
}

func withoutNewFields(key metadata.Tier) metadata.Tier {
	key.OldestStart, key.Erased, key.Damaged, key.Revision = 0, 0, false, 0
	key.MaxTimestamp, key.LostStart, key.LostEnd = 0, 0, 0
	key.ReadBack, key.UntieredEnd = false, 0
	return key
}

func (l *copyLab) failController(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.controllerErr = err
}

// setKey changes the tier key behind the broker's back.
func (l *copyLab) setKey(key metadata.Tier) {
	put := metadata.PutTier(metadata.PartitionID{Topic: labTopic}, key, metadata.Unchecked)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.commit(put.Key, put.Value)
}

// elect begins the next leader epoch.
func (l *copyLab) elect(leader int32) {
	l.epoch++
	l.put("parts/"+metadata.FormatID(labTopic)+"/0", map[string]any{
		"leader": leader, "leaderEpoch": l.epoch, "partitionEpoch": l.epoch, "replicas": []int32{1}, "isr": []int32{1},
	})
}

func (l *copyLab) configure(settings string) {
	maps.Copy(l.topicConfigs, pairs(settings))
	l.put("topics/t", map[string]any{"id": metadata.FormatID(labTopic), "partitions": 1, "configs": l.topicConfigs, "link": l.link})
}

func (l *copyLab) log() *storage.Log { return l.logs.Log(l.p.TopicPartition()) }

// key returns the tier key, or the zero value.
func (l *copyLab) key() metadata.Tier {
	if key := l.image().Tier(labTopic, 0); key != nil {
		return *key
	}
	return metadata.Tier{}
}

func (l *copyLab) append(p protocol.BatchParams, key string, value []byte) error {
	if p.BaseTimestamp == 0 {
		p.BaseTimestamp = time.Now().UnixMilli()
	}
	_, err := l.p.Append(protocol.AppendBatch(nil, p, []protocol.Record{{Key: []byte(key), Value: value}}), replication.AppendOptions{Acks: -1, Version: 9})
	return err
}

// produce appends batches of one record each, all with the same key.
func (l *copyLab) produce(batches int) {
	l.t.Helper()
	for range batches {
		l.must(l.append(protocol.BatchParams{}, "filler", make([]byte, labValueBytes)))
	}
}

func (l *copyLab) folder() string { return object.Folder(labCluster, labTopic, 0) }

// copied reads the batches of the key from the bucket, and checks the key against the objects.
func (l *copyLab) copied() (batches []protocol.Batch, footers []*object.Footer) {
	l.t.Helper()
	key, ctx := l.key(), l.t.Context()
	head, has := object.Head(&key)
	if !has {
		return nil, nil
	}
	var bytes int64
	for e, err := range (object.Chain{Store: l.memory, Folder: l.folder(), Key: &key}).Walk(ctx, object.Above(key.Start)) {
		l.must(errors.Join(err, e.Lost))
		f, err := object.ReadFooter(ctx, l.memory, l.folder(), e.Ref)
		l.must(err)
		footers, bytes = append(footers, f), bytes+e.Bytes
		for _, c := range f.Chunks {
			data, err := object.ReadChunk(ctx, l.memory, l.folder(), e.Name, c)
			l.must(err)
			for b, rest, err := protocol.NextBatch(data); err == nil; b, rest, err = protocol.NextBatch(rest) {
				if b.LastOffset() >= key.Start {
					batches = append(batches, b)
				}
			}
		}
	}
	if first := footers[0].Self(); bytes != key.Bytes || first.Start > key.Start || first.Name.End != key.OldestEnd || head.Name.End != key.End {
		l.t.Errorf("the key is %+v, but its objects have %d bytes and begin with %+v", key, bytes, first)
	}
	return batches, footers
}

// expect checks the offsets of the key, that the bucket has each of them once, and the start of the local log.
func (l *copyLab) expect(start, end, localStart int64) {
	l.t.Helper()
	key := l.key()
	if local := l.log().LogStartOffset(); key.Start != start || key.End != end || local != localStart {
		l.t.Fatalf("the bucket has %d to %d and the disk begins at %d; want %d to %d, and %d", key.Start, key.End, local, start, end, localStart)
	}
	batches, _ := l.copied()
	for _, b := range batches {
		if b.BaseOffset() != start {
			l.t.Fatalf("the bucket has offset %d in the place of %d", b.BaseOffset(), start)
		}
		start++
	}
	if start != end {
		l.t.Fatalf("the bucket's batches end at %d, and the key at %d", start, end)
	}
}

func (l *copyLab) continuesTier() bool {
	led, ok := l.p.Led()
	return ok && led.ContinuesTier()
}
