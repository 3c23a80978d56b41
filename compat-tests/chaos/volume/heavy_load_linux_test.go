package volume

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

const (
	heavyVolume     = 768 << 20
	heavyPartitions = 200
	heavyRate       = 40e6 // bytes per second
	heavyRecord     = 1000
)

// A broker loses power while it takes 40 MB/s over 200 partitions. The journal takes at most a tenth of the volume, and more than that is
// acknowledged before each cut, so the journal has to release records on the way.
func TestPowerCutsUnderHeavyLoad(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, bin string, fs FileSystem) {
		home := t.TempDir()
		disk := newVolume(t, fs, home, heavyVolume)
		cluster := startBroker(t, bin, home, "log.segment.bytes=1048576")
		harness.Must(t, cluster.CreateTopic(t.Context(), harness.Topic{Name: "heavy", Partitions: heavyPartitions, Replicas: 1}))
		load := &heavyLoad{}
		for cut := range 3 {
			ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
			cl := cluster.Client(t, kgo.DefaultProduceTopic("heavy"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
				kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(5*time.Millisecond))
			context.AfterFunc(ctx, cl.Close)
			// Each cut meets the journal's files at another level.
			records, began := (heavyVolume/10+cut*7<<20)/heavyRecord, time.Now()
			enough := make(chan struct{})
			var producer sync.WaitGroup
			producer.Go(func() { load.produce(ctx, cl, records, enough) })
			select {
			case <-enough:
				t.Logf("cut %d comes at %.0f MB/s", cut, float64(records*heavyRecord)/1e6/time.Since(began).Seconds())
			case <-ctx.Done():
				t.Errorf("fewer than %d records were acknowledged before cut %d:\n%s", records, cut, cluster.Nodes[0].Log())
			}
			cutPower(t, cluster, disk, func() {
				stop()
				producer.Wait()
			})
			harness.Must(t, cluster.AwaitISR(t.Context(), "heavy"))
		}
		records, err := cluster.Read(t.Context(), harness.ReadOptions{}, "heavy")
		harness.Must(t, err)
		load.check(t, records)
		segments, err := filepath.Glob(filepath.Join(disk.dir, "heavy-*", "*.log"))
		if err != nil || len(segments) < heavyPartitions*3/2 {
			t.Errorf("only %d segments, so the cuts may have met no roll: %v", len(segments), err)
		}
	})
}

// heavyLoad numbers its records. A record's value is its number, repeated.
type heavyLoad struct {
	sent         uint64
	mu           sync.Mutex
	acknowledged []acknowledgement
}

type acknowledgement struct {
	number uint64
	place
}

type place struct {
	partition int32
	offset    int64
}

func heavyValue(number uint64) []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint64(nil, number), heavyRecord/8)
}

// produce writes until ctx ends, and closes enough after that many acknowledgements. It returns when every record has its result.
func (l *heavyLoad) produce(ctx context.Context, cl *kgo.Client, records int, enough chan<- struct{}) {
	var results sync.WaitGroup
	defer results.Wait()
	random := rand.New(rand.NewPCG(1, l.sent))
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for n, began := 0, time.Now(); ctx.Err() == nil; n++ {
		for float64(n*heavyRecord) > heavyRate*time.Since(began).Seconds() {
			<-tick.C
		}
		number := l.sent
		l.sent++
		// With equal shares, all partitions would roll at the same moment, and none in between.
		partition := random.Int32N(random.Int32N(heavyPartitions) + 1)
		results.Add(1)
		cl.Produce(ctx, &kgo.Record{Partition: partition, Value: heavyValue(number)}, func(r *kgo.Record, err error) {
			defer results.Done()
			if err != nil {
				return // the record may be stored or not
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			l.acknowledged = append(l.acknowledged, acknowledgement{number, place{r.Partition, r.Offset}})
			if records--; records == 0 {
				close(enough)
			}
		})
	}
}

// check requires each acknowledged record at its offset, and no record twice.
func (l *heavyLoad) check(t *testing.T, records []*kgo.Record) {
	found := make(map[uint64]place, len(records))
	for _, r := range records {
		number := binary.BigEndian.Uint64(r.Value)
		if _, twice := found[number]; twice || number >= l.sent || !bytes.Equal(r.Value, heavyValue(number)) {
			t.Fatalf("offset %d of partition %d has a duplicate, or a record that nobody wrote: %.16x", r.Offset, r.Partition, r.Value)
		}
		found[number] = place{r.Partition, r.Offset}
	}
	var lost []acknowledgement
	for _, a := range l.acknowledged {
		if at, ok := found[a.number]; !ok || at != a.place {
			lost = append(lost, a)
		}
	}
	if len(lost) > 0 {
		t.Errorf("%d of %d acknowledged records are lost or have moved, such as %+v", len(lost), len(l.acknowledged), lost[0])
	}
}
