package main

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/excuse"
	"github.com/gregor-broker/gregor/sim/internal/judge"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// transactionTimeout is the longest timeout that a transactor asks for, unless it is a patient survivor.
const transactionTimeout = 20 * time.Second

// abortDelay is how long after its timeout a healthy cluster may take to abort a transaction.
func (sc *scenario) abortDelay() time.Duration {
	return 10*time.Second + sc.period("transaction.abort.timed.out.transaction.cleanup.interval.ms")
}

// mustHaveAborted tells whether a transaction that timed out at one time cannot be open at another. While the cluster
// settles, the audit asks until the transaction has ended.
func (s *simulation) mustHaveAborted(key coordinatorKey, due, at time.Time) bool {
	img, since := s.image(), at.Add(-s.abortDelay())
	t := img.Topic(metadata.TransactionsTopic)
	if t == nil {
		return false // a follower that has no coordinator yet
	}
	h, _ := s.historyOf(metadata.PartitionID{Topic: t.ID, Partition: img.ShardIn(t, key.name)})
	skew := s.mostSkew - s.leastSkew
	return s.calmSince(at) && (s.settling || due.Before(at)) && excuse.Check("P26 transactions time out").
		Unless("new coordinator", h == nil || s.calmSince(h.changedAt) && !h.changedAt.Before(since)).
		Unless("set clock", skew > 0 && !due.Add(skew).Before(since)).Applies() && s.calmSince(since) && due.Before(since)
}

// transactor commits, aborts and abandons transactions. Some also commit their number as the offset of a group. After a
// restart that offset tells whether the last transaction was committed, and readers must agree.
type transactor struct {
	*producer
	// v2 is transaction version 2 (KIP-890). A client that knowsV2 uses it once a broker offers it.
	v2, knowsV2 bool
	// keepsEpoch says that it begins further transactions in its epoch of version 1, as librdkafka does.
	keepsEpoch bool
	// began is when its last transaction began.
	began time.Time
	// patience is its transaction.timeout.ms.
	patience time.Duration
	// usedAt is before the last request with which it has certainly kept its transactional id from expiring.
	usedAt time.Time
	// occasional says that its transactions are slow, and so far apart that the brokers may just forget the last one.
	occasional bool
	// zombie says that its application has started another producer with the same transactional id.
	zombie bool
	// stale says that its last transaction has failed, so that it needs another epoch.
	stale bool
	// marked is the last transaction that had its number committed as an offset, at markedAt by the broker markedBy in the era markedIn.
	marked   *judge.Txn
	markedAt time.Time
	markedBy int32
	markedIn int
	number   int64
	// restarts counts the epochs that it has asked for and got.
	restarts int
	// identifiedAt gave it the last one.
	identifiedAt *cluster
}

func (s *simulation) newTransactor(name string) *transactor {
	t := &transactor{producer: s.newProducer(name), knowsV2: !oneIn(3), keepsEpoch: !oneIn(3), patience: pick(transactionTimeout/4, transactionTimeout)}
	t.transactionalID, t.version, t.age = &t.name, 11, 0
	return t
}

// fenced are the errors after which a transactor starts again. Kafka Streams does not survive INVALID_TXN_STATE.
func (t *transactor) fenced() []*kerr.Error {
	all := []*kerr.Error{kerr.ProducerFenced, kerr.InvalidProducerEpoch, kerr.TransactionAbortable, kerr.InvalidProducerIDMapping}
	if formerRelease != nil || t.survives {
		all = append(all, kerr.InvalidTxnState)
	}
	if t.survives {
		all = append(all, kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID)
	}
	return all
}

// judgeSurvival wants a reason for the errors that only a survivor handles.
func (t *transactor) judgeSurvival(err error) {
	lostRecords := t.outlived(t.s.lostAt) && isAny(err, kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID)
	lostState := (t.outlived(t.s.coordinatorLostAt) || t.txn.Unbound) && isAny(err, kerr.InvalidTxnState)
	if t.survives && !lostRecords && !lostState && isAny(err, kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID, kerr.InvalidTxnState) {
		t.s.failf("fatal answer: %s got %v, which no loss explains", t, err)
	}
}

