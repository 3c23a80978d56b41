package fetching

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
	"github.com/gregor-broker/gregor/tests/kit/tiertest"
)

const (
	// A small chunk has one record, and takes about smallChunk of the cache.
	smallRecord, smallChunk = 7 << 10, 8<<10 + 100
	// onDisk is the partition of smallChunks whose record is on disk.
	onDisk = 0
)

// smallChunks returns a broker whose other partitions have only cold records, and whose cache has room for some of their chunks.
func smallChunks(t *testing.T, partitions, objects, room int) *tiertest.Broker {
	b := tiertest.New(t, tiertest.Options{Partitions: int32(partitions), CacheBytes: int64(room) * smallChunk * 4 / 3})
	b.Partition(onDisk).Fill(1, 10)
	b.Together(func() {
		for i := int32(1); i < int32(partitions); i++ {
			for p := b.Partition(i); p.End() < int64(objects); {
				p.Fill(1, smallRecord)
				p.Offload(p.End())
			}
		}
	})
	return b
}

func TestSlowConsumerGetsItsColdPartition(t *testing.T) {
	for name, epoch := range sessionEpochs {
		// The chunk stays for the consumer. If an idle broker has freed the chunk, the fetch waits for it.
		for pause, wait := range map[time.Duration]time.Duration{time.Minute: 0, time.Hour: 100 * time.Millisecond} {
			t.Run(fmt.Sprint(name, " every ", pause), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := smallChunks(t, 2, 1, 100)
					b.Bucket.SetLatency(50 * time.Millisecond)
					c := newColdConsumer(t, b, 2, epoch)
					c.maxWaitMs = 0
					c.fetch()
					time.Sleep(pause)
					c.offsets[onDisk] = 0
					delete(c.sent, onDisk)
					began := time.Now()
					if _, err := c.fetch(); err != nil || !slices.Equal(c.offsets, []int64{1, 1}) || time.Since(began) != wait {
						t.Errorf("the offsets are %v after %v, %v", c.offsets, time.Since(began), err)
					}
				})
			})
		}
	}
}

func TestFetchLoadsWhatItsResponseCanTake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := smallChunks(t, 30, 1, 100)
		c := newColdConsumer(t, b, 30, -1)
		c.maxBytes, c.maxWaitMs = 5*smallRecord, 0
		c.fetch()
		if time.Sleep(time.Second); b.Bucket.Count(remote.OpGet) != 2*5 {
			t.Errorf("%d requests for a response with room for five chunks", b.Bucket.Count(remote.OpGet))
		}
	})
}

func TestLoadsThatHangLeaveRoomForOtherPartitions(t *testing.T) {
	for name, epoch := range sessionEpochs {
		for _, footersToo := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", footersToo), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := smallChunks(t, 10, 1, 100)
					b.Bucket.SetRule(func(c remote.Call) remote.Fault {
						if !strings.Contains(c.Name, "/9/") && (footersToo || c.Offset == 0) {
							return remote.NoAnswer
						}
						return remote.NoFault
					})
					c, began := newColdConsumer(t, b, 10, epoch), time.Now()
					for c.maxBytes, c.maxWaitMs = 5*smallRecord, 20_000; c.offsets[9] == 0 && time.Since(began) < time.Minute; {
						c.fetch()
					}
					if took := time.Since(began); took > 5*time.Second {
						t.Errorf("the offsets are %v after %v", c.offsets, took)
					}
				})
			})
		}
	}
}

func TestClientThatLeavesDelaysNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := smallChunks(t, 62, 5, 24)
		b.Bucket.SetLatency(50 * time.Millisecond)
		newColdConsumer(t, b, 61, -1).fetch()
		time.Sleep(time.Second)
		c, began := newColdConsumer(t, b, 62, 0), time.Now()
		for c.order = []int{61}; c.offsets[61] < 5 && time.Since(began) < time.Second; {
			c.fetch()
		}
		if took := time.Since(began); took > 600*time.Millisecond {
			t.Errorf("%d of 5 records after %v", c.offsets[61], took)
		}
	})
}

