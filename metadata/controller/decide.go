package controller

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
)

// defaultRetryDelay is how long the decision loop waits after an error of the store.
const defaultRetryDelay = 100 * time.Millisecond

// fullDelay is how long it waits for a store that is full.
const fullDelay = time.Second

// errConflict says that a transaction's compares did not hold: the decision
// was made on an image that is no longer true.
var errConflict = errors.New("controller: metadata changed meanwhile")

// errReplaced is the NOT_CONTROLLER for a request of which this node may have written a part while it was the controller.
var errReplaced = fmt.Errorf("%w: replaced while writing", kerr.NotController)

// request is one call that waits for the decision loop.
type request struct {
	ctx context.Context
	// decide makes the plans for the request on an image, and keeps the
	// results for when they are in the store. It may be called again, on a
	// later image; retried says that the plans of an earlier call may have
	// been carried out without our learning of it. ok says that no part of
	// the request was answered with an error.
	decide func(img *metadata.Image, retried bool) (plans []metadata.Plan, ok bool)
	// done receives the decision once the plans are in the store.
	done    chan decided
	retried bool
	// attempted says that this node has tried to write the plans.
	attempted bool
	// elects says that the plans change what elections depend on.
	elects bool
	// rejected says that the request has got an error as its response.
	rejected bool
}

// decided is what became of a request: an error, or the revision of an image that
// shows what was done.
type decided struct {
	revision int64
	err      error
}

// sweepState remembers of which brokers all partitions were swept, and in which time of office.
type sweepState struct {
	seen  metadata.Seen
	fence int64
}

// submit queues a request for the decision loop and waits for it. It returns the
// revision of an image that shows what was done.
func (c *Controller) submit(r *request) (int64, error) {
	r.done = make(chan decided, 1)
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return 0, kerr.BrokerNotAvailable
	}
	c.queue = append(c.queue, r)
	c.mu.Unlock()
	c.signal()
	select {
	case d := <-r.done:
		return d.revision, d.err
	case <-r.ctx.Done():
		// The loop may be at it, so that the outcome is open.
		return 0, kerr.RequestTimedOut
	}
}

// takeQueue returns the requests that are still waited for.
func (c *Controller) takeQueue() []*request {
	c.mu.Lock()
	defer c.mu.Unlock()
	var taken []*request
	for _, r := range c.queue {
		if r.ctx.Err() == nil {
			taken = append(taken, r)
		}
	}
	c.queue = nil
	return taken
}

// putBack returns requests that were not answered to the head of the queue.
func (c *Controller) putBack(rs []*request) {
	rs = slices.DeleteFunc(slices.Clone(rs), func(r *request) bool { return r.rejected })
	if len(rs) == 0 {
		return
	}
	c.mu.Lock()
	c.queue = append(rs, c.queue...)
	c.mu.Unlock()
	c.signal()
}

func (c *Controller) failQueue() {
	for _, r := range c.takeQueue() {
		r.done <- decided{err: kerr.BrokerNotAvailable}
	}
}

// decisionLoop keeps this node present and, while it is the controller, makes
// the metadata what requests and the state of the brokers ask for. Every turn
// looks at the newest image and does what it finds to do; nothing is
// remembered that the image does not say, but for how long brokers have been up, so
// that a turn that failed, or that another controller left unfinished, is simply done
// again.
func (c *Controller) decisionLoop() {
	var rebalance <-chan time.Time
	var timer *time.Timer
	if c.opts.RebalanceInterval > 0 {
		timer = time.NewTimer(c.opts.RebalanceInterval)
		defer timer.Stop()
		rebalance = timer.C
	}
	for {
		var lost <-chan struct{}
		if c.session.lost != nil {
			lost = c.session.lost
		}
		select {
		case <-c.wake:
		case <-lost:
		case <-rebalance:
			c.rebalance = true
		case <-c.ctx.Done():
			return
		}
		err := c.turn()
		if err == nil {
			c.writePendingSince.Store(nil) // a write that timed out is no longer needed
		}
		if c.rebalanceIn > 0 {
			timer.Reset(c.rebalanceIn)
			c.rebalanceIn = 0
		}
		switch {
		case c.ctx.Err() != nil:
			return
		case errors.Is(err, errConflict):
			c.signal()
		case errors.Is(err, metadata.ErrLeaseNotFound):
			// Who keeps the lease alive finds out only when it is to be renewed.
			c.endSession()
			c.signal()
		case errors.Is(err, metadata.ErrLeaderChanged):
			c.log.Info().Err(err).Msg("writing metadata again")
			c.signal()
		case errors.Is(err, metadata.ErrNoSpace):
			c.noteFull(err)
			c.pause(fullDelay)
			c.signal()
		case errors.Is(err, metadata.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded):
			c.log.Warn().Err(err).Msg("the metadata store did not respond in time; trying again")
			c.pause(c.retryDelay)
			c.signal()
		case err != nil:
			c.log.Error().Err(err).Msg("metadata store")
			c.pause(c.retryDelay)
			c.signal()
		}
	}
}

