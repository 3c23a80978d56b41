package replication

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"
)

// Unless num.replica.fetchers is set, the number of fetchers follows the load. All partitions of a leader begin in one fetcher, because
// each further fetcher makes the fetches smaller and more frequent. A fetcher that is saturated gives half of its partitions to an added
// fetcher, which returns them when it has been quiet for a while. One partition cannot be divided, so if one partition fills the
// responses, the added fetcher gets that partition and asks for larger responses.
//
// Responses are also full if the network or the disk is the limit. Further fetchers would then only make each response take longer. So a
// fetcher with slow responses gives partitions away only while it is nearly as fast as a single fetcher was. Faster responses skip that
// comparison, because the network or the leader may have changed since the single fetcher was measured.
//
// Quiet fetchers end one at a time, because their load together can be too much for the first fetcher.
//
// A fetcher gives partitions away only on its own goroutine, between two exchanges. So two fetchers never append to one partition at once.

const (
	// loadWindow is the least time over which a fetcher's load is measured.
	loadWindow = time.Second
	// A fetcher is saturated if it was busy for half of a window, and quiet if it was busy for less than an eighth.
	saturatedPart = 2
	quietPart     = 8
	// A fetcher with less than keptSpeed of a single fetcher's speed shares a limit with the other fetchers.
	keptSpeed = 0.75
	// slowResponse is a third of a request's default timeout.
	slowResponse = 10 * time.Second
	// quietTime is how long an added fetcher must be quiet to end.
	quietTime = time.Minute
	// adoptionTime lets the first fetcher show whether it can carry the partitions of a fetcher that has ended. That is the time for
	// an eighth of a single fetcher's speed. A smaller load takes less, so idle fetchers soon make room for others.
	adoptionTime = 10 * time.Second

	// With three replicas, following takes about a third of a broker's CPU time, and a fetcher can use one core.
	coresPerFetcher      = 4
	mostFollowerFetchers = 8
	// mostLinkFetchers does not depend on the cores, because a link waits for the network: Kafka's default send buffer lets each
	// connection carry 200 kB in a round trip.
	mostLinkFetchers = 32
	// largeResponseBytes replaces an unset replica.fetch.response.max.bytes for a partition that fills the responses alone. Such a
	// partition advances by one response in each round trip. The size is below Kafka's default fetch.max.bytes.
	largeResponseBytes = 32 << 20
	// fetcherMemoryPart divides the memory limit. The buffers of all added fetchers stay within that part.
	fetcherMemoryPart = 8
)

// mostFetchers is how many fetchers a follower may use for each leader and log directory.
func mostFetchers(cores, dirs int) int32 {
	return int32(min(max(cores/coresPerFetcher/dirs, 1), mostFollowerFetchers))
}

// newFetcherMemory returns the budget of a broker's added fetchers. A memory limit of 0 is unknown, and limits nothing.
func newFetcherMemory(memoryLimit int64) *semaphore.Weighted {
	if memoryLimit <= 0 {
		return semaphore.NewWeighted(math.MaxInt64)
	}
	return semaphore.NewWeighted(memoryLimit / fetcherMemoryPart)
}

// loadLevel is what a window says about a fetcher.
type loadLevel uint8

const (
	loadOrdinary loadLevel = iota
	loadSaturated
	// loadQuiet is a fetcher that has been quiet for quietTime.
	loadQuiet
	// loadUnwelcome is a fetcher whose connection fails, or whose leader limits connections.
	loadUnwelcome
)

// fetchLoad belongs to the fetcher's goroutine. A fetcher is busy while it appends, and while it waits for a full response.
type fetchLoad struct {
	windowBegan time.Time
	busy        time.Duration
	bytes       int
	// quiet is how long the fetcher has been quiet, and quietBytes what it has copied in that time.
	quiet      time.Duration
	quietBytes int64
	// speed is the bytes for each busy second of the last saturated window, or 0 if its last response was not full. A disk that has
	// stalled says nothing about the speed of the connection.
	speed float64
	// lastExchange is how long the last exchange and its appends took.
	lastExchange time.Duration
}

