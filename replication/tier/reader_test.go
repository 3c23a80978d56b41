package tier_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
	"github.com/gregor-broker/gregor/tests/kit/tiertest"
)

const (
	// chunkRecord is the size of a record that fills a chunk by itself.
	chunkRecord    = object.ChunkBytes - 200
	requestLatency = 50 * time.Millisecond
)

// withColdLog runs a test in simulated time, with one partition unless o says otherwise.
func withColdLog(t *testing.T, o tiertest.Options, test func(*testing.T, *tiertest.Broker, *tiertest.Partition)) {
	synctest.Test(t, func(t *testing.T) {
		b := tiertest.New(t, o)
		test(t, b, b.Partition(0))
	})
}

func consumerAt(offset int64) replication.ReadOptions {
	return replication.ReadOptions{Offset: offset, MaxBytes: 1 << 20, MinOneBatch: true, ReplicaID: -1, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}
}

// awaitRead reads as a consumer that waits. The result has a copy of the records, and needs no release.
func awaitRead(t *testing.T, p *tiertest.Partition, o replication.ReadOptions) (res replication.ReadResult, err error) {
	err = replication.Await(t.Context(), func() (err error) {
		res, err = p.Read(o)
		return err
	})
	records, _ := res.Slice.AppendTo(nil)
	res.Slice.Release()
	res.Slice.Mem = records
	return res, err
}

// offsetsIn checks the values of the records, and returns their offsets.
func offsetsIn(t *testing.T, batches []byte) (offsets []int64) {
	t.Helper()
	for batch, rest, err := protocol.NextBatch(batches); err == nil; batch, rest, err = protocol.NextBatch(rest) {
		records := protocol.NewRecordReader(batch.Payload(), batch.Count())
		for r, ok := records.Next(); ok; r, ok = records.Next() {
			offset := batch.BaseOffset() + int64(r.OffsetDelta)
			if offsets = append(offsets, offset); !batch.IsControl() && !bytes.HasPrefix(r.Value, tiertest.Value(offset, min(len(r.Value), 8))) {
				t.Fatalf("offset %d has the value %.20q", offset, r.Value)
			}
		}
	}
	return offsets
}

// consumeRange reads the offsets from `from` to `to`, and fails unless each comes once and in order.
func consumeRange(t *testing.T, p *tiertest.Partition, from, to int64, maxBytes int) {
	t.Helper()
	for o := consumerAt(from); o.Offset < to; {
		o.MaxBytes = maxBytes
		res, err := awaitRead(t, p, o)
		offsets := offsetsIn(t, res.Slice.Mem)
		if err != nil || len(offsets) == 0 || offsets[0] != o.Offset || offsets[len(offsets)-1] != o.Offset+int64(len(offsets))-1 {
			t.Fatalf("a read at %d has the offsets %v, %v", o.Offset, offsets, err)
		}
		if len(offsets) > 1 && res.Slice.Len > maxBytes {
			t.Fatalf("a read at %d has %d bytes, and the limit is %d", o.Offset, res.Slice.Len, maxBytes)
		}
		o.Offset += int64(len(offsets))
	}
}

// countGets returns a function that counts how often a range of an object was requested again.
func countGets(b *tiertest.Broker) (repeated func() int) {
	calls := make(chan remote.Call, 10_000)
	b.Bucket.SetRule(func(call remote.Call) remote.Fault {
		calls <- call
		return remote.NoFault
	})
	return func() int {
		total, distinct := len(calls), map[remote.Call]bool{}
		for range total {
			distinct[<-calls] = true
		}
		return total - len(distinct)
	}
}

