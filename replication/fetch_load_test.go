package replication

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const (
	distantRoundTrip = 100 * time.Millisecond
	// The limits of a partition and of a response, and the size of a batch.
	distantPartitionBytes = 1000
	distantResponseBytes  = 8000
)

// distantLeader has logs without an end. It keeps no sessions, so each request names all partitions of its fetcher.
type distantLeader struct {
	tb testing.TB
	// allFollowed is closed when the first fetcher has all partitions.
	allFollowed chan struct{}

	mu sync.Mutex
	// busy is the number of partitions that have records, and batchBytes the size of their batches.
	busy, batchBytes int
	// idle is the number of the first partitions that have no records after all.
	idle int
	// isAhead says that the leader has committed more than it sends.
	isAhead bool
	// isNarrow says that the network is the limit, so that each further connection slows down the others.
	isNarrow bool
	// roundTrip replaces distantRoundTrip.
	roundTrip time.Duration
	// admits limits the connections.
	admits, open int
	// hasRejected is reported in each response.
	hasRejected bool
	// asking has the connection that waits for each partition.
	asking map[int32]*distantConnection
	// largestRequest is the highest MaxBytes of a request.
	largestRequest int32
}

type distantConnection struct {
	scriptedLeader
	leader   *distantLeader
	admitted bool
}

func (l *distantLeader) set(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

func (c *distantConnection) Close() {
	if c.admitted {
		c.leader.set(func() { c.leader.open-- })
	}
}

func (c *distantConnection) Fetch(ctx context.Context, req *FetchRequest, resp *FetchResponse) error {
	l := c.leader
	select {
	case <-l.allFollowed:
	default:
		// The request lacks partitions. Its smaller response would take a whole round trip, and make the fetcher seem slow.
		<-l.allFollowed
		*resp = FetchResponse{}
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !c.admitted {
		if l.open >= l.admits {
			return errors.New("too many connections")
		}
		c.admitted, l.open = true, l.open+1
	}
	l.largestRequest = max(l.largestRequest, req.MaxBytes)
	for _, p := range req.Partitions {
		if l.asking[p.Partition] != nil {
			l.tb.Errorf("two fetchers ask for partition %d", p.Partition)
		}
		l.asking[p.Partition] = c
	}
	takes := cmp.Or(l.roundTrip, distantRoundTrip)
	sleep := func(d time.Duration) error {
		l.mu.Unlock()
		defer l.mu.Lock()
		return backoff.Sleep(ctx, d)
	}
	err := sleep(takes)
	if err == nil && l.isNarrow {
		err = sleep(takes * time.Duration(l.open-1)) // also for the connections that were opened meanwhile
	}
	*resp = FetchResponse{LimitsConnections: l.hasRejected}
	for _, p := range req.Partitions {
		delete(l.asking, p.Partition)
		if index := int(p.Partition); index >= l.idle && index < l.busy && resp.recordBytes() < distantResponseBytes {
			resp.Partitions = append(resp.Partitions, l.batchAt(p))
		}
	}
	return err
}

func (l *distantLeader) batchAt(p FetchPosition) Fetched {
	batch := protocol.Batch(protocol.AppendBatch(nil, protocol.BatchParams{LeaderEpoch: 2}, []protocol.Record{{Value: make([]byte, l.batchBytes)}}))
	batch.SetBaseOffset(p.Offset)
	got := Fetched{PartitionID: p.PartitionID, HighWatermark: p.Offset, Records: batch}
	if l.isAhead {
		got.HighWatermark += 1000
	}
	return got
}

// followDistantLeader is followWithSettings with small limits for the fetches.
func followDistantLeader(t *testing.T, l *distantLeader, memoryLimit int64, settings ...config.Line) (*fetchers, []*Partition) {
	settings = append(settings,
		config.Line{Key: "replica.fetch.max.bytes", Value: strconv.Itoa(distantPartitionBytes)},
		config.Line{Key: "replica.fetch.response.max.bytes", Value: strconv.Itoa(distantResponseBytes)})
	return followWithSettings(t, l, memoryLimit, settings...)
}

// followWithSettings has the fetchers of a log directory copy 32 partitions until the end of the test.
func followWithSettings(t *testing.T, l *distantLeader, memoryLimit int64, settings ...config.Line) (*fetchers, []*Partition) {
	values, _, err := config.Build(config.Source{Name: "test", Lines: settings})
	if err != nil {
		t.Fatal(err)
	}
	l.tb, l.asking, l.admits = t, map[int32]*distantConnection{}, cmp.Or(l.admits, 100)
	l.allFollowed = make(chan struct{})
	connect := func(int32, string) Leader { return &distantConnection{leader: l} }
	fs := newFetchers(&Options{NodeID: 1, Config: values, Connect: connect, Log: zerolog.Nop()}, "test", nil, func() int64 { return 7 })
	fs.most, fs.memory = 4, newFetcherMemory(memoryLimit)
	var partitions []*Partition
	for index := range int32(32) {
		partitions = append(partitions, follower(t, index))
	}
	for _, p := range partitions {
		fs.follow(p, 2, 2, false)
	}
	synctest.Wait() // the first request has reached the leader
	close(l.allFollowed)
	t.Cleanup(fs.close)
	return fs, partitions
}

func fetchersAfter(fs *fetchers, d time.Duration) int {
	time.Sleep(d) // simulated time
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return len(fs.all)
}

func TestFetchersFollowTheLoad(t *testing.T) {
	const large, small = distantPartitionBytes, 1
	for name, tc := range map[string]struct {
		leader      *distantLeader
		memoryLimit int64
		settings    []config.Line
		want        int
	}{
		"no records":                        {leader: &distantLeader{}, want: 1},
		"small batches":                     {leader: &distantLeader{busy: 32, batchBytes: small}, want: 1},
		"large batches, but no backlog":     {leader: &distantLeader{busy: 2, batchBytes: large}, want: 1},
		"the backlog of a single partition": {leader: &distantLeader{busy: 1, batchBytes: large, isAhead: true}, want: 1},
		"the backlogs of two partitions":    {leader: &distantLeader{busy: 2, batchBytes: large, isAhead: true}, want: 2},
		"full responses":                    {leader: &distantLeader{busy: 32, batchBytes: large}, want: 4},
		"memory for one more response": {
			leader: &distantLeader{busy: 32, batchBytes: large}, memoryLimit: fetcherMemoryPart * distantResponseBytes, want: 2,
		},
		"a configured number": {
			leader: &distantLeader{busy: 32, batchBytes: large}, settings: []config.Line{{Key: "num.replica.fetchers", Value: "1"}}, want: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs, _ := followDistantLeader(t, tc.leader, tc.memoryLimit, tc.settings...)
				if got := fetchersAfter(fs, 5*loadWindow); got != tc.want {
					t.Errorf("%d fetchers, want %d", got, tc.want)
				}
			})
		})
	}
}

