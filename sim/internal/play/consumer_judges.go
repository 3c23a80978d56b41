package main

import (
	"cmp"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/sim/internal/excuse"
)

// watermarks are what a leader said of a partition, in a response that arrived at some time.
type watermarks struct {
	leader              leadership
	at                  time.Time
	start, stable, high int64
}

func (w watermarks) String() string {
	return fmt.Sprintf("start %d, last stable offset %d, high watermark %d", w.start, w.stable, w.high)
}

func (w watermarks) behind(other watermarks) bool {
	return w.start < other.start || w.stable < other.stable || w.high < other.high
}

// marksSource is a leader, or one replica in one cluster. The brokers of a link's two clusters have the same ids.
type marksSource struct {
	leadership
	replicaIn *cluster
}

func (c *consumer) marksFrom(l leadership) marksSource {
	if c.AnyReplica {
		return marksSource{l, c.cluster()}
	}
	return marksSource{leadership: l}
}

// portion is what a response has of a partition.
type portion struct{ batches, bytes int }

// judgeMarks wants no watermark to move back within a leader epoch.
func (c *consumer) judgeMarks(p *partition, now watermarks, asked time.Time) {
	if c.AnyReplica {
		p.marks[c.marksFrom(now.leader)] = now
		return
	}
	if c.told != nil {
		c.told[p] = now
	}
	before := p.marks[c.marksFrom(now.leader)]
	restarts := c.readsShadows() && (p.topic.kind == compacted || before.start == before.high)
	if excuse.Check("P17 watermarks only rise").Unless("restarted mirror", restarts).Fails(now.behind(before) && before.at.Before(asked)) {
		c.s.failf("P17 watermark order: in epoch %d, %v had %v, and then %v", now.leader.epoch, p, before, now)
	}
	if restarts || !now.behind(before) {
		p.marks[c.marksFrom(now.leader)] = now
	}
}

// readableEnd is an offset up to which a broker can serve the consumer now. A follower's watermarks may lag, and may move back.
func (c *consumer) readableEnd(p *partition, from leadership) int64 {
	switch told := p.marks[c.marksFrom(from)]; {
	case c.AnyReplica && time.Since(told.at) > newsTime:
		return 0
	case c.Committed:
		return told.stable
	case c.AnyReplica:
		return told.high
	}
	return p.End()
}

// upToDate wants a consumer to have heard what others have. A fetch session leaves out only partitions that have not changed.
func (c *consumer) upToDate(p *partition) error {
	if told, ok := c.told[p]; ok && c.cluster().stillLeads(p, told.leader) && told.behind(p.marks[c.marksFrom(told.leader)]) {
		return fmt.Errorf("fetch session: %s has heard %v of %v, and others %v", c, told, p, p.marks[c.marksFrom(told.leader)])
	}
	return nil
}

// judgeSession wants a full response to have all partitions, and an incremental one to be of the same session.
func (c *consumer) judgeSession(session *fetchSession, resp *kmsg.FetchResponse, wanted int) {
	got := 0
	for _, t := range resp.Topics {
		got += len(t.Partitions)
	}
	if session.id == 0 && got != wanted && resp.ThrottleMillis == 0 {
		c.s.failf("fetch session: %s asked for %d partitions, and a full response has %d", c, wanted, got)
	}
	if session.id != 0 && resp.SessionID != session.id && resp.SessionID != 0 {
		c.s.failf("fetch session: %s went on with session %d, and got a response of session %d", c, session.id, resp.SessionID)
	}
}

// repeatEpoch sends the epoch of the session's last request again, as a request does that arrives late.
func (c *consumer) repeatEpoch(broker int32, session *fetchSession) {
	late := fetchSession{id: session.id, epoch: session.epoch - 1, told: session.told}
	if late.epoch < 1 {
		return
	}
	resp, err := ask[*kmsg.FetchResponse](c.client, broker, c.request(&late, session.told))
	if err == nil && c.expect(resp, resp.ErrorCode, kerr.InvalidFetchSessionEpoch) == nil {
		c.s.failf("fetch session: broker %d served epoch %d of %s twice", broker, late.epoch, c)
	}
}

// judgeLimits lets only a single batch exceed the limits of a request.
func (c *consumer) judgeLimits(served map[*partition]portion) {
	var all portion
	for p, got := range served {
		if got.batches > 1 && got.bytes > int(c.PartitionBytes) {
			c.s.failf("fetch limit: %s got %d bytes of %v in %d batches, and permits %d", c, got.bytes, p, got.batches, c.PartitionBytes)
		}
		all.batches, all.bytes = all.batches+got.batches, all.bytes+got.bytes
	}
	if all.batches > 1 && all.bytes > int(c.MaxBytes) {
		c.s.failf("fetch limit: %s got %d bytes in %d batches, and permits %d", c, all.bytes, all.batches, c.MaxBytes)
	}
}

// judgeTurns wants a session to serve its partitions in turn, when a response has no room for all. A partition whose
// records have to come from the bucket misses its turns meanwhile.
func (c *consumer) judgeTurns(session *fetchSession, served map[*partition]portion, readable map[*partition]int64, asked time.Time) {
	if session.id == 0 {
		return
	}
	waiting := map[*partition]passedOver{}
	for p, at := range session.told {
		next := p.Owed(at.offset, readable[p])
		if p.topic.kind != plain || next == nil || !next.Known.Before(asked) || served[p].batches > 0 {
			continue
		}
		w := cmp.Or(session.passedOver[p], passedOver{since: asked})
		w.count(len(session.told))
		if waiting[p] = w; w.tooLong(p, len(session.told)) {
			c.s.failf("held back: %s got %d answers in a row without the backlog of %v, in %v", c, w.responses, p, time.Since(w.since))
		}
	}
	session.passedOver = waiting
}

func mostMissedTurns(inSession int) int { return 2*inSession + 2 }

// count notes one more response. A request with a small limit starts only one load, so a long pause of the consumer is worth only one turn.
func (w *passedOver) count(inSession int) {
	w.responses++
	w.loadTime += min(time.Since(cmp.Or(w.last, w.since)), bucketReadTime/time.Duration(mostMissedTurns(inSession)))
	w.last = time.Now()
}

// tooLong tells whether a partition has missed its turn in a session. Other partitions are served while its records come from the bucket.
func (w *passedOver) tooLong(p *partition, inSession int) bool {
	return w.responses > mostMissedTurns(inSession) && (!p.topic.tiered || w.loadTime > bucketReadTime)
}