func TestColdReadIsPendingAndThenComplete(t *testing.T) {
	withColdLog(t, tiertest.Options{}, func(t *testing.T, b *tiertest.Broker, p *tiertest.Partition) {
		p.Fill(100, 30_000)
		p.Copy(50)
		p.Copy(51)
		p.Copy(90)
		p.DeleteLocal(80)
		b.Bucket.SetLatency(requestLatency)
		res, err := p.Read(consumerAt(0))
		if !replication.IsPending(err) || res.LogStartOffset != 0 || res.HighWatermark != 100 {
			t.Fatalf("the first read: %+v, %v", res, err)
		}
		// The load goes on although nobody waits for it.
		time.Sleep(time.Second)
		if res, err = p.Read(consumerAt(0)); err != nil || res.Slice.Len == 0 {
			t.Fatalf("a later read: %d bytes, %v", res.Slice.Len, err)
		}
		res.Slice.Release()
		for _, maxBytes := range []int{1, 100_000, 8 << 20} {
			consumeRange(t, p, 0, 100, maxBytes)
		}
		if s := p.Snapshot(); s.LogStart != 0 || s.LocalStart != 80 {
			t.Errorf("the snapshot has the start %d and the local start %d", s.LogStart, s.LocalStart)
		}
		time.Sleep(11 * time.Minute)
		if stats := b.Reader.Stats(b.Image()); stats.CacheBytes != 0 || stats.Topics[tiertest.Topic].Requests != int64(b.Bucket.Count(remote.OpGet)) {
			t.Errorf("after the readers have left: %+v", stats)
		}
	})
}

func TestLogStartOfATieredPartition(t *testing.T) {
	withColdLog(t, tiertest.Options{}, func(t *testing.T, _ *tiertest.Broker, p *tiertest.Partition) {
		p.Fill(30, 10)
		p.Offload(20)
		p.SetStart(5)
		if res, err := awaitRead(t, p, consumerAt(4)); !errors.Is(err, kerr.OffsetOutOfRange) || res.LogStartOffset != 5 {
			t.Errorf("below the log start: start %d, %v", res.LogStartOffset, err)
		}
		consumeRange(t, p, 5, 30, 1<<20)
		follower := consumerAt(5)
		follower.ReplicaID = 2
		if res, err := p.Read(follower); !errors.Is(err, kerr.OffsetOutOfRange) || res.LogStartOffset != 20 {
			t.Errorf("a follower must see only the disk: start %d, %v", res.LogStartOffset, err)
		}
	})
}

// After a restore of the metadata from a file, the key lacks objects that the bucket has until the copier has found them.
func TestGapAfterTheKeyIsNotSkipped(t *testing.T) {
	withColdLog(t, tiertest.Options{}, func(t *testing.T, _ *tiertest.Broker, p *tiertest.Partition) {
		p.Fill(30, 10)
		p.Copy(10)
		p.DeleteLocal(20)
		consumeRange(t, p, 0, 10, 1<<20)
		consumeRange(t, p, 20, 30, 1<<20)
		if res, err := awaitRead(t, p, consumerAt(10)); !errors.Is(err, kerr.KafkaStorageError) {
			t.Errorf("a read in the gap: %v, %v", offsetsIn(t, res.Slice.Mem), err)
		}
		found, err := p.ListOffset(1015, replication.ListOptions{ReplicaID: -1, CurrentLeaderEpoch: -1})
		if !errors.Is(err, kerr.KafkaStorageError) {
			t.Errorf("a search for the time of a record in the gap: %+v, %v", found, err)
		}
	})
}

func TestAbortedTransactionsComeFromTheBucket(t *testing.T) {
	withColdLog(t, tiertest.Options{}, func(t *testing.T, _ *tiertest.Broker, p *tiertest.Partition) {
		p.Fill(2, 10)
		p.Begin(7) // offset 2
		p.Fill(3, 10)
		p.Abort(7) // offset 6
		p.Fill(3, 10)
		p.Copy(4)
		p.Offload(9)
		aborted := []storage.AbortedTxn{{ProducerID: 7, FirstOffset: 2}}
		for offset, want := range map[int64][]storage.AbortedTxn{0: aborted, 5: aborted, 7: nil} {
			o := consumerAt(offset)
			if res, err := awaitRead(t, p, o); err != nil || res.Aborted != nil {
				t.Errorf("read_uncommitted at %d: %v, %v", offset, res.Aborted, err)
			}
			o.Isolation = 1
			if res, err := awaitRead(t, p, o); err != nil || !slices.Equal(res.Aborted, want) {
				t.Errorf("read_committed at %d: %v, %v; want %v", offset, res.Aborted, err, want)
			}
		}
	})
}

