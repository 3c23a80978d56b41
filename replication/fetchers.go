package replication

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
)

// fetchers are all the fetchers of a lane: num.replica.fetchers for each
// leader that it follows, made when they are needed and ended when they follow
// nothing. A fetcher that writes to a directory which hangs copies nothing
// meanwhile, so that none serves two. Its methods are called on the goroutine that
// applies metadata, and by close.
type fetchers struct {
	node int32
	// client is how the fetchers' names begin.
	client      string
	config      *config.Values
	connect     func(leader int32, clientID string) Leader
	brokerEpoch func() int64
	throttle    *throttle
	log         zerolog.Logger
	// source is not nil where the leaders are brokers of another cluster.
	source *fromSource
	// byDefault is the number of fetchers for each leader if num.replica.fetchers is not set.
	byDefault int

	ctx     context.Context //nolint:containedctx // the life of the fetchers, not a call's
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu  sync.Mutex
	all map[fetcherID]*runningFetcher
	of  map[PartitionID]fetcherChoice
	// turns counts for each leader the partitions that began to follow it.
	turns map[int32]uint32
	done  bool
}

type fetcherID struct{ leader, n int32 }

// firstBacklogFetcher is the lowest number of the fetchers for replicas outside the ISR. In a shared fetcher, each write with
// acks=all would wait for whole responses of their backlog.
const firstBacklogFetcher = 1000

// outsideISR reports whether the metadata lacks this replica in the ISR.
func (p *Partition) outsideISR() bool {
	p.role.RLock()
	defer p.role.RUnlock()
	return !slices.Contains(p.state.isr, p.env.nodeID)
}

// fetcherChoice is the fetcher of a partition, and the partition's turn among those of its leader.
type fetcherChoice struct {
	fetcherID
	turn uint32
}

type runningFetcher struct {
	*fetcher
	stop context.CancelFunc
	// given counts its partitions in fetchers.of. The fetcher itself may have dropped some of them.
	given int
}

func newFetchers(o *Options, client string, throttle *throttle, brokerEpoch func() int64) *fetchers {
	fs := &fetchers{
		node: o.NodeID, client: client, config: o.Config, connect: o.Connect, brokerEpoch: brokerEpoch, throttle: throttle, log: o.Log,
		all: map[fetcherID]*runningFetcher{}, of: map[PartitionID]fetcherChoice{}, turns: map[int32]uint32{}, byDefault: 1,
	}
	fs.ctx, fs.cancel = context.WithCancel(context.Background())
	return fs
}

// close ends all fetchers and waits for them.
func (fs *fetchers) close() {
	fs.mu.Lock()
	fs.done = true
	fs.mu.Unlock()
	fs.cancel()
	fs.running.Wait()
}

// follow makes p copy from a leader in an epoch, and from nobody else.
func (fs *fetchers) follow(p *Partition, leader, epoch int32, wantsBucket bool) {
	if fs.connect == nil {
		return
	}
	hasBacklog := fs.source == nil && p.outsideISR()
	fs.mu.Lock()
	defer fs.mu.Unlock()
	id := PartitionID{Topic: p.id, Partition: p.index}
	to := fs.choose(id, leader)
	if hasBacklog {
		to.n += firstBacklogFetcher
	} else if wantsBucket {
		to.n = bucketFetcher
	}
	if from, ok := fs.of[id]; ok && from != to {
		fs.leave(id, from.fetcherID)
	}
	f := fs.all[to.fetcherID]
	if f == nil {
		if fs.done {
			return
		}
		f = fs.start(to.fetcherID)
	}
	if _, has := fs.of[id]; !has {
		f.given++
	}
	fs.of[id] = to
	f.follow(p, epoch)
}

// unfollow makes a partition copy from nobody.
func (fs *fetchers) unfollow(p *Partition) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	id := PartitionID{Topic: p.id, Partition: p.index}
	if from, ok := fs.of[id]; ok {
		fs.leave(id, from.fetcherID)
	}
}

// leave takes a partition from its fetcher, and ends that if it was the last.
// The caller holds mu.
func (fs *fetchers) leave(id PartitionID, from fetcherID) {
	delete(fs.of, id)
	f := fs.all[from]
	f.unfollow(id)
	if f.given--; f.given == 0 {
		delete(fs.all, from)
		f.stop()
	}
}

// choose gives the partitions of a leader to its fetchers in turn. A partition keeps its fetcher
// while the leader and the number of fetchers stay the same. The caller holds mu.
//
// The partition's index would be a bad choice. Brokers lead the partitions of a topic in turn, so
// with three brokers and three fetchers, one fetcher would get all partitions of a leader.
func (fs *fetchers) choose(id PartitionID, leader int32) fetcherChoice {
	choice, has := fs.of[id]
	if !has || choice.leader != leader {
		choice.leader, choice.turn = leader, fs.turns[leader]
		fs.turns[leader]++
	}
	n := fs.byDefault
	if fs.config.IsSet("num.replica.fetchers") {
		n = max(fs.config.Int("num.replica.fetchers"), 1)
	}
	choice.n = int32(choice.turn % uint32(n))
	return choice
}

// With three replicas, following takes about a third of a broker's CPU time, and a fetcher can use
// one core. Each further fetcher costs a connection, a response buffer and smaller fetches.
const (
	coresPerFetcher     = 4
	mostDefaultFetchers = 8
)

// defaultFetchers is the number of fetchers for each leader and log directory.
func defaultFetchers(cores, dirs int) int {
	return min(max(cores/coresPerFetcher/dirs, 1), mostDefaultFetchers)
}

// start runs a new fetcher. The caller holds mu.
func (fs *fetchers) start(id fetcherID) *runningFetcher {
	v := fs.config
	cfg := fetchConfig{
		maxBytes: v.Int32("replica.fetch.max.bytes"), responseMaxBytes: v.Int32("replica.fetch.response.max.bytes"),
		minBytes: v.Int32("replica.fetch.min.bytes"), maxWait: v.Duration("replica.fetch.wait.max.ms"),
		backoff: v.Duration("replica.fetch.backoff.ms"), grows: fs.source == nil && !v.IsSet("replica.fetch.max.bytes"),
		backlog: fs.source != nil || id.n >= firstBacklogFetcher && id.n != bucketFetcher,
	}
	if id.n == bucketFetcher {
		cfg.maxBytes, cfg.responseMaxBytes, cfg.grows = bucketFetchBytes, bucketFetchBytes, false
		cfg.interval = func() time.Duration { return bucketInterval(v) }
	}
	log := fs.log.With().Int32("leader", id.leader).Int32("fetcher", id.n).Logger()
	connect := func() Leader { return fs.connect(id.leader, fmt.Sprintf("%s-fetcher-%d", fs.client, id.n)) }
	f := &runningFetcher{fetcher: newFetcher(connect(), cfg, fs.brokerEpoch, log)}
	if fs.source == nil { // Kafka does not end a long poll for the session's next request
		f.joining.connect = connect
	}
	f.req.ReplicaID, f.throttle, f.source = fs.node, fs.throttle, fs.source
	var ctx context.Context
	ctx, f.stop = context.WithCancel(fs.ctx)
	fs.all[id] = f
	fs.running.Go(func() { f.run(ctx) })
	return f
}
