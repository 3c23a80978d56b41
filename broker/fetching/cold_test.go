package fetching

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
	"github.com/gregor-broker/gregor/tests/kit/tiertest"
)

// anyClient may read everything, and has no quota.
type anyClient struct{}

func (anyClient) IsNode() bool                            { return false }
func (anyClient) Authorize(Partition, bool, *Grant) error { return nil }
func (anyClient) Fault(Partition) error                   { return nil }
func (anyClient) Spend(*Response) bool                    { return true }
func (anyClient) Pause()                                  {}
func (anyClient) Resume()                                 {}

// coldConsumer fetches partitions of the tiered topic.
type coldConsumer struct {
	t      *testing.T
	engine *Engine
	// session and epoch are those of the next request. The epoch -1 stands for no session.
	session, epoch      int32
	maxBytes, maxWaitMs int32
	// order has the partitions to fetch. As in the clients, a partition goes to the end when it has got records.
	order   []int
	offsets []int64
	// unread has the responses that are still being sent, if the consumer does not read them.
	unread     []*Call
	neverReads bool
	asks       ColdAsks
	// sent are the offsets that the session knows.
	sent map[int]int64
}

func newColdConsumer(t *testing.T, b *tiertest.Broker, partitions int, epoch int32) *coldConsumer {
	engine := New(Options{Image: b.Image, Partitions: b.Partitions, MaxBytes: 50 << 20, SessionSlots: 10, Now: time.Now, Log: zerolog.Nop()})
	c := &coldConsumer{t: t, engine: engine, epoch: epoch, maxBytes: 50 << 20, maxWaitMs: 500, offsets: make([]int64, partitions), sent: map[int]int64{}}
	for i := range partitions {
		c.order = append(c.order, i)
	}
	return c
}

// fetch sends one request, moves on behind the records, and returns their number and the first error.
func (c *coldConsumer) fetch() (records int, err error) {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.SessionID, req.SessionEpoch = 12, c.maxWaitMs, 1, c.maxBytes, c.session, c.epoch
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic = tiertest.Topic
	for _, i := range c.order {
		offset := c.offsets[i]
		if sent, known := c.sent[i]; c.epoch < 0 || !known || sent != offset {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.FetchOffset, p.PartitionMaxBytes = int32(i), offset, 1<<20
			topic.Partitions, c.sent[i] = append(topic.Partitions, p), offset
		}
	}
	req.Topics = append(req.Topics, topic)
	call := new(Call)
	if c.neverReads {
		c.unread = append(c.unread, call)
	} else {
		defer call.Reset()
	}
	if _, err := call.Decode(req.Version, req.AppendTo(nil), func(int) error { return nil }); err != nil {
		c.t.Fatal(err)
	}
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	if err := resp.ReadFrom(c.engine.Serve(call, Origin{Client: anyClient{}, ColdAsks: &c.asks, Ctx: c.t.Context(), Draining: c.t.Context()}).AppendTo(nil)); err != nil || resp.ErrorCode != 0 {
		c.t.Fatal(err, kerr.ErrorForCode(resp.ErrorCode))
	}
	if c.epoch >= 0 {
		c.session, c.epoch = resp.SessionID, c.epoch+1
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err == nil {
				err = kerr.ErrorForCode(p.ErrorCode)
			}
			if len(p.RecordBatches) > 0 {
				c.order = append(slices.DeleteFunc(c.order, func(i int) bool { return i == int(p.Partition) }), int(p.Partition))
			}
			for b, rest, end := protocol.NextBatch(p.RecordBatches); end == nil; b, rest, end = protocol.NextBatch(rest) {
				if b.BaseOffset() != c.offsets[p.Partition] {
					c.t.Fatalf("partition %d goes on at %d instead of %d", p.Partition, b.BaseOffset(), c.offsets[p.Partition])
				}
				c.offsets[p.Partition], records = b.LastOffset()+1, records+int(b.Count())
			}
		}
	}
	return records, err
}

var sessionEpochs = map[string]int32{"without a session": -1, "with a session": 0}

