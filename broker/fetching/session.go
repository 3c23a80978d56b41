package fetching

import (
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/broker/internal/wire"
	"github.com/gregor-broker/gregor/replication"
)

// Fetch sessions (KIP-227): the broker remembers which partitions a client
// fetches from where, requests and responses carry only what changed.
//
// A session keeps a watch in each of its partitions between polls. An append
// puts the watch on the session's ready list, so that a poll looks only at the
// partitions where something happened, and at those whose position the client
// moved. A partition stays on the list as long as it has something for the reader.
// The one that was served last goes to its end, one that had no room in the answer
// to its front, which serves all partitions in turn.

const (
	// Epochs of a session that mean something of their own.
	initialSessionEpoch = 0  // make a session
	finalSessionEpoch   = -1 // make none

	// sessionRest is how long a session is safe from being evicted for a
	// larger one, and how long an unused one is kept when there is no slot.
	sessionRest = 2 * time.Minute
	// maxSessionEntries bounds the partitions of all sessions together. A
	// session refers to partitions that may not exist, so that a slot alone
	// bounds no memory.
	maxSessionEntries = 1 << 19
	// sessionEntryMemory is about what one takes, with the garbage of others before it.
	sessionEntryMemory = 512
	// sessionOverhead is the memory of a session without its partitions, counted in entries.
	sessionOverhead = 2
)

// session is one client's session, or the partitions of one request
// without a session, which is used once.
type session struct {
	id          int32
	byID        bool // names topics by id
	privileged  bool // of a follower
	incremental bool // exists already

	mu sync.Mutex
	// epoch is what the next request must have.
	epoch int32
	// busy is set from the begin of a poll to its end. A second request for
	// the session makes the first one, if it waits, fail: free is signalled
	// when it did.
	busy bool
	free sync.Cond
	// waiting is the clock of the poll that waits; resetting it to 0 ends the
	// wait.
	waiting *time.Timer
	closed  bool
	// leftRecords is Call.leavesRecords of the last response. These records have already waited for their interval.
	leftRecords bool

	watcher *replication.Watcher
	bound   replication.Bound
	// all is for the first poll, which answers for every partition; entries
	// for later ones.
	all     []*entry
	entries map[Partition]*entry
	// lost are the entries whose partition is not known here: every poll
	// looks them up again.
	lost []*entry

	// capacity is the most entries that the map has had room for.
	capacity int

	// used is the time of the last poll, on the cache's clock.
	used atomic.Int64
	// size is the number of entries that the cache counts. It changes under both the cache's mu
	// and the session's.
	size int
	// These belong to evictionOrder. seen is used as evictionOrder read it last.
	seen                time.Duration
	usePlace, sizePlace int
}

// newSession is a session that is not in the cache yet.
func newSession(f *Call) *session {
	s := &session{
		byID: f.byID(), privileged: f.replicaID >= 0, epoch: 1, busy: true,
		entries: make(map[Partition]*entry, f.partitions),
		all:     make([]*entry, 0, f.partitions), capacity: f.partitions,
	}
	s.free.L = &s.mu
	reports := f.reports
	for i := range f.req.Topics {
		t := &f.req.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			key := Partition{t.Topic, t.TopicID, p.Partition}
			if e := s.entries[key]; e != nil {
				e.set(p, reports.next(p)) // named twice: the last one counts
				continue
			}
			e := newEntry(t, p, reports.next(p))
			s.entries[key] = &e
			s.all = append(s.all, &e)
		}
	}
	s.trim()
	return s
}

// trim frees the room of forgotten partitions. The cache counts only the partitions that a
// session has now, but a map never shrinks.
func (s *session) trim() {
	if s.capacity <= 2*len(s.entries)+8 {
		return
	}
	entries := make(map[Partition]*entry, len(s.entries))
	maps.Copy(entries, s.entries)
	s.entries, s.lost, s.capacity = entries, slices.Clone(s.lost), len(entries)
}

// singleFetch is the partitions of a request that makes no session, in memory
// that belongs to the request.
func singleFetch(f *Call) *session {
	s := &f.single
	all := s.all[:0]
	f.entries = wire.Resize(f.entries, f.partitions)
	if f.named == nil && f.partitions > 1 {
		f.named = make(map[Partition]*entry, f.partitions)
	}
	clear(f.named)
	reports := f.reports
	for i := range f.req.Topics {
		t := &f.req.Topics[i]
		for j := range t.Partitions {
			e, p := &f.entries[len(all)], &t.Partitions[j]
			if f.partitions > 1 {
				key := Partition{t.Topic, t.TopicID, p.Partition}
				if twice := f.named[key]; twice != nil {
					twice.set(p, reports.next(p)) // the last one counts
					continue
				}
				f.named[key] = e
			}
			*e = newEntry(t, p, reports.next(p))
			all = append(all, e)
		}
	}
	s.free.L = &s.mu
	s.all, s.id, s.closed = all, 0, false
	return s
}

