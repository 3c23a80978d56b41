package main

import (
	"cmp"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/excuse"
	"github.com/gregor-broker/gregor/sim/internal/judge"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

const shareWait = 3 * time.Second

// notHeld are the errors for records that a member no longer holds. As in Kafka, the second is for offsets that the leader has
// not delivered since it loaded the group's state.
var notHeld = []*kerr.Error{kerr.InvalidRecordState, kerr.InvalidRequest}

// shareMember accepts, releases and rejects single records, renews locks, and lets some run out.
type shareMember struct {
	*client
	deployment
	group    *shareGroup
	id       string
	epoch    int32
	assigned []*partition
	// lives counts how often it has lost its place in the group.
	lives int

	version              int16
	minBytes, maxRecords int32
	// exact asks for no more than maxRecords. piggybacks sends acknowledgements with the next fetch.
	exact, piggybacks bool
}

// shareSession is a member's session with one broker. It has a connection of its own, with which it ends.
type shareSession struct {
	*client
	member        *shareMember
	broker, epoch int32
	led           map[*partition]leadership
	over          bool
	// lives is the member's count at the last fetch.
	lives int
	// owes says that the broker may keep records for the session that the member will not acknowledge.
	owes bool
	// held has what the last response delivered. prompt says that the member has not paused since.
	held   map[*partition][]*judge.Delivery
	prompt bool
	// stable has the last stable offsets before the last fetch.
	stable map[*partition]int64
	// recalled has the partitions that awaited a handover before the last fetch.
	recalled map[*partition]bool
	// overdue has a record for which the last fetch was not woken.
	overdue map[*partition]*judge.Record
	// passedOver counts the answers in a row that served other partitions, while a partition had a backlog.
	passedOver map[*partition]passedOver
}

func (g *shareGroup) startMember(name string) {
	m := &shareMember{
		client: g.s.newClient(name), group: g, id: rand.Text(), version: pick[int16](1, 2, 2),
		minBytes: pick[int32](1, 2000), maxRecords: pick[int32](3, 500, 500), exact: oneIn(3), piggybacks: oneIn(2),
	}
	g.s.mayMeter(m.client)
	g.members = append(g.members, m)
	go func() {
		var b backoff
		for {
			m.followDeployment(m.leave)
			if !m.s.settling && oneIn(50) {
				m.restart()
			}
			if !b.after(m.heartbeat()) {
				m.rest(memberBeat)
			}
		}
	}()
	for _, broker := range g.s.brokers() {
		as := g.s.newClient(name)
		as.leaders = m.leaders
		go m.follow(as, broker.id)
	}
}

func (m *shareMember) heartbeat() error {
	resp, err := m.shareHeartbeat(m.group.name, m.id, m.epoch, m.group.topic.name)
	if isAny(err, expelled...) {
		m.epoch, m.assigned, m.lives = 0, nil, m.lives+1
	}
	if err != nil {
		return err
	}
	if m.epoch = resp.MemberEpoch; resp.Assignment != nil {
		m.assigned = nil
		for _, t := range resp.Assignment.TopicPartitions {
			for _, index := range t.Partitions {
				if t.TopicID == m.group.topic.id {
					m.assigned = append(m.assigned, m.s.partitionOf(m.group.topic, index))
				}
			}
		}
	}
	return nil
}

func (c *client) shareHeartbeat(group, id string, epoch int32, topic string) (*kmsg.ShareGroupHeartbeatResponse, error) {
	resp, err := askCoordinator[*kmsg.ShareGroupHeartbeatResponse](c, coordinatorKey{ofGroup, group}, &kmsg.ShareGroupHeartbeatRequest{
		Version: 1, GroupID: group, MemberID: id, MemberEpoch: epoch, SubscribedTopicNames: []string{topic},
	})
	if err != nil {
		return nil, err
	}
	handled := expelled
	if c.s.Tiny.Has("group.share.max.size") {
		handled = append(slices.Clone(handled), kerr.GroupMaxSizeReached)
	}
	return resp, c.expect(resp, resp.ErrorCode, handled...)
}

// leave unsubscribes. The member's sessions and connections stay.
func (m *shareMember) leave() {
	m.epoch, m.assigned, m.lives = 0, nil, m.lives+1
	_, _ = m.shareHeartbeat(m.group.name, m.id, -1, m.group.topic.name) // else its session runs out
}

// restart kills the member, and lets it join under a new id.
func (m *shareMember) restart() {
	m.kill()
	m.id, m.epoch, m.assigned, m.lives = rand.Text(), 0, nil, m.lives+1
	m.rest(world.UpTo(time.Second))
}

func (m *shareMember) follow(as *client, broker int32) {
	session := &shareSession{over: true}
	var b backoff
	for {
		if !m.s.settling && oneIn(25) {
			m.s.nap(world.UpTo(time.Minute))
			session.prompt = false
		}
		led := as.ledBy(broker, m.assigned)
		if !session.over && len(session.held) > 0 && (!m.piggybacks || !maps.Equal(led, session.led) || oneIn(5)) {
			session.over = b.after(session.acknowledge())
			session.abandonIfOver()
			continue
		}
		if session.owes && m.group.Defaults && len(session.held) == 0 {
			// A queue keeps them while the member lives, so the member ends its session as a client does that unsubscribes.
			session.over = true
			if session.owes = len(led) == 0 && b.after(session.sendClose()); session.owes {
				continue
			}
		}
		if len(led) == 0 {
			world.Sleep(memberBeat / 2)
			continue
		}
		if session.over || !maps.Equal(led, session.led) {
			session.close()
			session = &shareSession{client: as, member: m, broker: broker, led: led, passedOver: map[*partition]passedOver{}}
		}
		err := session.fetch()
		session.over = err != nil
		session.abandonIfOver()
		b.after(err)
	}
}

// close ends a session that works. Otherwise the next session of the member replaces it.
func (s *shareSession) close() {
	if !s.over && oneIn(2) {
		s.over = true
		_ = s.sendClose() // the next session does the same
	}
	s.over = true
}

func (s *shareSession) sendClose() error {
	_, err := ask[*kmsg.ShareAcknowledgeResponse](s.client, s.broker, &kmsg.ShareAcknowledgeRequest{
		Version: s.member.version, GroupID: &s.member.group.name, MemberID: &s.member.id, ShareSessionEpoch: -1,
	})
	return err
}

func (s *shareSession) abandonIfOver() {
	if s.over {
		s.owes, s.held = true, nil
	}
}

func (s *shareSession) fetch() error {
	m, g := s.member, s.member.group
	req := &kmsg.ShareFetchRequest{
		Version: m.version, GroupID: &g.name, MemberID: &m.id, ShareSessionEpoch: s.epoch, MaxWaitMillis: millis(shareWait),
		MinBytes: m.minBytes, MaxBytes: 1 << 20, MaxRecords: m.maxRecords, BatchSize: m.maxRecords, Topics: []kmsg.ShareFetchRequestTopic{{TopicID: g.topic.id}},
	}
	if m.exact {
		req.ShareAcquireMode = 1
	}
	sent, prompt := s.held, s.prompt
	s.stable, s.recalled = map[*partition]int64{}, map[*partition]bool{}
	for p := range s.led {
		s.recalled[p] = s.isRecalled(p)
		if h, _ := s.cluster().historyOf(metadata.PartitionID{Topic: p.topic.id, Partition: p.index}); h != nil && h.losses == 0 {
			s.stable[p] = h.stable
		}
		part := kmsg.ShareFetchRequestTopicPartition{Partition: p.index}
		for _, a := range s.decide(sent[p], false) {
			part.AcknowledgementBatches = append(part.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(a))
		}
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, part)
	}
	s.held, s.prompt, s.epoch, s.lives = map[*partition][]*judge.Delivery{}, true, s.epoch+1, m.lives
	asked, paused := time.Now(), time.Until(s.throttled[s.broker])
	resp, err := ask[*kmsg.ShareFetchResponse](s.client, s.broker, req)
	if err != nil && !errors.Is(err, errNotSent) {
		for p := range s.led {
			g.queue(p).Unanswered(time.Now())
		}
	}
	if err == nil {
		err = s.expect(resp, resp.ErrorCode)
	}
	if err != nil {
		return err
	}
	waited := time.Since(asked) >= shareWait+max(0, paused)
	s.noteOverdue(asked, waited)
	for _, rt := range resp.Topics {
		for _, rp := range rt.Partitions {
			p := m.s.partitionOf(g.topic, rp.Partition)
			s.confirm(p, sent[p], prompt, s.expect(resp, rp.AcknowledgeErrorCode, notHeld...))
			err = errors.Join(err, s.expect(resp, rp.ErrorCode))
			s.take(p, &rp, asked)
		}
	}
	if muted := time.Duration(resp.ThrottleMillis) * time.Millisecond; len(s.held) > 0 && muted >= g.Lock && m.s.upgraded() {
		m.s.failf("P29 acknowledged record: %s is throttled for %v, so its locks end before it can acknowledge", m, muted)
	}
	if err == nil {
		s.judgeService(asked, waited)
	}
	return err
}

