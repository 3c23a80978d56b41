package replication

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
)

// A restore point needs the high watermarks of all brokers as of one moment. So every broker holds its high watermarks until all
// brokers do. No client can hear of a record above a held high watermark in that time. Whatever caused a record below the held
// high watermarks is therefore below them too, and no clock is involved.
//
// A hold visits no partition, so its length does not depend on their number. A partition saves its high watermark when it first
// wants to advance after the hold began, and any other partition still has the high watermark of that moment.
//
// The log start belongs to the same moment, and is saved in the same way. Kafka Streams deletes the records below the offset that it
// has committed, so a later log start would hide records that the restored group has not read.

// holdState has the current hold of a broker, from its beginning until its cuts are collected.
type holdState struct {
	current atomic.Pointer[Hold]
	count   atomic.Int64
	// lasted is the length of the last hold that has ended.
	lasted atomic.Int64
}

func (hs *holdState) load() *Hold {
	if hs == nil {
		return nil
	}
	return hs.current.Load()
}

// Hold is one stop of all high watermarks of a broker. Appends and replication continue.
type Hold struct {
	m      *Manager
	number int64
	image  *metadata.Image
	began  time.Time
	expiry *time.Timer

	// released is set under mu.
	released atomic.Bool
	mu       sync.Mutex
	waiting  []*Partition
}

// savedWatermark is a partition's high watermark at the beginning of a hold.
type savedWatermark struct {
	hold int64
	// offset is Unknown if the leadership began after the hold.
	offset int64
	waits  bool
}

// savedStart is a partition's log start at the beginning of a hold.
type savedStart struct{ hold, offset int64 }

// saveStart is called before a request raises the log start. The caller holds role.
func (l *leadership) saveStart(log *storage.Log) {
	h := l.env.holds.load()
	l.mu.Lock()
	defer l.mu.Unlock()
	if h != nil && l.savedStart.hold < h.number {
		l.savedStart = savedStart{hold: h.number, offset: log.LogStartOffset()}
	}
}

// Hold stops the high watermarks of all partitions that this broker leads, until Release is called or limit has passed. It
// replaces an earlier hold, which then has no cuts.
func (m *Manager) Hold(limit time.Duration) *Hold {
	h := &Hold{m: m, number: m.env.holds.count.Add(1), image: m.image.Load(), began: time.Now()}
	h.expiry = time.AfterFunc(limit, func() { h.release() })
	if earlier := m.env.holds.current.Swap(h); earlier != nil {
		earlier.Release()
	}
	return h
}

// LastHold is the length of the last hold that has ended, or 0 if there was none.
func (m *Manager) LastHold() time.Duration { return time.Duration(m.env.holds.lasted.Load()) }

// Image is the metadata that the broker had applied when the hold began, or nil if the broker had applied none.
func (h *Hold) Image() *metadata.Image { return h.image }

// Release lets the high watermarks advance again. It returns false if the hold had already ended.
func (h *Hold) Release() (held bool) {
	h.expiry.Stop()
	return h.release()
}

func (h *Hold) release() (held bool) {
	h.mu.Lock()
	if held = !h.released.Swap(true); held {
		h.m.env.holds.lasted.Store(int64(time.Since(h.began)))
	}
	waiting := h.waiting
	h.waiting = nil
	h.mu.Unlock()
	for _, p := range waiting {
		if p.role.TryRLock() {
			p.resume()
			continue
		}
		go func() { // the lock's holder may wait for a stalled disk, which must not delay the other partitions
			p.role.RLock()
			p.resume()
		}()
	}
	return held
}

// resume advances the high watermark after a hold. The caller has taken role shared, and resume unlocks it.
func (p *Partition) resume() {
	defer p.role.RUnlock()
	if l, err := p.leads(); err == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		l.advance()
	}
}

// unlessHeld returns the high watermark that the leader may have now, if it could otherwise have mark. The caller holds mu.
func (l *leadership) unlessHeld(mark int64) int64 {
	h := l.env.holds.load()
	if h == nil {
		return mark
	}
	current := l.watermark.Load()
	if l.saved.hold != h.number {
		l.saved = savedWatermark{hold: h.number, offset: current}
	}
	if mark == current || h.released.Load() {
		return mark
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.released.Load() {
		return mark
	}
	if !l.saved.waits {
		l.saved.waits, h.waiting = true, append(h.waiting, l.Partition)
	}
	return current
}

// missedHold says that a new leader has no cut in the current hold, which may be nil. Its high watermark came from the previous
// leader, which may have been released already.
func missedHold(h *Hold) savedWatermark {
	if h == nil {
		return savedWatermark{}
	}
	return savedWatermark{hold: h.number, offset: Unknown}
}

// Cut is the high watermark and the log start that a partition had during a hold.
type Cut struct {
	Partition   *Partition
	LeaderEpoch int32
	// Offset is Unknown if the leader did not know yet which records were committed.
	Offset int64
	// Start is the start of the local log. Retention may have raised it since the hold, but no request has.
	Start int64
}

// Cuts ends the hold, and returns the held offsets of the partitions that this broker has led since before the hold. It
// leaves out partitions in stalled log directories. ok is false if another hold has begun.
func (h *Hold) Cuts() (offsets []Cut, ok bool) {
	h.Release()
	for _, c := range Inspect(h.m.all(), func(p *Partition) (Cut, error) {
		if c, led := p.heldOffset(h); led {
			return c, nil
		}
		return Cut{}, kerr.NotLeaderForPartition
	}) {
		if c.Err == nil {
			offsets = append(offsets, c.Value)
		}
	}
	return offsets, h.m.env.holds.current.CompareAndSwap(h, nil)
}

func (p *Partition) heldOffset(h *Hold) (c Cut, led bool) {
	if p.Stalled() || !p.lockRoleUnlessStalled() {
		return c, false
	}
	defer p.role.RUnlock()
	l, err := p.leads()
	if err != nil {
		return c, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c = Cut{Partition: p, LeaderEpoch: p.state.leaderEpoch, Offset: p.watermark.Load(), Start: p.log.Load().LogStartOffset()}
	if l.savedStart.hold == h.number {
		c.Start = l.savedStart.offset
	}
	if l.saved.hold == h.number {
		c.Offset = l.saved.offset
	}
	if c.Offset == Unknown {
		return c, false
	}
	// The leader of a mirror partition has no epoch of its own, and its log may end below epochStart after a truncation.
	if c.Offset < min(l.epochStart, p.logEnd) {
		c.Offset = Unknown
	}
	return c, true
}

// Log returns the log in which the cut was taken. It fails once the leader epoch has changed. A caller that reads the log calls
// Log again afterwards, because a replica may truncate its log as soon as it follows.
func (c Cut) Log() (*storage.Log, error) {
	p := c.Partition
	if p.Stalled() || !p.lockRoleUnlessStalled() {
		return nil, errStalled
	}
	defer p.role.RUnlock()
	if p.state.leaderEpoch != c.LeaderEpoch {
		return nil, kerr.NotLeaderForPartition
	}
	return p.ledLog()
}