func TestMissingOrDamagedObjectIsNeverSkipped(t *testing.T) {
	flipByte := func(at func(size int) int) func([]byte) []byte {
		return func(content []byte) []byte {
			content[at(len(content))] ^= 1
			return content
		}
	}
	for name, damage := range map[string]func([]byte) []byte{
		"missing":        nil,
		"truncated":      func(content []byte) []byte { return content[:len(content)-1] },
		"damaged record": flipByte(func(int) int { return 3 }),
		"damaged footer": flipByte(func(size int) int { return size - 30 }),
	} {
		t.Run(name, func(t *testing.T) {
			withColdLog(t, tiertest.Options{}, func(t *testing.T, b *tiertest.Broker, p *tiertest.Partition) {
				p.Fill(40, 10)
				p.Copy(10)
				middle := p.Copy(20)
				p.Offload(30)
				intact, err := remote.ReadAll(t.Context(), b.Objects, middle, 1<<20)
				store := func(content []byte) {
					err = errors.Join(err, b.Objects.Put(t.Context(), middle, bytes.NewReader(content), int64(len(content))))
				}
				if err = errors.Join(err, b.Objects.Delete(t.Context(), middle)); damage != nil {
					store(damage(bytes.Clone(intact)))
				}
				consumeRange(t, p, 0, 10, 1<<20)
				time.Sleep(2 * time.Second) // until the read-ahead has ended
				before := b.Bucket.Count(remote.OpGet)
				for range 100 {
					res, err := awaitRead(t, p, consumerAt(10))
					if protocol.Code(err) != kerr.KafkaStorageError.Code || res.Slice.Len > 0 || !strings.Contains(err.Error(), middle) {
						t.Fatalf("%d bytes, %v", res.Slice.Len, err)
					}
				}
				// One request is for the object, and one for the id object.
				if stats, gets := b.Reader.Stats(nil), b.Bucket.Count(remote.OpGet)-before; stats.Damaged == 0 || stats.Topics[tiertest.Topic].Errors == 0 || gets != 2 {
					t.Errorf("%d requests for clients that retry at once, and %+v", gets, stats)
				}
				consumeRange(t, p, 20, 40, 1<<20)
				if store(intact); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				consumeRange(t, p, 10, 20, 1<<20)
			})
		})
	}
}

// Rule T5: a bucket that hangs delays no produce, no reader of the tail and no change of leader.
func TestHangingBucketHoldsNoLock(t *testing.T) {
	withColdLog(t, tiertest.Options{}, func(t *testing.T, b *tiertest.Broker, p *tiertest.Partition) {
		p.Fill(20, 10)
		p.Offload(10)
		b.Bucket.Fail(remote.NoAnswer)
		began, failed := time.Now(), make(chan error)
		go func() {
			_, err := awaitRead(t, p, consumerAt(0))
			failed <- err
		}()
		synctest.Wait()
		p.Elect(1)
		p.Fill(5, 10)
		consumeRange(t, p, 10, 25, 1<<20)
		for _, ts := range []int64{replication.TimestampEarliest, replication.TimestampLatest, replication.TimestampMax, 1015} {
			if _, err := p.ListOffset(ts, replication.ListOptions{ReplicaID: -1, CurrentLeaderEpoch: -1}); err != nil {
				t.Errorf("ListOffset(%d): %v", ts, err)
			}
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the tail waited %v", waited)
		}
		if err := <-failed; !errors.Is(err, kerr.KafkaStorageError) || b.Reader.Stats(nil).Damaged > 0 {
			t.Errorf("the cold reader got %v, and %d objects count as damaged", err, b.Reader.Stats(nil).Damaged)
		}
		b.Bucket.Fail(remote.NoFault)
		time.Sleep(time.Second)
		consumeRange(t, p, 0, 25, 1<<20)
	})
}

func TestRequestsToTheFirstColdRecord(t *testing.T) {
	withColdLog(t, tiertest.Options{}, func(t *testing.T, b *tiertest.Broker, p *tiertest.Partition) {
		const objects = 2*object.GroupSize + 10
		p.Fill(2*objects, 10)
		b.Together(func() {
			for i := range int64(objects) {
				p.Copy(2 * (i + 1))
			}
		})
		p.DeleteLocal(2 * objects)
		b.Bucket.SetLatency(requestLatency)
		wantRequests := func(what string, offset int64, want int) {
			t.Helper()
			began, before, o := time.Now(), b.Bucket.Count(remote.OpGet), consumerAt(offset)
			o.MaxBytes = 1 // so that nothing is read ahead
			_, err := awaitRead(t, p, o)
			if gets := b.Bucket.Count(remote.OpGet) - before; err != nil || gets != want || time.Since(began) != time.Duration(want)*requestLatency {
				t.Errorf("%s: %d requests in %v, %v; want %d", what, gets, time.Since(began), err, want)
			}
		}
		wantRequests("with nothing cached", 0, 4)
		wantRequests("another object of the group", 100, 2)
		time.Sleep(time.Minute)
		wantRequests("with the chunk cached", 0, 0)
		time.Sleep(3*time.Minute + time.Second)
		wantRequests("with the footers cached", 0, 1)
	})
}