// noteOverdue finds the records for which a fetch should have been woken, because they became due a second before the end of its wait.
// It comes before the deliveries are noted, because the broker looks for records once more when the wait is over.
func (s *shareSession) noteOverdue(asked time.Time, waited bool) {
	s.overdue = map[*partition]*judge.Record{}
	if waited && s.member.minBytes == 1 {
		for p := range s.led {
			s.overdue[p] = s.member.group.queue(p).Overdue(asked.Add(shareWait - time.Second))
		}
	}
}

func (s *shareSession) take(p *partition, rp *kmsg.ShareFetchResponseTopicPartition, asked time.Time) {
	if len(rp.AcquiredRecords) == 0 {
		return
	}
	m, lives := s.member, s.member.lives
	if m.group.Defaults { // the lock of a queue needs the membership
		lives = s.lives
	}
	m.s.tracef("    %s: acquired %v of %v from broker %d", m, rp.AcquiredRecords, p, s.broker)
	reading := judge.Reading{Sparse: true, Now: time.Now()}
	m.s.check(p, p.Read(&reading, rp.Records))
	led := func() bool { return s.calmSince(asked) && s.cluster().stillLeads(p, s.led[p]) }
	locked := func() bool { return !s.over && m.lives == lives && led() }
	trustedUntil, replaced := m.s.trustedUntil(asked), !s.cluster().stillLeads(p, s.led[p])
	if m.s.Link == nil && !replaced {
		trustedUntil = asked
	}
	for _, a := range rp.AcquiredRecords {
		for offset := a.FirstOffset; offset <= a.LastOffset; offset++ {
			r := p.At(offset)
			if r == nil { // a marker, which is acknowledged as a gap
				s.held[p] = append(s.held[p], &judge.Delivery{Offset: offset})
				continue
			}
			if !slices.Contains(reading.Got, r) {
				m.s.failf("P29 left out: %s acquired %v of %v, which the answer lacks", m, r, p)
			}
			d := &judge.Delivery{Offset: offset, Count: a.DeliveryCount, Asked: asked, Got: time.Now(), Locked: locked, Led: led, LockedSince: asked, Replaced: replaced}
			m.s.check(m.name+" of "+p.String(), m.group.queue(p).Deliver(d, trustedUntil))
			s.held[p] = append(s.held[p], d)
		}
	}
}