// judgeMapping wants a reason why a coordinator does not know the producer.
func (t *transactor) judgeMapping(err error) {
	link := t.s.Link
	if excuse.Check("transactional ids stay").Unless("zombie", t.zombie).Unless("lost coordinator state", t.outlived(t.s.coordinatorLostAt)).
		Unless("expired id", time.Since(t.usedAt)+t.s.mostSkew-t.s.leastSkew >= t.s.period("transactional.id.expiration.ms")).
		Unless("cutover", link != nil && link.Groups == metadata.GroupsByOffsets && t.identifiedAt.image().Link() == nil).
		Fails(isAny(err, kerr.InvalidProducerIDMapping)) {
		t.s.failf("fatal answer: %s got %v, %v after it used its transactional id", t, err, time.Since(t.usedAt))
	}
}

func (t *transactor) versionOf(v1, v2 int16) int16 {
	if t.v2 {
		return v2
	}
	return v1
}

func (t *transactor) key() coordinatorKey { return coordinatorKey{ofTransaction, *t.transactionalID} }

func (t *transactor) run() {
	pause := pick(3*time.Second, 15*time.Second)
	for t.occasional = t.s.Focus == onTransactions && oneIn(3); ; {
		t.s.work(t.client, func() { insist(t.transact) })
		if t.occasional {
			world.Sleep(t.s.untilDeadline())
			continue
		}
		if oneIn(4) {
			continue // while the markers of the last transaction are under way
		}
		world.Sleep(world.UpTo(pause))
		if t.id < 0 && oneIn(2) {
			world.Sleep(world.UpTo(3 * transactionTimeout))
		}
	}
}

// begin opens a transaction.
func (t *transactor) begin() {
	risky := !t.v2 && !t.mayKeepEpoch()
	// In a disaster a survivor keeps its epoch as real producers do, whatever may be under way.
	sharesEpoch := t.survives && t.keepsEpoch
	if t.stale || t.id < 0 || risky && !(sharesEpoch && t.s.disaster != nil) {
		t.chooseVersion()
		t.restart()
		risky = false
	}
	t.began, t.lastError = time.Now(), nil
	t.txn = &judge.Txn{Began: t.began, SharesEpoch: sharesEpoch && !t.v2, Unbound: risky}
}

// mayKeepEpoch is for version 1, with which a late EndTxn request or marker would end the next transaction of the same epoch.
// None is under way if the last transaction has met no fault and no error.
func (t *transactor) mayKeepEpoch() bool {
	return t.keepsEpoch && t.lastError == nil && t.s.calmSince(t.began) && t.s.keepsLedger() && t.s.ledger.Completed(t.id)
}

func (t *transactor) transact() error {
	t.begin()
	t.number++
	began := time.Now()
	err := t.fill()
	steady := t.survives && t.s.disaster != nil // so that its epoch lasts until the loss
	if err == nil && !steady && !t.isPatient() && oneIn(6) {
		t.s.tracef("    %s: abandons its transaction", t)
		if !oneIn(4) {
			t.leaveZombie()
		}
		t.id = -1
		return nil
	}
	if err == nil && !steady && t.s.keepsLedger() && oneIn(8) {
		t.stale, t.marked = true, nil
		return t.judgeFencing(began, t.abortAmidWrites())
	}
	overdue := false
	if err == nil && !t.isPatient() && oneIn(12) {
		overdue, err = t.dawdle()
	}
	abortOneIn := 4
	if err == nil && t.isPatient() && t.s.calm && oneIn(3) {
		t.awaitDisaster()
		abortOneIn = 2
	}
	if err == nil {
		t.txn.CommitAsked = !oneIn(abortOneIn)
		err = t.end(t.txn.CommitAsked)
	}
	if err == nil && overdue && t.txn.CommitAsked {
		t.s.failf("P26 LSO progress: %s committed after %v, with a timeout of %v", t, time.Since(began), t.patience)
	}
	t.stale = err != nil
	if err == nil && t.marked != nil && oneIn(2) {
		insist(t.judgeMark) // as the next owner of its input does, while the markers are under way
	}
	return t.judgeFencing(began, err)
}

// dawdle keeps a transaction open, often beyond its timeout. It tells whether the coordinator must have aborted it.
func (t *transactor) dawdle() (overdue bool, err error) {
	began := time.Now()
	if oneIn(3) { // then the abort marker may come between two writes
		for err == nil && time.Since(began) < t.patience+t.s.abortDelay() && !t.s.settling {
			err = t.writeSomewhere()
			world.Sleep(world.UpTo(time.Second))
		}
	} else {
		t.s.nap(rand.N(t.patience + 2*t.s.abortDelay()))
	}
	return err == nil && t.s.mustHaveAborted(t.key(), began.Add(t.patience), time.Now()), err
}