func TestReadAhead(t *testing.T) {
	testutil.OnlyInFull(t, "writes, uploads and reads 42 chunks of full size")
	withColdLog(t, tiertest.Options{}, func(t *testing.T, b *tiertest.Broker, p *tiertest.Partition) {
		const chunks = 40
		p.Fill(chunks+2, chunkRecord)
		p.Copy(chunks / 2)
		p.Copy(chunks + 2)
		p.DeleteLocal(chunks)
		b.Bucket.SetLatency(requestLatency)
		repeated, began := countGets(b), time.Now()
		consumeRange(t, p, 0, chunks, 1<<20)
		// One after the other, the two footers and the chunks would take 42 round trips.
		trips := time.Since(began) / requestLatency
		synctest.Wait()
		if gets := b.Bucket.Count(remote.OpGet); trips > 11 || gets != chunks+2 || repeated() > 0 {
			t.Errorf("%d round trips and %d requests", trips, gets)
		}
	})
}

func TestSmallObjectsAreReadAhead(t *testing.T) {
	withColdLog(t, tiertest.Options{}, func(t *testing.T, b *tiertest.Broker, p *tiertest.Partition) {
		const objects = 150
		offloadPairs(b, p, objects)
		b.Bucket.SetLatency(requestLatency)
		repeated, began := countGets(b), time.Now()
		consumeRange(t, p, 0, 2*objects, 1<<20)
		// One after the other, the footers and the chunks would take 300 round trips.
		if trips := time.Since(began) / requestLatency; trips > 45 || repeated() > 0 {
			t.Errorf("%d round trips and %d requests", trips, b.Bucket.Count(remote.OpGet))
		}
	})
}

func TestOtherPartitionsLeaveReadAheadOn(t *testing.T) {
	const others, chunks = 100, 12
	withColdLog(t, tiertest.Options{Partitions: others + 1}, func(t *testing.T, b *tiertest.Broker, p *tiertest.Partition) {
		p.Fill(chunks, chunkRecord)
		p.Offload(chunks)
		for i := range int32(others) {
			other := b.Partition(i + 1)
			offloadPairs(b, other, 1)
			other.ColdTime(1) // as a scrape of the lag does
			consumeRange(t, other, 0, 2, 1<<20)
		}
		b.Bucket.SetLatency(requestLatency)
		began := time.Now()
		if consumeRange(t, p, 0, chunks, 1<<20); time.Since(began) > 6*requestLatency {
			t.Errorf("%d round trips", time.Since(began)/requestLatency)
		}
	})
}

func TestCacheStaysWithinItsLimit(t *testing.T) {
	const limit = 4 << 20
	withColdLog(t, tiertest.Options{CacheBytes: limit}, func(t *testing.T, b *tiertest.Broker, p *tiertest.Partition) {
		p.Fill(8, chunkRecord)
		p.Offload(8)
		// Responses that are still being sent keep their chunks, so the third reader has to wait.
		var sending []storage.Slice
		for _, offset := range []int64{7, 5} {
			replication.Await(t.Context(), func() error {
				res, err := p.Read(consumerAt(offset))
				sending = append(sending, res.Slice)
				return err
			})
		}
		served := make(chan error, 1)
		go func() {
			_, err := awaitRead(t, p, consumerAt(0))
			served <- err
		}()
		time.Sleep(9 * time.Second)
		if stats := b.Reader.Stats(nil); len(served) > 0 || stats.Waiting != 1 || stats.CacheBytes > limit {
			t.Fatalf("while the cache is held: %+v", stats)
		}
		for i := range sending {
			sending[i].Release()
		}
		if err := <-served; err != nil {
			t.Fatal(err)
		}
		for offset := range int64(8) {
			if consumeRange(t, p, offset, offset+1, 1<<20); b.Reader.Stats(nil).CacheBytes > limit {
				t.Fatalf("at offset %d: %+v", offset, b.Reader.Stats(nil))
			}
		}
	})
}