func TestFetchersAreAddedWhenALineIsNoLongerTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &distantLeader{busy: 32, batchBytes: distantPartitionBytes, isNarrow: true, roundTrip: slowResponse}
		fs, _ := followDistantLeader(t, l, 0)
		before := fetchersAfter(fs, 10*slowResponse)
		l.set(func() { l.isNarrow = false })
		if after := fetchersAfter(fs, 5*slowResponse); before != 2 || after != 4 {
			t.Errorf("%d fetchers on the narrow line, and %d afterwards", before, after)
		}
	})
}

func TestFetchersAreAddedAfterTheRoundTripHasGrown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &distantLeader{busy: 32, batchBytes: distantPartitionBytes}
		fs, _ := followDistantLeader(t, l, 0)
		before := fetchersAfter(fs, loadWindow+distantRoundTrip/2)
		l.set(func() { l.roundTrip = 2 * distantRoundTrip })
		if after := fetchersAfter(fs, 5*loadWindow); before != 2 || after != 4 {
			t.Errorf("%d fetchers with the short round trip, and %d with the long one", before, after)
		}
	})
}

// Each fetcher can be quiet although one fetcher could not carry all of their load.
func TestQuietFetchersEndOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &distantLeader{busy: 32, batchBytes: distantPartitionBytes}
		fs, _ := followDistantLeader(t, l, 0)
		running := fetchersAfter(fs, 5*loadWindow)
		l.set(func() { l.batchBytes = distantPartitionBytes / 20 })
		for range 3 * quietTime / (5 * loadWindow) {
			before := running
			if running = fetchersAfter(fs, 5*loadWindow); running < before-1 {
				t.Fatalf("%d of %d fetchers have ended together", before-running, before)
			}
		}
		if running != 1 {
			t.Errorf("%d fetchers long after the load", running)
		}
	})
}

// Responses that are not full can still use most of a distant connection.
func TestFetchersStayWhileTheirLoadIsConsiderable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &distantLeader{busy: 32, batchBytes: distantPartitionBytes}
		fs, _ := followDistantLeader(t, l, 0)
		before := fetchersAfter(fs, 5*loadWindow)
		l.set(func() { l.batchBytes = distantPartitionBytes / 3 })
		for range testutil.Size(quietTime+10*loadWindow, 3*quietTime) / loadWindow {
			if running := fetchersAfter(fs, loadWindow); running != before {
				t.Fatalf("%d of %d fetchers are left", running, before)
			}
		}
		l.set(func() { l.busy = 0 })
		if running := fetchersAfter(fs, 2*quietTime); running != 1 {
			t.Errorf("%d fetchers long after the load", running)
		}
	})
}

