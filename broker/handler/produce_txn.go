package handler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
)

// enterTransaction makes sure that the transaction coordinator knows of every
// partition of the request before the producer's transaction begins there.
//
// Clients of transaction version 2 (Produce v12) do not add partitions to their
// transaction: the first write does. For the others, who have added them, the
// broker asks whether that is so, or else a write that was long under way could
// begin a transaction that nobody ever ends (KIP-890).
func (c *produceCall) enterTransaction(b *Broker, r *Request) error {
	if !c.transactional() {
		return nil
	}
	if c.req.TransactionID == nil {
		return kerr.TransactionalIDAuthorizationFailed
	}
	defer c.noteUnverified(r.Conn, time.Now())
	bumps := c.req.Version >= 12
	verify := bumps || b.Config.Bool("transaction.partition.verification.enable")
	add := txn.AddPartitions{TransactionalID: *c.req.TransactionID, ProducerID: -1, VerifyOnly: !bumps}
	if bumps {
		add.Version, add.Patience = txn.V2, b.markerTimeout()
	}
	var asked []*partitionPlan // in the order of add.Partitions
	for i := range c.plan {
		w := &c.plan[i]
		batch, _, err := protocol.NextBatch(w.rec.Records)
		if err != nil || !batch.IsTransactional() {
			continue // Append says what is wrong with it
		}
		switch {
		case add.ProducerID == -1:
			add.ProducerID, add.Epoch = batch.ProducerID(), batch.ProducerEpoch()
		case add.ProducerID != batch.ProducerID() || add.Epoch != batch.ProducerEpoch():
			return kerr.InvalidProducerIDMapping
		}
		if w.verify = verify; w.err == nil {
			w.err = c.startVerification(b, r, w, batch, bumps)
		}
		if w.err == nil && w.guard != 0 {
			asked = append(asked, w)
			add.Partitions = append(add.Partitions, txn.TopicPartition{Topic: w.p.Topic(), Partition: w.p.Index()})
		}
	}
	if len(asked) == 0 {
		return nil
	}
	for i, err := range b.enterTransaction(r.Ctx, add) {
		if err == nil && bumps {
			err = b.admitVerified(r.Ctx, asked[i].p, runtime.Producer{ID: add.ProducerID, Epoch: add.Epoch})
		}
		asked[i].err = produceEntryError(err, c.req.Version)
	}
	return nil
}

// unverifiedTimeout is far longer than the end of a transaction or the load of a coordinator usually takes.
const unverifiedTimeout = 9 * time.Second

// noteUnverified closes the connection if a leader that may have been replaced keeps failing to verify its writes. The producer would
// retry them here for ever, because these errors make no client ask for metadata.
func (c *produceCall) noteUnverified(conn *ConnInfo, began time.Time) {
	for i := range c.plan {
		w := &c.plan[i]
		if w.p != nil && (errors.Is(w.err, kerr.NotEnoughReplicas) || errors.Is(w.err, kerr.ConcurrentTransactions)) && w.p.NeedsConfirmation() {
			if conn.unverifiedSince.IsZero() {
				conn.unverifiedSince = began
			}
			conn.Misdirected = conn.Misdirected || time.Since(conn.unverifiedSince) >= unverifiedTimeout
			return
		}
	}
	conn.unverifiedSince = time.Time{}
}

// startVerification gives the partition a guard if the batch begins a transaction there.
func (c *produceCall) startVerification(b *Broker, r *Request, w *partitionPlan, batch protocol.Batch, bumps bool) (err error) {
	if w.p, err = producedPartition(b, c.req.Version, w.t, w.rec.Partition); err != nil {
		return err
	}
	start := func() (err error) {
		if !b.shows(w.p) {
			return kerr.NotLeaderForPartition
		}
		if err := b.admitBatch(r.Ctx, w.p, runtime.Producer{ID: batch.ProducerID(), Epoch: batch.ProducerEpoch()}, bumps); err != nil {
			return produceEntryError(err, c.req.Version)
		}
		if w.verify {
			w.guard, err = w.p.StartVerification(batch.ProducerID(), batch.ProducerEpoch(), batch.BaseSequence(), bumps)
		}
		return err
	}
	if err = start(); c.awaitLeadership(r, w.p, err) {
		return start()
	}
	return err
}

// produceEntryError is an error of the transaction coordinator as a producer
// knows how to handle it. What will pass is NOT_ENOUGH_REPLICAS: all producers
// try that again, and without asking for metadata.
func produceEntryError(err error, version int16) error {
	if errors.Is(err, context.Canceled) { // the broker shuts down
		err = kerr.CoordinatorNotAvailable
	}
	err = errorForVersion(kmsg.Produce, version, err)
	retried := []*kerr.Error{
		kerr.NetworkException, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator,
		kerr.OperationNotAttempted, // another topic of the request is deleted, which is not known here yet
	}
	if version < 12 {
		retried = append(retried, kerr.ConcurrentTransactions)
	}
	for _, e := range retried {
		if errors.Is(err, e) {
			return &storage.InvalidRecordError{
				Err: kerr.NotEnoughReplicas,
				Message: fmt.Sprintf("Unable to verify the partition has been added to the transaction. Underlying error: %s",
					e.Message),
			}
		}
	}
	if errors.Is(err, kerr.InvalidTxnState) {
		return &storage.InvalidRecordError{Err: kerr.InvalidTxnState, Message: "Partition was not added to the transaction"}
	}
	return err
}