func TestClientsThatDoNotReadStopNobody(t *testing.T) {
	const limit = 4 << 20
	withColdLog(t, tiertest.Options{CacheBytes: limit}, func(t *testing.T, b *tiertest.Broker, p *tiertest.Partition) {
		p.Fill(8, chunkRecord)
		p.Offload(8)
		for _, offset := range []int64{7, 5} {
			var unsent storage.Slice
			replication.Await(t.Context(), func() error {
				res, err := p.Read(consumerAt(offset))
				unsent = res.Slice
				return err
			})
			defer time.AfterFunc(time.Hour, unsent.Release).Stop()
		}
		began := time.Now()
		for offset := range testutil.Size[int64](3, 5) {
			consumeRange(t, p, offset, offset+1, 1<<20)
			if stats := b.Reader.Stats(nil); time.Since(began) > 20*time.Second || stats.CacheBytes > limit+object.ChunkBytes {
				t.Fatalf("at offset %d, after %v: %+v", offset, time.Since(began), stats)
			}
		}
	})
}

func TestAHeldChunkKeepsItsBytesWhileMemoryIsReused(t *testing.T) {
	withColdLog(t, tiertest.Options{CacheBytes: 5 << 20}, func(t *testing.T, _ *tiertest.Broker, p *tiertest.Partition) {
		p.Fill(8, object.ChunkBytes-1000)
		p.Offload(8)
		var held storage.Slice
		replication.Await(t.Context(), func() error {
			res, err := p.Read(consumerAt(7))
			held = res.Slice
			return err
		})
		defer held.Release()
		time.Sleep(time.Minute) // the chunk has expired, but a slow client is still receiving it
		consumeRange(t, p, 0, 7, 1<<20)
		if got := offsetsIn(t, held.Mem); !slices.Equal(got, []int64{7}) || cap(held.Mem) < object.ChunkBytes*7/8 {
			t.Errorf("the held chunk has the offsets %v in %d bytes", got, cap(held.Mem))
		}
	})
}

func TestChunkLargerThanTheCache(t *testing.T) {
	withColdLog(t, tiertest.Options{CacheBytes: 1000}, func(t *testing.T, _ *tiertest.Broker, p *tiertest.Partition) {
		p.Fill(3, 5000)
		p.Copy(1)
		p.Offload(3)
		consumeRange(t, p, 0, 3, 1)
	})
}

func TestAbandonedReadsDelayNobody(t *testing.T) {
	const partitions = 50
	withColdLog(t, tiertest.Options{Partitions: partitions + 1, CacheBytes: 20_000}, func(t *testing.T, b *tiertest.Broker, p *tiertest.Partition) {
		b.Bucket.SetLatency(0)
		for i := range int32(partitions + 1) {
			b.Partition(i).Fill(1, 5000)
			b.Partition(i).Offload(1)
		}
		for i := range int32(partitions) {
			b.Partition(i + 1).Read(consumerAt(0))
		}
		synctest.Wait()
		began := time.Now()
		if consumeRange(t, p, 0, 1, 1); time.Since(began) > 0 {
			t.Errorf("the reader waited %v", time.Since(began))
		}
	})
}

func TestLimitOnBytesPerSecond(t *testing.T) {
	withColdLog(t, tiertest.Options{BytesPerSecond: func() int64 { return 1 << 20 }}, func(t *testing.T, _ *tiertest.Broker, p *tiertest.Partition) {
		p.Fill(5, chunkRecord)
		p.Offload(5)
		began := time.Now()
		if consumeRange(t, p, 0, 5, 1<<20); time.Since(began).Round(time.Second) != 4*time.Second {
			t.Errorf("5 MiB took %v at 1 MiB/s, of which the first comes at once", time.Since(began))
		}
	})
}

// history writes records with timestamps out of order, in leader epochs with gaps. It calls offload at the ends of three objects.
func history(p *tiertest.Partition, offload func(end int64)) {
	p.Write(10, 500, 900, 400)
	p.Elect(2)
	p.Write(10, 100, 200)
	p.Write(10, 700)
	p.Elect(3)
	offload(p.End())
	p.Write(10, 300, 800, 800)
	p.Elect(6)
	p.Write(10, 600)
	offload(p.End())
	p.Write(10, 650, 810)
	offload(p.End())
	p.Write(10, 50)
	p.Elect(8)
	p.Write(10, 805)
}

