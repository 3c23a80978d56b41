package reconcile

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// gateTimeout is how long writes wait for the inquiry about a transaction. After that they get a retriable
// error at once, so that a request for many partitions does not hold up its connection.
const gateTimeout = time.Second

// Gate implements driver.Gate. It needs no news of an election: a transaction that began before the
// leader's term is closed to writes until a coordinator has confirmed it.
type Gate struct {
	image func() *metadata.Image
	wake  chan struct{}

	mu        sync.Mutex
	confirmed map[openKey]bool
	// deadlines say until when writes wait, by their producer.
	deadlines  map[int64]time.Time
	unverified unverifiedPartitions
	// progress is closed and replaced when a transaction was confirmed or ended.
	progress chan struct{}
}

// openKey names an open transaction during one term of its partition's leader.
type openKey struct {
	partition             *replication.Partition
	term                  int32
	producer, firstOffset int64
}

// unverifiedPartitions are the partitions whose inherited transactions need an inquiry. Each has a set of further producers
// that need an inquiry.
type unverifiedPartitions map[*replication.Partition]map[int64]bool

func (d unverifiedPartitions) add(p *replication.Partition, producers ...int64) {
	if d[p] == nil {
		d[p] = map[int64]bool{}
	}
	for _, id := range producers {
		d[p][id] = true
	}
}

// NewGate returns a gate, which opens only while a Reconciler runs.
func NewGate(image func() *metadata.Image) *Gate {
	return &Gate{
		image: image, wake: make(chan struct{}, 1), progress: make(chan struct{}),
		confirmed: map[openKey]bool{}, deadlines: map[int64]time.Time{}, unverified: unverifiedPartitions{},
	}
}

var errUnconfirmed = fmt.Errorf("%w: the producer's open transaction is being compared with its coordinator", kerr.CoordinatorLoadInProgress)

// Admit implements driver.Gate.
func (g *Gate) Admit(ctx context.Context, p *replication.Partition, producer runtime.Producer, oldest int16) error {
	// progress is taken before the state is read that decides to wait for it.
	var progress <-chan struct{}
	var timeout <-chan time.Time
	for {
		s, term, err := p.Producer(producer.ID)
		if err != nil {
			return err
		}
		if s.ProducerEpoch > producer.Epoch && isTransactional(s) {
			// The log rejects the write. Its sender is fenced, unless the coordinator has lost that epoch.
			g.requestInquiry(p, producer.ID)
			return nil
		}
		open, inherited := s.TxnStartOffset >= 0, s.TxnStartOffset < term.Start
		if !open || s.ProducerEpoch >= oldest && (!inherited || g.isConfirmed(openKey{p, term.Epoch, producer.ID, s.TxnStartOffset})) || !isOwn(g.image(), p) {
			return nil
		}
		if progress == nil {
			g.requestInquiry(p, producer.ID)
			timeout = time.After(g.timeLeft(producer.ID))
		} else {
			select {
			case <-progress:
			case <-timeout:
				return errUnconfirmed
			case <-ctx.Done():
				return errUnconfirmed
			}
		}
		progress = g.nextProgress()
	}
}

// isOwn tells whether this cluster's coordinators end the transactions of a partition, and not a link.
func isOwn(img *metadata.Image, p *replication.Partition) bool {
	t := img.TopicByID(p.TopicID())
	return !img.Link().HoldsLogs() && (t == nil || !img.IsShadow(t))
}

func (g *Gate) timeLeft(producer int64) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, ok := g.deadlines[producer]; !ok {
		g.deadlines[producer] = time.Now().Add(gateTimeout)
	}
	return time.Until(g.deadlines[producer])
}

func (g *Gate) nextProgress() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.progress
}

// changed wakes the writes that wait.
func (g *Gate) changed() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.progress)
	g.progress = make(chan struct{})
}

func (g *Gate) isConfirmed(k openKey) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.confirmed[k]
}

func (g *Gate) confirm(k openKey) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.confirmed[k] = true
}

// truncated returns those of a partition's open transactions that belong in txn.Evidence.Truncated. With
// transaction.version 0 there are none: its records have no room for receipts, so every crash would fence producers.
func (g *Gate) truncated(p *replication.Partition, open []txn.Open, term replication.Term) (all []txn.Open) {
	for _, o := range open {
		if o.FirstOffset < term.RecoveredEnd && !g.isConfirmed(openKey{p, term.Epoch, o.ProducerID, o.FirstOffset}) && g.image().Features()["transaction.version"] > 0 {
			all = append(all, o)
		}
	}
	return all
}

// forgetEnded keeps the confirmations of the transactions that are still open.
func (g *Gate) forgetEnded(open map[openKey]bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.confirmed, func(k openKey, _ bool) bool { return !open[k] })
}

// resetDeadlines lets writes wait again, once no inquiry is left unanswered.
func (g *Gate) resetDeadlines() {
	g.mu.Lock()
	defer g.mu.Unlock()
	clear(g.deadlines)
}

// requestInquiry asks for an inquiry about a partition. It does not block.
func (g *Gate) requestInquiry(p *replication.Partition, producers ...int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.unverified.add(p, producers...)
	signal(g.wake)
}

// takeUnverified moves all unverified partitions to d.
func (g *Gate) takeUnverified(d unverifiedPartitions) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for p, producers := range g.unverified {
		d.add(p, sortedKeys(producers)...)
	}
	g.unverified = unverifiedPartitions{}
}