type acknowledgement = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

// decide gives each record a verdict, or none, so that its lock runs out. With renew it asks for more time for all.
func (s *shareSession) decide(held []*judge.Delivery, renew bool) (batches []acknowledgement) {
	mixed := !s.s.settling && oneIn(3)
	for _, d := range held {
		verdict := judge.Accept
		switch {
		case renew:
			verdict = judge.Renew
		case d.Count == 0:
			verdict = judge.Gap
		case s.failsAt(d):
			verdict = judge.Release
		case mixed && oneIn(8):
			s.owes = true
			continue
		case mixed:
			verdict = pick(judge.Accept, judge.Accept, judge.Release, judge.Release, judge.Reject)
		}
		if !renew {
			d.Verdict, d.Decided, d.Late = verdict, time.Now(), s.isLate(d)
		}
		if n := len(batches); n == 0 || batches[n-1].LastOffset != d.Offset-1 {
			batches = append(batches, acknowledgement{FirstOffset: d.Offset})
		}
		last := &batches[len(batches)-1]
		last.LastOffset, last.AcknowledgeTypes = d.Offset, append(last.AcknowledgeTypes, int8(verdict))
	}
	for i, b := range batches {
		if slices.Min(b.AcknowledgeTypes) == slices.Max(b.AcknowledgeTypes) {
			batches[i].AcknowledgeTypes = b.AcknowledgeTypes[:1]
		}
	}
	return batches
}