// TestColdLogAnswersLikeALocalLog compares a tiered partition with one that has all records on disk, for every log start.
func TestColdLogAnswersLikeALocalLog(t *testing.T) {
	for _, localStart := range []int64{6, 9, 10, 12} {
		withColdLog(t, tiertest.Options{Partitions: 2}, func(t *testing.T, b *tiertest.Broker, cold *tiertest.Partition) {
			local := b.Partition(1)
			history(local, func(int64) {})
			history(cold, func(end int64) { cold.Copy(end) })
			cold.DeleteLocal(localStart)
			for start := range localStart {
				cold.SetStart(start)
				local.DeleteLocal(start)
				same := func(what string, ask func(*tiertest.Partition) (any, error)) {
					t.Helper()
					var got any
					err := replication.Await(t.Context(), func() (err error) {
						got, err = ask(cold)
						return err
					})
					if want, wantErr := ask(local); got != want || protocol.Code(err) != protocol.Code(wantErr) {
						t.Errorf("start %d, local start %d, %s: %+v, %v; on disk %+v, %v", start, localStart, what, got, err, want, wantErr)
					}
				}
				for _, ts := range []int64{replication.TimestampMax, 0, 100, 450, 650, 701, 801, 806, 811, 901} {
					same(fmt.Sprint("time ", ts), func(p *tiertest.Partition) (any, error) {
						return p.ListOffset(ts, replication.ListOptions{ReplicaID: -1, CurrentLeaderEpoch: -1})
					})
				}
				for epoch := int32(-1); epoch <= 9; epoch++ {
					same(fmt.Sprint("end of epoch ", epoch), func(p *tiertest.Partition) (any, error) { return p.EpochEnd(-1, epoch) })
					same(fmt.Sprint("fetch after epoch ", epoch), func(p *tiertest.Partition) (any, error) {
						o := consumerAt(5)
						o.LastFetchedEpoch = epoch
						res, err := p.Read(o)
						res.Slice.Release()
						return fmt.Sprint(res.Diverging, res.Slice.Len > 0), err
					})
				}
			}
		})
	}
}

func TestSpecialTimestamps(t *testing.T) {
	withColdLog(t, tiertest.Options{}, func(t *testing.T, b *tiertest.Broker, p *tiertest.Partition) {
		// The offsets and epochs for -2, -4, -5 and -6.
		want := func(when, want string) {
			t.Helper()
			var got []string
			for _, ts := range []int64{-2, -4, -5, -6} {
				found, err := p.ListOffset(ts, replication.ListOptions{ReplicaID: -1, CurrentLeaderEpoch: -1})
				if got = append(got, fmt.Sprintf("%d@%d", found.Offset, found.LeaderEpoch)); err != nil {
					t.Errorf("%s: %d: %v", when, ts, err)
				}
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s: %v, want %s", when, got, want)
			}
		}
		want("in an empty log", "0@0 0@0 -1@-1 -1@-1")
		p.Fill(10, 10)
		want("before the first copy", "0@0 0@0 -1@-1 0@0")
		p.Offload(5)
		want("after the first copy", "0@0 5@0 4@0 5@0")
		p.Elect(1)
		p.Fill(10, 10)
		p.Copy(15)
		p.DeleteLocal(12)
		p.SetStart(2)
		if found, _ := p.ListOffset(-2, replication.ListOptions{ReplicaID: 2, CurrentLeaderEpoch: -1}); found.Offset != 12 {
			t.Errorf("a follower is told the start %d", found.Offset)
		}
		want("in a later epoch", "2@0 12@1 14@1 15@1")
		p.Copy(20)
		want("when no record waits for its copy", "2@0 12@1 19@1 -1@-1")
		if gets := b.Bucket.Count(remote.OpGet); gets > 0 {
			t.Errorf("%d requests to the bucket", gets)
		}
	})
}

func TestTheGreatestTimestampIgnoresTheDeletedPartOfABatch(t *testing.T) {
	withColdLog(t, tiertest.Options{}, func(t *testing.T, _ *tiertest.Broker, p *tiertest.Partition) {
		p.Write(10, 900, 100, 300, 200)
		p.SetStart(1)
		p.Copy(4)
		p.DeleteLocal(4)
		err := replication.Await(t.Context(), func() error {
			got, err := p.ListOffset(replication.TimestampMax, replication.ListOptions{ReplicaID: -1, CurrentLeaderEpoch: -1})
			if err == nil && got.Offset != 2 {
				t.Errorf("found %+v, want offset 2", got)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}