// note counts one exchange and its appends. It reports whether they have ended a window.
func (l *fetchLoad) note(began, ended time.Time, busy time.Duration, bytes int, wasFull bool) (level loadLevel, windowEnded bool) {
	if l.windowBegan.IsZero() {
		l.windowBegan = began
	}
	l.lastExchange = ended.Sub(began)
	l.busy += busy
	l.bytes += bytes
	window := ended.Sub(l.windowBegan)
	if window < loadWindow {
		return loadOrdinary, false
	}
	busy, bytes = l.busy, l.bytes
	l.busy, l.bytes, l.windowBegan = 0, 0, ended
	if busy >= window/quietPart {
		l.quiet, l.quietBytes = 0, 0
	} else {
		l.quiet += window
		l.quietBytes += int64(bytes)
	}
	switch {
	case busy >= window/saturatedPart:
		l.speed = 0
		if wasFull {
			l.speed = float64(bytes) / busy.Seconds()
		}
		return loadSaturated, true
	case l.quiet >= quietTime:
		return loadQuiet, true
	}
	return loadOrdinary, true
}

// noteLoad is called after an exchange and its appends. received is when the response had arrived.
func (f *fetcher) noteLoad(began, received time.Time) {
	if f.onLoad == nil {
		return
	}
	ended := time.Now()
	busy := ended.Sub(received)
	wasFull := f.wasFull()
	if wasFull {
		busy = ended.Sub(began)
	}
	level, windowEnded := f.load.note(began, ended, busy, f.resp.recordBytes(), wasFull)
	if f.resp.LimitsConnections {
		level = loadUnwelcome
	}
	if level != loadOrdinary {
		f.onLoad(level)
	}
	if windowEnded {
		f.window++
	}
}

// reachedResponseLimit reports whether the last response came close to its size limit. A response ends with a whole batch.
func (f *fetcher) reachedResponseLimit() bool {
	return f.resp.recordBytes() >= int(f.cfg.responseMaxBytes/2)
}

// wasFull reports whether a size limit has ended the last response, and not the end of the leader's logs.
func (f *fetcher) wasFull() bool {
	if f.reachedResponseLimit() {
		return true
	}
	if f.resp.recordBytes() < int(f.cfg.maxBytes/2) {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(f.resp.Partitions, func(got Fetched) bool {
		n := f.parts[got.PartitionID]
		if n == nil || len(got.Records) == 0 {
			return false
		}
		at, err := n.p.position(n.epoch)
		return err == nil && at.Offset < got.HighWatermark
	})
}

// windowBytes counts the records that a partition got in one of its fetcher's windows.
type windowBytes struct {
	window uint64
	bytes  int
}

func (w *windowBytes) add(window uint64, bytes int) {
	*w = windowBytes{window, w.in(window) + bytes}
}

func (w *windowBytes) in(window uint64) int {
	if w.window != window {
		return 0
	}
	return w.bytes
}

// partitionsByLoad returns the partitions with the busiest first, and how many of them have received records in this window.
func (f *fetcher) partitionsByLoad() (ids []PartitionID, busy int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := slices.SortedFunc(maps.Values(f.parts), func(a, b *followed) int {
		return cmp.Or(cmp.Compare(b.received.in(f.window), a.received.in(f.window)), byTopic(a.id, b.id))
	})
	for _, n := range all {
		ids = append(ids, n.id)
		if n.received.in(f.window) > 0 {
			busy++
		}
	}
	return ids, busy
}

// relief returns the partitions that a saturated fetcher should give away, and the size of the responses for them.
func (f *fetcher) relief() (given []PartitionID, responseMaxBytes int32) {
	ids, busy := f.partitionsByLoad()
	switch {
	case busy > 1:
		for i := 1; i < len(ids); i += 2 { // about half of the load
			given = append(given, ids[i])
		}
		return given, f.cfg.responseMaxBytes
	case busy == 1 && f.cfg.responseMayGrow && f.reachedResponseLimit():
		return ids[:1], largeResponseBytes
	}
	return nil, 0
}

// followLoad is called on the goroutine of the fetcher f.
func (fs *fetchers) followLoad(id fetcherID, f *runningFetcher, level loadLevel) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	switch {
	case fs.done || fs.all[id] != f:
	case level == loadSaturated && !fs.config.IsSet("num.replica.fetchers"):
		fs.split(id, f)
	case id.added == 0:
	case level == loadUnwelcome:
		fs.dissolve(id)
	case level == loadQuiet:
		fs.endIfNeedless(id, f)
	}
}

