package main

import (
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/sim/internal/world"
)

// mayRepeatLate sends requests of a transaction again after its end, as if the network had held back a first attempt. They must
// neither begin a transaction nor end the next one. Only transaction version 2 protects against a late EndTxn request.
func (t *transactor) mayRepeatLate(end *kmsg.EndTxnRequest) {
	if t.s.followed() || !t.s.upgraded() || !t.v2 && t.keepsEpoch || !oneIn(3) {
		return
	}
	repeat := func(send func(*client)) {
		late := t.s.newClient(t.name + "-echo")
		time.AfterFunc(world.UpTo(pick(200*time.Millisecond, 10*time.Second)), func() {
			t.s.work(late, func() { send(late) })
			late.process.Kill()
		})
	}
	if t.v2 {
		repeat(func(c *client) { _, _ = askCoordinator[*kmsg.EndTxnResponse](c, t.key(), end) }) // nobody waits for the response
	}
	for to, batches := range t.recent {
		req := t.request(acksAll, pick(batches...))
		repeat(func(c *client) { _, _ = askLeader[*kmsg.ProduceResponse](c, to, req) })
	}
}

// leaveZombie lets the producer of an abandoned transaction live on, as a rival of the one that takes over its
// transactional id. It wakes, may write, and commits or aborts. Once it was replaced, it must commit nothing.
func (t *transactor) leaveZombie() {
	z, p := *t, *t.producer
	z.producer, z.zombie = &p, true
	p.client = t.s.newClient(fmt.Sprint(t, "-zombie-", t.number))
	if p.newestEpochs = maps.Clone(t.newestEpochs); !t.survives {
		p.era = t.era
	}
	p.sequences, p.last, p.recent = maps.Clone(p.sequences), maps.Clone(p.last), maps.Clone(p.recent)
	go func() {
		world.Sleep(world.UpTo(pick(time.Second, 10*time.Second, 2*transactionTimeout)))
		t.s.work(z.client, func() {
			if t.restarts > z.restarts && oneIn(2) {
				z.claimEpoch()
			}
			if oneIn(2) && z.writeSomewhere() != nil {
				return
			}
			commit, replaced := !oneIn(4), t.restarts > z.restarts
			z.txn.CommitAsked = commit && !replaced
			t.s.tracef("    %s: replaced=%t, commit=%t: error %v", &z, replaced, commit, z.end(commit))
		})
		z.process.Kill()
	}()
}

// claimEpoch is a replaced producer's attempt to go on after an error (KIP-360). Only an expired transactional id lets it succeed.
func (t *transactor) claimEpoch() {
	if t.s.Tiny.Has("transactional.id.expiration.ms") || !t.s.keepsLedger() {
		return
	}
	resp, err := askCoordinator[*kmsg.InitProducerIDResponse](t.client, t.key(), &kmsg.InitProducerIDRequest{
		Version: 5, TransactionalID: t.transactionalID, TransactionTimeoutMillis: millis(t.patience), ProducerID: t.id, ProducerEpoch: t.epoch,
	})
	if err == nil && t.expect(resp, resp.ErrorCode, kerr.ProducerFenced) == nil {
		t.s.failf("P21 producer fence: %s was replaced in epoch %d, and has got epoch %d", t, t.epoch, resp.ProducerEpoch)
	}
}