// failsAt lets some jobs of a queue fail more often than Kafka would deliver them. That takes longer than most episodes, so with a
// focus on share groups they go on failing while the cluster settles.
func (s *shareSession) failsAt(d *judge.Delivery) bool {
	return s.member.group.Defaults && (!s.s.settling || s.s.Focus == onShareGroups) && d.Offset%23 == 0 && d.Count < 7
}

func (s *shareSession) isLate(d *judge.Delivery) bool {
	g := s.member.group
	if g.Defaults {
		return d.Count > 0 && !d.Locked()
	}
	return g.BackoffMode != "off" && time.Since(d.LockedSince) >= g.Lock
}

// confirm takes the result of the acknowledgements of a partition.
func (s *shareSession) confirm(p *partition, sent []*judge.Delivery, prompt bool, err error) {
	g := s.member.group
	for _, d := range sent {
		switch {
		case d.Count == 0 || d.Verdict == judge.Gap:
		case isAny(err, notHeld...):
			if prompt && d.Locked() && g.queue(p).Certain(d.Asked) {
				s.s.failf("P29 acknowledged record: %s acknowledged offset %d of %v as soon as it could, and its lock had ended", s, d.Offset, p)
			}
			d.Verdict, d.LockedSince = judge.Gap, time.Time{}
		case err == nil:
			if d.Verdict != judge.Release && g.queue(p).Certain(d.Asked) && p.topic.kind != expiring { // a new state or the log may begin above the record
				s.cluster().judgeByLedger(p, s.cluster().ledger.Finished(g.name, metadata.PartitionID{Topic: p.topic.id, Partition: p.index}, d.Offset))
			}
			if d.Confirmed = time.Now(); d.Verdict == judge.Reject {
				g.noteRejection(p, d)
			}
		}
	}
}

// acknowledge sends verdicts without a fetch. Sometimes it renews the locks instead, and works for most of another period.
func (s *shareSession) acknowledge() error {
	m, g := s.member, s.member.group
	renew := m.version > 1 && !m.s.settling && oneIn(10)
	if renew {
		world.Sleep(g.Lock / 4)
	}
	req := &kmsg.ShareAcknowledgeRequest{
		Version: m.version, GroupID: &g.name, MemberID: &m.id, ShareSessionEpoch: s.epoch, IsRenewAck: renew,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: g.topic.id}},
	}
	sent := s.held
	for p, held := range sent {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ShareAcknowledgeRequestTopicPartition{Partition: p.index, AcknowledgementBatches: s.decide(held, renew)})
	}
	s.held, s.epoch = map[*partition][]*judge.Delivery{}, s.epoch+1
	asked := time.Now()
	resp, err := ask[*kmsg.ShareAcknowledgeResponse](s.client, s.broker, req)
	if err == nil {
		err = s.expect(resp, resp.ErrorCode)
	}
	if err != nil {
		return err
	}
	for _, rt := range resp.Topics {
		for _, rp := range rt.Partitions {
			p, failure := g.topic.partitions[rp.Partition], s.expect(resp, rp.ErrorCode, notHeld...)
			if !renew {
				s.confirm(p, sent[p], s.prompt, failure)
			} else if failure == nil {
				s.held[p] = sent[p]
				for _, d := range sent[p] {
					d.LockedSince = asked
				}
			} else {
				s.owes = true
			}
		}
	}
	if renew {
		world.Sleep(time.Until(asked.Add(g.Lock - time.Second)))
		s.prompt = false
	}
	return nil
}