// claim makes the session this request's and leaves it locked.
func (s *session) claim(f *Call) error {
	s.mu.Lock()
	switch {
	case s.closed:
		s.mu.Unlock()
		return kerr.FetchSessionIDNotFound
	case f.req.SessionEpoch != s.epoch:
		s.mu.Unlock()
		return kerr.InvalidFetchSessionEpoch
	case s.byID != f.byID():
		s.mu.Unlock()
		return kerr.FetchSessionTopicIDError
	}
	s.epoch = nextSessionEpoch(s.epoch)
	mine := s.epoch
	for s.busy {
		s.interrupt()
		s.free.Wait()
	}
	if s.closed || s.epoch != mine {
		s.mu.Unlock()
		return kerr.InvalidFetchSessionEpoch
	}
	s.busy = true
	return nil
}

// nextSessionEpoch counts on, past 0, which makes a session.
func nextSessionEpoch(epoch int32) int32 {
	if epoch == math.MaxInt32 {
		return 1
	}
	return epoch + 1
}

// interrupt ends the wait of the poll in process. The caller holds mu.
func (s *session) interrupt() {
	if s.waiting != nil {
		s.waiting.Reset(0)
	}
}

// release ends the poll. The caller holds mu, which is unlocked.
func (s *session) release() {
	s.busy = false
	if s.closed {
		s.unwatch()
	}
	s.free.Broadcast()
	s.mu.Unlock()
}

// unwatch ends the interest in all partitions. The caller holds mu.
func (s *session) unwatch() {
	for _, e := range s.all {
		e.unwatch()
	}
	for _, e := range s.entries {
		e.unwatch()
	}
}

// close ends the session; the poll in process fails.
func (s *session) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.busy {
		s.interrupt() // and release unwatches
	} else {
		s.unwatch()
	}
}

// update takes over what an incremental request changes. The caller holds mu.
func (s *session) update(f *Call) {
	if bound := f.bound(); bound != s.bound {
		s.rebind(f, bound)
	}
	reports := f.reports
	for i := range f.req.Topics {
		t := &f.req.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			key := Partition{t.Topic, t.TopicID, p.Partition}
			e := s.entries[key]
			if e == nil {
				n := newEntry(t, p, reports.next(p))
				e = &n
				s.entries[key] = e
				s.link(f, e)
				continue
			}
			e.set(p, reports.next(p))
			if s.privileged {
				// A follower drops a response that does not fit its log, and then sends its position. On an idle
				// partition nothing else would bring the high watermark again.
				e.forgetTold()
			}
			if e.watch != nil {
				s.watcher.Requeue(e.watch)
			}
		}
	}
	s.capacity = max(s.capacity, len(s.entries))
	found := false // whether one of the lost was forgotten
	for i := range f.req.ForgottenTopics {
		t := &f.req.ForgottenTopics[i]
		for _, p := range t.Partitions {
			found = s.forget(Partition{t.Topic, t.TopicID, p}) || found
		}
	}
	if found {
		s.lost = slices.DeleteFunc(s.lost, func(e *entry) bool { return !e.lost })
	}
	s.trim()
}

// bound is what the request's reader may see.
func (f *Call) bound() replication.Bound {
	bound := replication.BoundOf(f.replicaID, f.req.IsolationLevel)
	if f.onlyDue() {
		bound |= replication.BoundOnlyDue
	}
	return bound
}

// onlyDue says that delivery.delay.ms applies to the request's reader.
func (f *Call) onlyDue() bool { return f.replicaID < 0 && !f.from.IsLink && !f.from.ReadsWaiting }

// rebind makes the session watch another bound: a client that changes its
// isolation level, which none does between polls.
func (s *session) rebind(f *Call, bound replication.Bound) {
	s.bound = bound
	for _, e := range s.entries {
		if e.watch != nil {
			e.watch.Close()
			e.watch = s.watcher.Watch(e.part, bound, e)
		}
	}
}

// link finds the partition of an entry and watches it, or puts the entry among
// the lost.
func (s *session) link(f *Call, e *entry) {
	if err := e.find(f.engine, s.byID); err != nil {
		if !e.lost {
			e.lost = true
			s.lost = append(s.lost, e)
		}
		return
	}
	e.lost = false
	if e.watch == nil {
		e.watch = s.watcher.Watch(e.part, s.bound, e)
	}
}

// forget drops a partition. True: it was lost, and the caller has to take it out of
// s.lost, for all that are forgotten at once.
func (s *session) forget(key Partition) (lost bool) {
	e := s.entries[key]
	if e == nil {
		return false
	}
	delete(s.entries, key)
	e.unwatch()
	lost, e.lost = e.lost, false
	return lost
}
