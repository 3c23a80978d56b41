package clients

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
)

// Transactor is a transactional producer that speaks transaction version 2
// (KIP-890): it just writes, and each end bumps its epoch.
type Transactor struct {
	*Producer
	commit *kmsg.EndTxnRequest
}

func NewTransactor(s *brokers.Subject, l *Load) (*Transactor, error) {
	p, err := NewProducer(s, l)
	if err != nil {
		return nil, err
	}
	end := kmsg.NewPtrEndTxnRequest()
	end.Version = 5
	end.TransactionalID, end.Commit = l.Transactional, true
	return &Transactor{p, end}, nil
}

// passingPause is how long a transactor waits where a client would wait longer.
const passingPause = time.Millisecond

// Write sends one request and waits for its answer, again while the last
// transaction is not over.
func (t *Transactor) Write(i int) error {
	f := &t.L.Frames[i%len(t.L.Frames)]
	t.Stamp(f)
	for {
		if err := t.C.Write(f.Bytes); err != nil {
			return err
		}
		err := t.Answer()
		if !errors.Is(err, kerr.ConcurrentTransactions) {
			return err
		}
		time.Sleep(passingPause)
	}
}

// End commits, and goes on with the epoch and the sequences of the next
// transaction.
func (t *Transactor) End() error {
	for {
		t.commit.ProducerID, t.commit.ProducerEpoch = t.ID, t.Epoch
		r, err := t.C.Ask(t.commit)
		if err != nil {
			return err
		}
		resp := r.(*kmsg.EndTxnResponse)
		if slices.Contains(brokers.Passing, resp.ErrorCode) {
			time.Sleep(passingPause)
			continue
		}
		if err := brokers.Failed("EndTxn", resp.ErrorCode); err != nil {
			return err
		}
		if resp.ProducerEpoch == t.Epoch && resp.ProducerID == t.ID {
			return errors.New("EndTxn: the epoch stays: not transaction version 2")
		}
		t.ID, t.Epoch = resp.ProducerID, resp.ProducerEpoch
		clear(t.Seq)
		return nil
	}
}