func TestColdRecordsWakeTheFetch(t *testing.T) {
	for name, epoch := range sessionEpochs {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := tiertest.New(t, tiertest.Options{Partitions: 2})
				cold, warm := b.Partition(0), b.Partition(1)
				cold.Fill(10, 10)
				cold.Offload(10)
				warm.Fill(3, 10)
				b.Bucket.SetLatency(400 * time.Millisecond)
				c, began := newColdConsumer(t, b, 2, epoch), time.Now()
				for i, want := range []struct {
					records int
					at      time.Duration
				}{
					{3, 0},                       // the other partition does not wait
					{0, 500 * time.Millisecond},  // the load outlives this request
					{10, 800 * time.Millisecond}, // after the footer and the chunk
				} {
					if records, err := c.fetch(); err != nil || records != want.records || time.Since(began) != want.at {
						t.Errorf("fetch %d has %d records after %v, %v; want %+v", i, records, time.Since(began), err, want)
					}
				}
			})
		})
	}
}

// Clients retry KAFKA_STORAGE_ERROR without a pause, so the error must take the whole wait.
func TestBucketThatIsDownIsAStorageErrorAfterTheWait(t *testing.T) {
	for name, epoch := range sessionEpochs {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := tiertest.New(t, tiertest.Options{Partitions: 2})
				b.Partition(0).Fill(10, 10)
				b.Partition(0).Offload(5)
				b.Bucket.SetLatency(70 * time.Millisecond)
				b.Bucket.Fail(remote.Unavailable)
				c := newColdConsumer(t, b, 2, epoch)
				want := func(records int, err error, least, most time.Duration) {
					t.Helper()
					began := time.Now()
					if got, gotErr := c.fetch(); got != records || gotErr != err || time.Since(began) < least || time.Since(began) > most {
						t.Errorf("%d records and %v after %v; want %d and %v after %v to %v", got, gotErr, time.Since(began), records, err, least, most)
					}
				}
				for _, wait := range []time.Duration{300, 500, 500, 500, 500, 5000, 1250} {
					c.maxWaitMs = int32(wait)
					want(0, kerr.KafkaStorageError, wait*time.Millisecond, wait*time.Millisecond)
				}
				b.Partition(1).Fill(3, 10)
				began := time.Now()
				if records, _ := c.fetch(); records != 3 || time.Since(began) > 0 {
					t.Errorf("%d records from the disk after %v", records, time.Since(began))
				}
				c.maxWaitMs = 60_000
				time.AfterFunc(10*time.Second, func() { b.Bucket.Fail(remote.NoFault) })
				want(5, nil, 10*time.Second, 13*time.Second)
			})
		})
	}
}

// The chunks are small, and so are the cache and the response. As with the defaults, the cache has room for a fifth of the partitions,
// and a response for a twentieth.
func TestThousandColdPartitionsLoadNoChunkTwice(t *testing.T) {
	const partitions, chunk = 1000, 4 << 10
	objects := testutil.Size(1, 3)
	synctest.Test(t, func(t *testing.T) {
		b := tiertest.New(t, tiertest.Options{Partitions: partitions, CacheBytes: 256 * chunk})
		b.Together(func() {
			for i := range int32(partitions) {
				for p, end := b.Partition(i), int64(1); end <= int64(objects); end++ {
					p.Fill(1, chunk-1<<10)
					p.Offload(end)
				}
			}
		})
		b.Bucket.SetLatency(50 * time.Millisecond)
		for name, epoch := range sessionEpochs {
			chunkLoads := make(chan struct{}, 10*partitions*objects)
			b.Bucket.SetRule(func(call remote.Call) remote.Fault {
				if call.Offset == 0 {
					chunkLoads <- struct{}{}
				}
				return remote.NoFault
			})
			c, began := newColdConsumer(t, b, partitions, epoch), time.Now()
			c.maxBytes = 50 * chunk
			for total := 0; total < partitions*objects; {
				records, err := c.fetch()
				if total += records; err != nil || time.Since(began) > time.Minute || b.Reader.Stats(nil).CacheBytes > 256*chunk {
					t.Fatalf("%s: after %d records: %v, %+v", name, total, err, b.Reader.Stats(nil))
				}
			}
			if len(chunkLoads) != partitions*objects {
				t.Errorf("%s: %d loads for %d chunks", name, len(chunkLoads), partitions*objects)
			}
			time.Sleep(time.Minute) // the cache empties
		}
	})
}
