package controller

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

// When no replica of a partition is known to be complete, the controller asks the brokers for
// their logs. Only the elections of those partitions wait for the responses.

const (
	// logEndsPart is how many partitions a broker is asked for at a time: what nodes say
	// to each other is limited, and each answer is a sign that more will come.
	logEndsPart    = 1000
	logEndsTimeout = 2 * time.Second
	// logEndsPause is the time before a broker is asked again.
	logEndsPause = time.Second
)

// inquiry is what brokers say of their logs, for elections by log comparison.
type inquiry struct {
	// again is when an election has waited long enough for a broker that is not up; zero
	// for none that waits. It belongs to the decision loop.
	again time.Time
	timer *time.Timer

	mu sync.Mutex
	// heard says that there is something new in said.
	heard bool
	said  map[int32]*testimony
}

// testimony is what one process of a broker says. It may have other logs than the process
// before.
type testimony struct {
	epoch int64
	since time.Time // when the process was last asked for a further partition
	asked map[metadata.PartitionID]bool
	ends  map[metadata.PartitionID]ReplicaEnd
}

// due says whether partitions may be elected leaders now that had to wait.
func (q *inquiry) due(now time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dueLocked(now)
}

func (q *inquiry) dueLocked(now time.Time) bool {
	return q.heard || !q.again.IsZero() && !now.Before(q.again)
}

// takeDue reports the same as due, for a caller that then holds those elections.
func (q *inquiry) takeDue(now time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	due := q.dueLocked(now)
	q.heard = false
	return due
}

// open says whether elections wait for what a broker says, or for one that is not up.
func (q *inquiry) open() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !q.again.IsZero() || len(q.said) > 0
}

// envFor is what elections on an image know that follow from a change of brokers, or of
// anything if none are named. It has brokers asked where needed, and does not wait for them.
func (c *Controller) envFor(img *metadata.Image, changed []int32) *metadata.Env {
	c.arrivals.note(img.Brokers(), time.Now()) // some may have come in this turn
	c.inquiry.again = time.Time{}
	env := c.env
	env.Patience, env.RecoveryWait = c.waitsForBroker, c.recoveryWait
	env.LogEnds, env.LogEpochs = c.inquiry.ends(img, metadata.UncleanElectionsOn(img, &env, false, changed...), func(b *metadata.Broker, t *testimony, missing []metadata.PartitionID) {
		c.wg.Go(func() { c.hear(b, t, missing) })
	})
	return &env
}

// ends returns what is known about the partitions, and asks for the rest.
func (q *inquiry) ends(img *metadata.Image, wanted map[int32][]metadata.PartitionID, ask func(*metadata.Broker, *testimony, []metadata.PartitionID)) (metadata.LogEnds, metadata.LogEpochs) {
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.DeleteFunc(q.said, func(id int32, _ *testimony) bool { return wanted[id] == nil })
	ends, epochs := metadata.LogEnds{}, metadata.LogEpochs{}
	for id, partitions := range wanted {
		b := img.Broker(id)
		t := q.said[id]
		if t == nil || t.epoch != b.Epoch {
			t = &testimony{b.Epoch, time.Now(), map[metadata.PartitionID]bool{}, map[metadata.PartitionID]ReplicaEnd{}}
			if q.said == nil {
				q.said = map[int32]*testimony{}
			}
			q.said[id] = t
		}
		var missing []metadata.PartitionID
		for _, p := range partitions {
			if end, ok := t.ends[p]; ok {
				ends.Add(p, id, end.LogEnd)
				epochs.Add(p, id, end.Epochs)
			} else if !t.asked[p] {
				t.asked[p] = true
				missing = append(missing, p)
			}
		}
		if len(missing) > 0 {
			t.since = time.Now() // each election gets the whole timeout
			ask(b, t, missing)
		}
	}
	return ends, epochs
}

// askedSince returns when the running process of a broker was last asked for a further log.
func (q *inquiry) askedSince(id int32) (since time.Time, asked bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if t := q.said[id]; t != nil {
		return t.since, true
	}
	return time.Time{}, false
}

// forgetElected drops what brokers said of partitions that have a leader again: their logs
// change under it.
func (q *inquiry) forgetElected(img *metadata.Image) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for id, t := range q.said {
		for p := range t.asked {
			if topic := img.TopicByID(p.Topic); topic == nil || topic.Partitions[p.Partition].Leader != metadata.NoLeader {
				delete(t.asked, p)
				delete(t.ends, p)
			}
		}
		if len(t.asked) == 0 {
			delete(q.said, id)
		}
	}
}

