package main

import (
	"cmp"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/sim/internal/world"
)

// A real producer has several requests under way, and they may reach their brokers in any order. This file has these habits.

// writeAtOnce writes to some partitions at the same time.
func (t *transactor) writeAtOnce() (err error) {
	var writes sync.WaitGroup
	targets := some(t.targets())
	for _, to := range targets[:min(4, len(targets))] {
		writes.Go(func() {
			failure := t.writeTo(to)
			err = cmp.Or(err, failure)
		})
	}
	writes.Wait()
	return err
}

// abortAmidWrites aborts without waiting for the responses to some writes, as after a request timeout. Each write must be part of the
// transaction or be rejected. The next transaction needs a new epoch, because the producer does not know its sequence numbers.
func (t *transactor) abortAmidWrites() error {
	var writes sync.WaitGroup
	defer writes.Wait()
	targets := some(t.targets())
	targets = targets[:min(4, len(targets))]
	for _, to := range targets {
		if err := retry(func() error { return t.addPartition(to) }, t.fenced()...); err != nil {
			return err
		}
	}
	for _, to := range targets {
		req, sender := t.request(acksAll, t.drawBatch(to)), t.s.newClient(t.name+"-hasty")
		sender.survives = t.survives // the transactor waits for it
		writes.Go(func() {
			defer sender.process.Kill()
			_, _ = askLeader[*kmsg.ProduceResponse](sender, to, req) // the ledger and the readers judge what becomes of it
		})
	}
	world.Sleep(world.UpTo(10 * t.s.Latency))
	return t.end(false)
}

// sideGroup gets offsets both within and outside of the transactor's transactions. Only the ledger judges them.
func (t *transactor) sideGroup() string { return t.name + "-side" }

// commitBothWays commits an offset in the transaction, and another one beside it. The later record counts, whenever the marker comes.
func (t *transactor) commitBothWays() error {
	beside := func() {
		key := coordinatorKey{ofGroup, t.sideGroup()}
		resp, err := askCoordinator[*kmsg.OffsetCommitResponse](t.client, key, &kmsg.OffsetCommitRequest{
			Version: 9, Group: key.name, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
				Topic: t.s.topics[0].name, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1_000_000 + t.number, LeaderEpoch: -1}},
			}},
		})
		if err == nil {
			_ = t.expect(resp, resp.Topics[0].Partitions[0].ErrorCode, kerr.GroupIDNotFound) // it need not succeed
		}
	}
	_, _ = t.fetchOffset(t.sideGroup(), t.s.topics[0].partitions[0]) // of the last time
	if oneIn(3) {
		beside()
	} else {
		defer beside()
	}
	return retry(func() error { return t.commitNumber(t.sideGroup()) }, t.fenced()...)
}