// turn does all there is to do on the newest image and what follows from it. That
// image has what the turn before wrote, also if it ended with an error.
func (c *Controller) turn() error {
	if err := c.ensureSession(); err != nil {
		return err
	}
	img, err := c.awaitRevision(c.lastWrite)
	if err != nil {
		return err
	}
	for {
		changes := c.presenceChanges(img)
		if len(changes) == 0 {
			break
		}
		next, err := c.commit(img, changes)
		if err != nil {
			return err
		}
		img = next
	}
	c.arrivals.note(img.Brokers(), time.Now())
	img, active, err := c.ensureElected(img)
	if err != nil {
		return err
	}
	if !active {
		c.inquiry.forget()
		c.validationTracked = nil
		if c.rebalance {
			c.rebalance, c.rebalanceIn = false, c.opts.RebalanceInterval
		}
		return c.rejectQueue(img)
	}
	if img, err = c.tendBrokers(img); err != nil {
		return err
	}
	if c.rebalance {
		plans, again := c.giveBack(img, time.Now())
		if len(plans) > 0 {
			c.log.Info().Int("partitions", len(plans)).Msg("giving partitions back to their preferred leaders")
		}
		if img, err = c.carryOut(img, plans, c.brokersNeedTending); err != nil {
			return err
		}
		c.rebalance, c.rebalanceIn = false, again
	}
	if unneeded := append(metadata.Orphans(img), metadata.ForgetOldDeletions(img)...); len(unneeded) > 0 {
		if img, err = c.commitAll(img, unneeded); err != nil {
			return err
		}
	}
	tracked := img
	if img, err = c.carryOut(img, metadata.TrackValidation(c.validationTracked, img, &c.env), c.brokersNeedTending); err != nil {
		return err
	}
	c.validationTracked = tracked
	return c.serveQueue(img)
}

// ensureElected stands for election if there is no controller, and says whether
// this node is it.
func (c *Controller) ensureElected(img *metadata.Image) (*metadata.Image, bool, error) {
	s := &c.session
	if c.opts.BrokerOnly {
		return img, false, nil
	}
	self := metadata.Candidate{
		ID: c.opts.NodeID, Incarnation: c.opts.Incarnation, Address: c.opts.Address, ACLLimits: c.opts.ACLLimits,
		DefaultReplicationFactor: c.opts.Settings.DefaultReplicationFactor,
	}
	if changes := self.Elect(img, s.lease); !c.standsAside(img) && changes != nil {
		next, err := c.commit(img, changes)
		if err != nil {
			return img, false, err
		}
		img = next
	}
	// We are what the store says we are, even if the answer to our own
	// election was lost.
	was := s.fence
	s.fence = 0
	if c.isElected(img) {
		s.fence = img.ControllerFence()
	}
	if s.fence != 0 && s.fence != was {
		c.log.Info().Int32("epoch", img.ControllerEpoch()).Msg("elected controller")
	}
	return img, s.fence != 0, nil
}

// tendBrokers fences brokers, one at a time, and grants and unfences those that wait, each
// time followed by what it means for the partitions.
func (c *Controller) tendBrokers(img *metadata.Image) (*metadata.Image, error) {
	awaited := func(id int32) bool { return c.awaitsReturn(img, id) }
	for {
		c.forgetReturned(img)
		c.inquiry.forgetElected(img)
		if c.inquiry.takeDue(time.Now()) {
			c.swept = sweepState{}
		}
		if swept, changed := c.isSwept(img); !swept {
			if c.inquiry.open() {
				changed = nil // elections that wait are looked at as a whole
			}
			seen := img.Seen()
			next, err := c.commitAll(img, metadata.Sweep(img, c.envFor(img, changed), changed...))
			if err != nil {
				return img, err
			}
			img = next
			c.swept = sweepState{seen: seen, fence: c.session.fence}
			continue // the brokers may have changed meanwhile
		}
		plans := metadata.NextBrokerChanges(img, awaited)
		if len(plans) == 0 {
			c.reportTooOld(img)
			return img, nil
		}
		var err error
		if img, err = c.carryOut(img, plans, nil); err != nil {
			return img, err
		}
	}
}

// isSwept says whether the partitions were swept since we were elected and since the brokers
// changed. If they were only since we were elected, it names the brokers that changed.
func (c *Controller) isSwept(img *metadata.Image) (swept bool, changed []int32) {
	if c.swept.fence == 0 || c.swept.fence != c.session.fence {
		return false, nil
	}
	changed = c.swept.seen.Changed(img)
	return len(changed) == 0, changed
}

// rejectQueue rejects the requests that another node must decide. While there is no controller, the requests stay in the
// queue, because there will soon be one.
func (c *Controller) rejectQueue(img *metadata.Image) error {
	if img.ControllerID() < 0 {
		return nil
	}
	var done []*request
	for _, r := range c.takeQueue() {
		switch {
		case r.retried && c.wasDone(img, r):
			done = append(done, r)
		case r.attempted:
			r.done <- decided{err: errReplaced}
		default:
			r.done <- decided{err: kerr.NotController}
		}
	}
	if len(done) == 0 {
		return nil
	}
	if err := c.confirm(img); err != nil {
		c.putBack(done)
		return err
	}
	for _, r := range done {
		r.done <- decided{revision: img.ChangedAt()}
	}
	return nil
}