// judgeFencing wants a reason for a transaction that failed.
// See judgeMapping for a transactional id that the coordinator does not know.
func (t *transactor) judgeFencing(began time.Time, err error) error {
	t.judgeSurvival(err)
	if t.s.calmSince(began) && time.Since(began) < min(t.timeout, t.patience) &&
		excuse.Check("P16 transactions succeed").Unless("loss", t.outlived(t.s.lostAt)).Unless("set clock", t.s.mostSkew != t.s.leastSkew).
			Fails(err != nil && !isAny(err, kerr.InvalidProducerIDMapping)) {
		t.s.failf("P16 service: %s was fenced after %v, though nothing failed: %v", t, time.Since(began), err)
	}
	return err
}

func (t *transactor) chooseVersion() {
	if !t.knowsV2 || t.v2 {
		return
	}
	if level, err := t.featureLevel(featureTransactions); err == nil && level >= 2 {
		t.s.tracef("    %s: takes up transaction version 2", t)
		t.v2, t.version = true, produceByID
	}
}

// restart gets a new epoch. A producer that is still running may name its old one (KIP-360), unless that was fenced.
func (t *transactor) restart() {
	req := &kmsg.InitProducerIDRequest{Version: 5, TransactionalID: &t.name, TransactionTimeoutMillis: millis(t.patience), ProducerID: -1, ProducerEpoch: -1}
	if t.id >= 0 && t.identifiedAt == t.cluster() && oneIn(2) {
		req.ProducerID, req.ProducerEpoch = t.id, t.epoch
	}
	insist(func() error {
		t.identifiedAt, t.usedAt = t.cluster(), time.Now()
		resp, err := askCoordinator[*kmsg.InitProducerIDResponse](t.client, t.key(), req)
		if err == nil && req.ProducerID >= 0 && resp.ErrorCode == kerr.ProducerFenced.Code {
			req.ProducerID, req.ProducerEpoch = -1, -1
			return kerr.ProducerFenced
		}
		if err == nil && resp.ErrorCode == 0 && resp.ProducerID == t.id &&
			excuse.Check("P21 epochs rise").Unless("lost coordinator state", t.outlived(t.s.coordinatorLostAt)).Fails(resp.ProducerEpoch <= t.epoch) {
			t.s.failf("P21 producer fence: %s had epoch %d, and its new one is %d", t, t.epoch, resp.ProducerEpoch)
		}
		return t.identify(resp, err)
	})
	t.restarts, t.stale = t.restarts+1, false
	if t.marked != nil {
		insist(t.judgeMark)
	}
}

func (t *transactor) judgeMark() error {
	if t.markedIn != t.s.era {
		t.marked = nil // the offset may be lost, and the first topic is another one by now
		return nil
	}
	trustedUntil := t.trustedUntil(coordinatorKey{ofGroup, t.name})
	got, err := t.fetchOffset(t.name, t.s.topics[0].partitions[0])
	if err != nil {
		return err
	}
	committed := got.Offset == t.number
	knows := t.markedAt.Before(trustedUntil()) || t.s.calmSince(t.markedAt) && t.markedBy == t.groupCoordinator()
	if t.markedIn == t.s.era && excuse.Check("P3 offsets commit with records").Unless("replaced coordinator", !committed && !knows).
		Unless("expired offset", !committed && t.s.offsetsMayExpire(t.markedAt)).Applies() {
		t.s.check(fmt.Sprint("the offset of ", t), t.marked.Ended(committed))
	}
	t.marked = nil
	return nil
}

// groupCoordinator is the broker that has just answered for the transactor's group.
func (t *transactor) groupCoordinator() int32 { return t.coordinators[coordinatorKey{ofGroup, t.name}] }