// backlog counts the bytes that were free when a request was sent. Records from before the calm may be locked for an
// answer that was lost. The limit of records in flight counts offsets, so a locked record before the gap of a restore uses it up.
func (s *shareSession) backlog(p *partition, asked time.Time) (bytes int) {
	maxRecordLocks := s.s.Tiny.Number("group.share.partition.max.record.locks")
	locked := s.member.group.queue(p).OldestLocked(asked)
	for offset := p.End() - 1; offset >= 0; offset-- {
		r := p.At(offset)
		if r == nil || s.member.group.Committed && offset >= s.stable[p] || offset-locked >= maxRecordLocks || !r.Known.Before(asked) {
			continue
		}
		waits, fresh := s.member.group.queue(p).Waits(offset)
		if !fresh && !slices.ContainsFunc(s.held[p], func(d *judge.Delivery) bool { return d.Offset == offset && d.Count == 1 }) {
			break
		}
		if waits && (s.calmSince(r.Known) || s.calmSince(asked.Add(-s.member.group.Lock-longestBackoff))) {
			bytes += r.Size
		}
	}
	return bytes
}

// isRecalled tells whether the leader may have stopped the deliveries of a queue for a planned change.
func (s *shareSession) isRecalled(p *partition) bool {
	state := s.cluster().metadataOf(p)
	if state == nil || s.member.group.BackoffMode == "off" {
		return false
	}
	health := func(broker int32) metadata.Degradation {
		return s.cluster().image().Degradation(broker, p.topic.id, p.index)
	}
	const lowestMinISR = 1
	return state.AwaitsHandover(lowestMinISR) || state.Successor(health) != metadata.NoLeader
}

// judgeService wants no more records than a member permits. The only member of a group must be answered when there is
// enough, and from all its partitions in turn.
func (s *shareSession) judgeService(asked time.Time, waited bool) {
	m, g, got := s.member, s.member.group, 0
	for p := range s.led {
		if got += len(s.held[p]); len(s.held[p]) > 0 || waited {
			g.queue(p).Served = asked
		}
		if g.usedSince.IsZero() && len(s.held[p]) > 0 && g.queue(p).Certain(asked) && s.calmSince(asked) {
			g.usedSince = time.Now()
		}
	}
	if m.exact && m.version > 1 && got > int(m.maxRecords) {
		m.s.failf("fetch limit: %s acquired %d records, and permits %d", m, got, m.maxRecords)
	}
	if len(g.members) > 1 || !s.calmSince(asked) || !excuse.Check("share fetches are not held back").Unless("quota", m.hasQuota()).Applies() {
		return
	}
	for p := range s.led {
		if p.topic.kind == expiring {
			continue // any record may have been deleted
		}
		recalled := s.recalled[p] || s.isRecalled(p)
		check := excuse.Check("share fetches are not held back").Unless("recall", recalled)
		// The records of a lost response wait like released ones.
		backlog, lostBefore := 0, asked.Add(-newsTime-longestBackoff)
		if g.queue(p).Certain(asked.Add(-newsTime)) && (g.BackoffMode == "off" || g.queue(p).AnsweredSince(lostBefore)) {
			backlog = s.backlog(p, asked)
		}
		if check.Fails(backlog >= int(m.minBytes) && waited) {
			m.s.failf("held back: %s waited %v, though %v had %d bytes", m, shareWait, p, backlog)
		}
		if r := s.overdue[p]; check.Fails(r != nil) {
			m.s.failf("held back: %s waited %v, though the backoff of %v of %v had ended", m, shareWait, r, p)
		}
		if backlog == 0 || len(s.held[p]) > 0 || recalled {
			delete(s.passedOver, p)
			continue
		}
		w := cmp.Or(s.passedOver[p], passedOver{since: asked})
		w.count(len(s.led))
		if s.passedOver[p] = w; w.tooLong(p, len(s.led)) {
			m.s.failf("held back: %s got %d answers in a row without the backlog of %v", m, w.responses, p)
		}
	}
}