// hear asks a broker for its logs, and again for those that an election still waits for.
func (c *Controller) hear(b *metadata.Broker, t *testimony, partitions []metadata.PartitionID) {
	for len(partitions) > 0 && c.ctx.Err() == nil {
		c.hearOnce(b, t, partitions)
		c.pause(logEndsPause)
		partitions = c.inquiry.unknown(b.ID, t, partitions)
	}
}

// unknown returns the partitions that have no leader yet, and of whose logs a broker told nothing.
func (q *inquiry) unknown(broker int32, t *testimony, partitions []metadata.PartitionID) []metadata.PartitionID {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.said[broker] != t {
		return nil
	}
	return slices.DeleteFunc(partitions, func(p metadata.PartitionID) bool { return t.ends[p].LogEnd != metadata.NoLog })
}

// forget ends all questions: another controller holds the elections now.
func (q *inquiry) forget() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.said = nil
}

// hearOnce asks a broker until it has answered. If it is up for as long as a session lasts and
// does not answer, as when a disk of it hangs, its replicas count as down.
func (c *Controller) hearOnce(b *metadata.Broker, t *testimony, partitions []metadata.PartitionID) {
	ctx, cancel := context.WithTimeout(c.ctx, c.opts.SessionTimeout)
	defer cancel()
	for {
		ends, err := c.logEndsOf(ctx, b.ID, partitions)
		if err != nil && ctx.Err() != nil {
			c.log.Warn().Err(err).Int32("broker", b.ID).Msg("a broker does not report its log end offsets; leader elections treat its replicas as down")
			ends = append(ends, slices.Repeat([]ReplicaEnd{{LogEnd: metadata.NoLog}}, len(partitions)-len(ends))...)
		}
		c.inquiry.mu.Lock()
		for i, end := range ends {
			if before, said := t.ends[partitions[i]]; t.asked[partitions[i]] && (!said || end.LogEnd != before.LogEnd) {
				t.ends[partitions[i]], c.inquiry.heard = end, true
			}
		}
		c.inquiry.mu.Unlock()
		c.signal()
		if partitions = partitions[len(ends):]; len(partitions) == 0 {
			return
		}
		_ = backoff.Sleep(ctx, logEndsPause)
	}
}

// logEndsOf asks a broker how far its logs go. With an error it returns what it learned
// before, in order.
func (c *Controller) logEndsOf(ctx context.Context, broker int32, partitions []metadata.PartitionID) (ends []ReplicaEnd, err error) {
	for part := range slices.Chunk(partitions, logEndsPart) {
		said, err := c.askLogEnds(ctx, broker, logEndsArgs{part})
		switch {
		case errors.Is(err, kerr.UnsupportedVersion), errors.Is(err, kerr.ClusterAuthorizationFailed):
			said = make([]ReplicaEnd, len(part)) // it never will
		case err != nil:
			return ends, err
		case len(said) != len(part):
			return ends, rpc.ErrNoResponse
		}
		for _, end := range said {
			if end.Lost {
				end.LogEnd = metadata.LostLog
			} else if !end.Known {
				end.LogEnd = metadata.NoLog
			}
			ends = append(ends, end)
		}
	}
	return ends, nil
}

func (c *Controller) askLogEnds(ctx context.Context, broker int32, args logEndsArgs) ([]ReplicaEnd, error) {
	switch {
	case broker == c.opts.NodeID:
		return c.handleLogEnds(ctx, args)
	case c.opts.Call == nil:
		return nil, kerr.UnsupportedVersion
	}
	ctx, cancel := context.WithTimeout(ctx, logEndsTimeout)
	defer cancel()
	return logEndsCall.Ask(ctx, c.calls, broker, args)
}

// gatherLogEnds asks all brokers once, for unclean elections that somebody asked for.
func (c *Controller) gatherLogEnds(ctx context.Context) (metadata.LogEnds, metadata.LogEpochs) {
	known, epochs := metadata.LogEnds{}, metadata.LogEpochs{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for broker, partitions := range metadata.UncleanElections(c.newest.load(), &c.env, true) {
		wg.Go(func() {
			ends, err := c.logEndsOf(ctx, broker, partitions)
			if err != nil {
				c.log.Warn().Err(err).Int32("broker", broker).Msg("a broker does not report its log end offsets")
			}
			mu.Lock()
			defer mu.Unlock()
			for i, end := range ends {
				known.Add(partitions[i], broker, end.LogEnd)
				epochs.Add(partitions[i], broker, end.Epochs)
			}
		})
	}
	wg.Wait()
	return known, epochs
}