// wasDone says whether a request of which we did not learn the outcome was
// carried out. The image shows our successor's election, so that what is not in
// it by now never will be: our writes fail from there on.
func (c *Controller) wasDone(img *metadata.Image, r *request) bool {
	plans, ok := r.decide(img, true)
	return ok && changesNothing(plans)
}

// serveQueue decides on all queued requests, packs their plans into as few
// transactions as they fit, and answers when these are in the image. Requests that
// touch the same key wait for each other.
func (c *Controller) serveQueue(img *metadata.Image) error {
	queue := c.takeQueue()
	for len(queue) > 0 {
		round, rest, plans, err := c.decideWhileTending(img, queue)
		if errors.Is(err, errOvertaken) {
			c.putBack(queue)
			return nil
		}
		if slices.ContainsFunc(round, func(r *request) bool { return r.elects }) {
			c.swept = sweepState{}
			c.signal()
		}
		if err == nil && changesNothing(plans) {
			if err := c.confirm(img); err != nil {
				c.putBack(queue)
				return err
			}
		}
		if err == nil {
			img, err = c.carryOut(img, plans, c.brokersNeedTending)
		}
		if err != nil {
			for _, r := range round {
				// Also after a conflict: it may be with our own
				// transaction of which we did not learn.
				r.retried, r.attempted = true, true
			}
			c.putBack(queue)
			return err
		}
		for _, r := range round {
			if !r.rejected {
				r.done <- decided{revision: img.ChangedAt()}
			}
		}
		if queue = rest; c.swept.fence == 0 {
			c.putBack(queue) // the partitions are swept first: a lower min.insync.replicas may have outdated their ELRs
			return nil
		}
	}
	return nil
}

// decideRound decides on as many requests as do not touch the same keys, each
// on an image that has the effects of those before it.
func (c *Controller) decideRound(img *metadata.Image, queue []*request) (round, rest []*request, plans []metadata.Plan, err error) {
	touched := newTouched()
	var before []metadata.Change // of the request before, not yet in img
	for i, r := range queue {
		if img, err = img.With(before); err != nil {
			return round, nil, nil, err
		}
		made, _ := r.decide(img, r.retried)
		if touched.meets(made) {
			return round, queue[i:], plans, nil
		}
		if c.tooLarge(made) {
			r.rejected = true
			r.done <- decided{err: kerr.PolicyViolation}
			made = nil
		} else if c.exceedsQuota(made) {
			r.rejected = true
			r.done <- decided{err: errOverQuota}
			made = nil
		}
		before = nil
		for _, p := range made {
			before = append(append(before, p.Stage...), p.Commit...)
		}
		for _, ch := range before {
			touched.add(ch)
		}
		plans = append(plans, made...)
		round = queue[:i+1]
	}
	return round, nil, plans, nil
}

// tooLarge says whether a plan holds what no transaction can take. Retrying it
// would only hold up the others.
func (c *Controller) tooLarge(plans []metadata.Plan) bool {
	limits := c.opts.Store.Limits()
	for _, p := range plans {
		if (&packer{}).fitsPlan(limits, p.Guard, p.Commit) {
			continue
		}
		return true
	}
	return false
}

// touched is what the requests of a round write: keys, and all keys below a
// prefix where that is deleted. Prefixes end with a slash.
type touched struct {
	keys     map[string]bool
	prefixes map[string]bool
	above    map[string]bool // every prefix that a key is below
}

func newTouched() *touched {
	return &touched{keys: map[string]bool{}, prefixes: map[string]bool{}, above: map[string]bool{}}
}

func (t *touched) add(ch metadata.Change) {
	if ch.Kind == metadata.OpDeletePrefix {
		t.prefixes[ch.Key] = true
		return
	}
	t.keys[ch.Key] = true
	for p := range prefixesOf(ch.Key) {
		t.above[p] = true
	}
}

// meets says whether plans write or compare what was touched. A transaction
// takes neither a key twice nor a key beside the deletion of what is above it.
func (t *touched) meets(plans []metadata.Plan) bool {
	for _, p := range plans {
		for _, ch := range p.Stage {
			if t.has(ch.Op) {
				return true
			}
		}
		for _, ch := range p.Commit {
			if t.has(ch.Op) {
				return true
			}
		}
		for _, g := range p.Guard {
			if t.has(metadata.Op{Key: g.Key}) {
				return true
			}
		}
	}
	return false
}

func (t *touched) has(op metadata.Op) bool {
	if op.Kind == metadata.OpDeletePrefix {
		return t.prefixes[op.Key] || t.above[op.Key]
	}
	if t.keys[op.Key] {
		return true
	}
	for p := range prefixesOf(op.Key) {
		if t.prefixes[p] {
			return true
		}
	}
	return false
}

// prefixesOf are the prefixes of a key that end with a slash.
func prefixesOf(key string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i := range len(key) {
			if key[i] == '/' && !yield(key[:i+1]) {
				return
			}
		}
	}
}