func (t *transactor) fill() error {
	t.marked = nil
	if t.isPatient() && t.s.disaster != nil && !t.s.disaster.lost && oneIn(2) {
		return t.spanLoss()
	}
	for range pick(1, 2, 4) {
		if err := pick(t.writeSomewhere, t.writeSomewhere, t.writeAtOnce)(); err != nil {
			return err
		}
		world.Sleep(world.UpTo(time.Second))
	}
	t.stopIfReplaced() // a restore may have left the judges without topics
	if t.s.keepsLedger() && oneIn(4) {
		return t.commitBothWays()
	}
	if !t.occasional && oneIn(2) {
		return nil
	}
	began := time.Now()
	err := retry(func() error { return t.commitNumber(t.name) }, t.fenced()...)
	if err == nil && !t.s.amidLosses() {
		t.marked, t.markedAt, t.markedBy, t.markedIn = t.txn, began, t.groupCoordinator(), t.s.era
	}
	if t.occasional {
		world.Sleep(rand.N(min(t.patience, transactionTimeout) / 2))
	}
	return err
}

func (t *transactor) writeSomewhere() error {
	return t.writeTo(pick(t.targets()...))
}

// targets are the partitions that transactions write to.
func (t *transactor) targets() []*partition {
	t.stopIfReplaced() // the operator may have deleted them all after a loss
	return t.s.partitions(plain, compacted)
}

func (t *transactor) writeTo(to *partition) error {
	if err := retry(func() error { return t.addPartition(to) }, t.fenced()...); err != nil {
		return err
	}
	err := t.write(to, t.fenced()...)
	t.judgeMapping(err)
	return err
}

func (t *transactor) outcome(resp kmsg.Response, code int16) error {
	err := t.expect(resp, code, t.fenced()...)
	t.judgeMapping(err)
	return err
}

func (t *transactor) addPartition(p *partition) error {
	if t.v2 {
		return nil
	}
	resp, err := askCoordinator[*kmsg.AddPartitionsToTxnResponse](t.client, t.key(), &kmsg.AddPartitionsToTxnRequest{
		Version: 3, TransactionalID: *t.transactionalID, ProducerID: t.id, ProducerEpoch: t.epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: p.topic.name, Partitions: []int32{p.index}}},
	})
	if err != nil {
		return err
	}
	return t.outcome(resp, resp.Topics[0].Partitions[0].ErrorCode)
}

func (t *transactor) addOffsets(group string) error {
	if t.v2 {
		return nil
	}
	resp, err := askCoordinator[*kmsg.AddOffsetsToTxnResponse](t.client, t.key(), &kmsg.AddOffsetsToTxnRequest{
		Version: 3, TransactionalID: t.name, ProducerID: t.id, ProducerEpoch: t.epoch, Group: group,
	})
	if err != nil {
		return err
	}
	return t.outcome(resp, resp.ErrorCode)
}

// commitNumber commits the number of the transaction as a group's offset.
func (t *transactor) commitNumber(group string) error {
	if err := t.addOffsets(group); err != nil {
		return err
	}
	resp, err := askCoordinator[*kmsg.TxnOffsetCommitResponse](t.client, coordinatorKey{ofGroup, group}, &kmsg.TxnOffsetCommitRequest{
		Version: t.versionOf(3, 5), TransactionalID: t.name, Group: group, ProducerID: t.id, ProducerEpoch: t.epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: t.s.topics[0].name, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: t.number, LeaderEpoch: -1}},
		}},
	})
	if err != nil {
		return err
	}
	return t.outcome(resp, resp.Topics[0].Partitions[0].ErrorCode)
}

func (t *transactor) end(commit bool) error {
	return retry(func() error {
		req := &kmsg.EndTxnRequest{Version: t.versionOf(3, 5), TransactionalID: *t.transactionalID, ProducerID: t.id, ProducerEpoch: t.epoch, Commit: commit}
		resp, err := askCoordinator[*kmsg.EndTxnResponse](t.client, t.key(), req)
		if err == nil {
			err = t.outcome(resp, resp.ErrorCode)
		}
		if err != nil {
			return err
		}
		t.s.tracef("    %s: ended as %d/%d, commit=%t", t, t.id, t.epoch, commit)
		if t.txn.Began.After(t.s.coordinatorLostAt) { // otherwise readers may have seen another outcome
			t.s.check(t, t.txn.Ended(commit))
		}
		t.mayRepeatLate(req)
		if t.v2 {
			t.beginEpoch(resp.ProducerID, resp.ProducerEpoch)
		}
		return nil
	}, t.fenced()...)
}