// TestEveryConsumerGetsEveryPartition lets random consumers compete for a cache that is too small for them. The store takes
// 50 ms for a request, and fails 2 % of the requests.
func TestEveryConsumerGetsEveryPartition(t *testing.T) {
	first := testutil.Seed(t)
	for seed := range uint64(testutil.Cases(2, 30)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { competeForTheCache(t, rand.New(rand.NewPCG(first, seed))) })
		})
	}
}

func competeForTheCache(t *testing.T, random *rand.Rand) {
	const partitions, objects, runTime = 40, 3, 4 * time.Minute
	room := 4 + random.IntN(16)
	b := smallChunks(t, partitions, objects, room)
	// unread counts the chunks in responses that their consumers never read.
	var unread atomic.Int64
	checkMemory := func() {
		footers := int64(room) * smallChunk / 3
		if used := b.Reader.Stats(nil).CacheBytes; used > footers+max(int64(room), unread.Load()+1)*smallChunk {
			t.Errorf("the cache has %d bytes, with room for %d chunks and %d in unread responses", used, room, unread.Load())
		}
	}
	var (
		running sync.WaitGroup
		stuck   []*coldConsumer
	)
	end := time.Now().Add(runTime)
	for n := range 8 {
		c := newColdConsumer(t, b, partitions, int32(random.IntN(2)-1))
		c.maxBytes, c.maxWaitMs = int32(1+random.IntN(12))*smallChunk, []int32{0, 100, 500, 5000}[random.IntN(4)]
		width, pause, fetches := 1+random.IntN(partitions-1), time.Duration(200+random.IntN(1000))*time.Millisecond, int(runTime)
		start, hasBacklog := time.Duration(random.Int64N(int64(time.Minute))), random.IntN(2) == 0
		switch {
		case n < 3: // slow
			width, pause, hasBacklog = 1+random.IntN(3), time.Duration(3+random.IntN(10))*time.Second, true
		case n == 3: // leaves
			fetches = 1 + random.IntN(3)
		case n == 4: // never reads its responses
			fetches, c.neverReads, stuck = random.IntN(4), true, append(stuck, c)
		}
		c.order = random.Perm(partitions - 1)[:width]
		for i := range c.order {
			c.order[i]++
		}
		if hasBacklog {
			c.order = append(c.order, onDisk)
		}
		running.Go(func() {
			time.Sleep(start)
			// A partition may take three fetches: one that asks, one that waits, and one in which it has room. A response may have room
			// for one partition only. An unread response can keep the others waiting for ten seconds.
			mostFetches, lastFetch, lastTime := 3*len(c.order), make([]int, partitions), slices.Repeat([]time.Time{time.Now()}, partitions)
			for fetch := 1; fetch <= fetches && time.Now().Before(end) && !t.Failed(); fetch++ {
				before := slices.Clone(c.offsets)
				records, err := c.fetch()
				if err != nil {
					t.Errorf("consumer %d: %v", n, err)
				}
				if c.neverReads {
					unread.Add(int64(records))
				}
				for _, i := range c.order {
					if c.offsets[i] > before[i] {
						lastFetch[i], lastTime[i] = fetch, time.Now()
					}
					if fetch-lastFetch[i] > mostFetches && time.Since(lastTime[i]) > 20*time.Second {
						t.Errorf("consumer %d has got nothing of partition %d in %d fetches and %v", n, i, fetch-lastFetch[i], time.Since(lastTime[i]))
					}
					if c.offsets[i] == b.Partition(int32(i)).End() {
						c.offsets[i] = 0 // so that the consumer never runs out of records
						delete(c.sent, i)
					}
				}
				time.Sleep(pause)
				checkMemory()
			}
		})
	}
	running.Wait()
	for _, c := range stuck {
		for _, call := range c.unread {
			call.Reset()
		}
	}
	if time.Sleep(6 * time.Minute); b.Reader.Stats(nil).CacheBytes != 0 || b.Reader.Stats(nil).Waiting != 0 {
		t.Errorf("an idle broker: %+v", b.Reader.Stats(nil))
	}
}