// endIfNeedless ends a quiet fetcher, unless its records take a considerable part of a connection, or another fetcher has just ended. The
// caller holds mu.
func (fs *fetchers) endIfNeedless(id fetcherID, f *runningFetcher) {
	var used float64 // the part of a single fetcher's speed
	if f.singleSpeed > 0 {
		used = float64(f.load.quietBytes) / f.load.quiet.Seconds() / f.singleSpeed
	}
	if used*quietPart >= 1 {
		f.load.quiet, f.load.quietBytes = 0, 0
		return
	}
	first := id.first()
	if running := fs.all[first]; running != nil && time.Now().Before(running.adoptsAfter) {
		return
	}
	fs.dissolve(id)
	fs.all[first].adoptsAfter = time.Now().Add(time.Duration(used * quietPart * float64(adoptionTime)))
}

// split gives some of a fetcher's partitions to an added fetcher, if the limits allow one. The caller holds mu.
func (fs *fetchers) split(from fetcherID, f *runningFetcher) {
	to := from
	to.added = 1
	for fs.all[to] != nil {
		to.added++
	}
	if f.singleSpeed == 0 || fs.isSingle(from) {
		f.singleSpeed = f.load.speed
	}
	sharesALimit := f.load.speed < keptSpeed*f.singleSpeed
	if to.added >= fs.most || sharesALimit && f.load.lastExchange >= slowResponse {
		return
	}
	given, responseMaxBytes := f.relief()
	if len(given) == 0 || !fs.memory.TryAcquire(int64(responseMaxBytes)) {
		return
	}
	added := fs.start(to, responseMaxBytes)
	added.singleSpeed = f.singleSpeed
	for _, id := range given {
		fs.move(id, to)
	}
	f.log.Debug().Int("partitions", len(given)).Msg("the fetcher is saturated, and gives partitions to another fetcher")
}

// isSingle reports whether no other fetcher shares the fetcher's load. The caller holds mu.
func (fs *fetchers) isSingle(id fetcherID) bool {
	for other := range fs.all {
		if other != id && other.first() == id.first() {
			return false
		}
	}
	return true
}

// dissolve returns the partitions of an added fetcher to the first fetcher. The caller holds mu.
func (fs *fetchers) dissolve(from fetcherID) {
	first := from.first()
	if fs.all[first] == nil {
		fs.start(first, 0)
	}
	var all []PartitionID
	for id, choice := range fs.of {
		if choice.fetcherID == from {
			all = append(all, id)
		}
	}
	slices.SortFunc(all, byTopic)
	for _, id := range all {
		fs.move(id, first)
	}
}

// move gives a partition to another running fetcher of the same leader. The caller holds mu.
func (fs *fetchers) move(id PartitionID, to fetcherID) {
	choice := fs.of[id]
	n := fs.leave(id, choice.fetcherID)
	choice.fetcherID = to
	fs.of[id] = choice
	f := fs.all[to]
	f.given++
	if n != nil {
		f.adopt(n)
	}
}