func TestQuietFetchersMakeRoomForASaturatedFetcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &distantLeader{busy: 32, batchBytes: distantPartitionBytes, isAhead: true}
		fs, _ := followDistantLeader(t, l, 0)
		if got := fetchersAfter(fs, 5*loadWindow); got != int(fs.most) {
			t.Fatalf("%d fetchers under load", got)
		}
		// The old partitions become idle, and the first fetcher gets new ones with a backlog.
		const old, all = 32, 40
		l.set(func() { l.idle, l.busy = old, all })
		for index := int32(old); index < all; index++ {
			fs.follow(follower(t, index), 2, 2, false)
		}
		fetchersAfter(fs, quietTime+adoptionTime)
		fs.mu.Lock()
		defer fs.mu.Unlock()
		copying := map[fetcherID]bool{}
		for id, choice := range fs.of {
			if id.Partition >= old {
				copying[choice.fetcherID] = true
			}
		}
		if len(copying) != int(fs.most) {
			t.Errorf("%d of %d fetchers copy the new partitions", len(copying), len(fs.all))
		}
	})
}

func TestAPartitionThatFillsTheResponsesGetsLargerResponses(t *testing.T) {
	const usual = 10 << 20
	for name, tc := range map[string]struct {
		batchBytes  int
		memoryLimit int64
		settings    []config.Line
		want        int32
	}{
		"full responses":    {batchBytes: usual / 2, want: largeResponseBytes},
		"smaller responses": {batchBytes: usual / 10, want: usual},
		"too little memory": {batchBytes: usual / 2, memoryLimit: fetcherMemoryPart * usual, want: usual},
		"a configured size": {
			batchBytes: usual / 2, settings: []config.Line{{Key: "replica.fetch.response.max.bytes", Value: strconv.Itoa(usual)}}, want: usual,
		},
	} {
		t.Run(name, func(t *testing.T) {
			if tc.batchBytes == usual/2 && tc.want == usual {
				testutil.OnlyInFull(t, "copies dozens of megabytes only to see that a limit holds")
			}
			synctest.Test(t, func(t *testing.T) {
				l := &distantLeader{busy: 1, batchBytes: tc.batchBytes, isAhead: true}
				fs, _ := followWithSettings(t, l, tc.memoryLimit, tc.settings...)
				fetchersAfter(fs, loadWindow+2*distantRoundTrip)
				l.set(func() {
					if l.largestRequest != tc.want {
						t.Errorf("the largest request asked for %d bytes, want %d", l.largestRequest, tc.want)
					}
					l.busy = 0
				})
				if got := fetchersAfter(fs, 2*quietTime); got != 1 {
					t.Errorf("%d fetchers long after the load", got)
				}
			})
		})
	}
}

func TestQuietFetchersEndAndReturnTheirMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &distantLeader{}
		fs, partitions := followDistantLeader(t, l, fetcherMemoryPart*distantResponseBytes)
		for range 2 {
			l.set(func() { l.busy, l.batchBytes = 32, distantPartitionBytes })
			if got := fetchersAfter(fs, 3*loadWindow); got != 2 {
				t.Fatalf("%d fetchers under load", got)
			}
			l.set(func() { l.busy, l.batchBytes = 8, 1 })
			for _, p := range partitions {
				fs.follow(p, 2, 2, false) // as after a change of the ISR
			}
			if got := fetchersAfter(fs, quietTime/2); got != 2 {
				t.Fatalf("%d fetchers soon after the load", got)
			}
			if got := fetchersAfter(fs, quietTime); got != 1 {
				t.Fatalf("%d fetchers long after the load", got)
			}
		}
		l.set(func() { l.busy = len(partitions) })
		expectAllAreCopied(t, partitions)
	})
}

func TestAddedFetcherWithoutAConnectionReturnsItsPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &distantLeader{busy: 4, batchBytes: distantPartitionBytes, isAhead: true, admits: 1}
		fs, partitions := followDistantLeader(t, l, 0)
		fetchersAfter(fs, 5*loadWindow)
		expectAllAreCopied(t, partitions[:l.busy])
	})
}

func TestAddedFetchersEndIfTheLeaderLimitsConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &distantLeader{busy: 4, batchBytes: distantPartitionBytes, isAhead: true}
		fs, partitions := followDistantLeader(t, l, 0)
		before := fetchersAfter(fs, 5*loadWindow)
		l.set(func() { l.hasRejected = true })
		if after := fetchersAfter(fs, 5*loadWindow); before == 1 || after != 1 {
			t.Errorf("%d fetchers before the rejection, and %d after it", before, after)
		}
		expectAllAreCopied(t, partitions[:l.busy])
	})
}

func expectAllAreCopied(t *testing.T, partitions []*Partition) {
	t.Helper()
	var before []int64
	for _, p := range partitions {
		before = append(before, p.Snapshot().LogEnd)
	}
	time.Sleep(loadWindow) // simulated time
	for i, p := range partitions {
		if p.Snapshot().LogEnd == before[i] {
			t.Errorf("partition %d is not copied", i)
		}
	}
}

func TestMostFetchers(t *testing.T) {
	for _, tc := range []struct {
		cores, dirs int
		want        int32
	}{{0, 1, 1}, {2, 1, 1}, {16, 1, 4}, {128, 1, 8}, {16, 4, 1}} {
		if got := mostFetchers(tc.cores, tc.dirs); got != tc.want {
			t.Errorf("%+v: got %d", tc, got)
		}
	}
}
