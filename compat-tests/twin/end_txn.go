package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/wire"
)

// Random sequences wait for the markers after each EndTxn, so they never meet the states PrepareCommit and PrepareAbort.
// This file sends EndTxn in each state and with each epoch.

const (
	// endsTopic and the transactional ids begin with an underscore, so that the random sequences leave them out of their lists.
	endsTopic = "_ends"
	// endsPartitions makes the markers take longer than the two requests that follow the end of a transaction.
	endsPartitions = 48
	// endsAttempts limits how often a case is played because the markers were faster.
	endsAttempts = 100
)

// endCase is one EndTxn request, and the transaction that it finds.
type endCase struct {
	state string
	// fenced says that the InitProducerId of a successor has aborted the transaction.
	fenced bool
	// begunWith and endedWith are the transaction versions of the transaction and of the request. They differ during an upgrade.
	begunWith, endedWith int
	// epoch is relative to the coordinator's epoch.
	epoch  int16
	commit bool
}

var epochNames = map[int16]string{-2: "stale", -1: "previous", 0: "current", 1: "next"}

func endCases() (all []endCase) {
	for _, c := range []endCase{
		{state: "Empty"},
		{state: "Ongoing"},
		{state: "PrepareCommit"},
		{state: "PrepareAbort"},
		{state: "PrepareAbort", fenced: true},
		{state: "CompleteCommit"},
		{state: "CompleteAbort"},
		{state: "CompleteAbort", fenced: true},
	} {
		for _, versions := range [][2]int{{1, 1}, {2, 2}, {1, 2}, {2, 1}} {
			for _, epoch := range slices.Sorted(maps.Keys(epochNames)) {
				for _, commit := range []bool{true, false} {
					all = append(all, endCase{c.state, c.fenced, versions[0], versions[1], epoch, commit})
				}
			}
		}
	}
	return all
}

// String is the case as accepted.txt names it.
func (c endCase) String() string {
	state, end := c.state, "abort"
	if c.fenced {
		state += "-by-successor"
	}
	if c.commit {
		end = "commit"
	}
	return fmt.Sprintf("Ends(TV%d %s, TV%d %s %s)", c.begunWith, state, c.endedWith, epochNames[c.epoch], end)
}

// compareEnds fails if a case has a difference that accepted.txt does not list.
func (p *pair) compareEnds(ctx context.Context) error {
	kafka, gregor := &ender{conn: conn{addr: p.kafka.Addr}}, &ender{conn: conn{addr: p.gregor.Addr}}
	defer kafka.close()
	defer gregor.close()
	if err := errors.Join(kafka.createTopic(), gregor.createTopic()); err != nil {
		return err
	}
	cases, accepted, fresh := endCases(), map[string]int{}, 0
	for _, c := range cases {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		kind, err := differenceIn(c, kafka, gregor)
		switch cause := ruleFor(kind).cause; {
		case err != nil:
			return err
		case kind == "":
		case cause != "":
			accepted[cause]++
		default:
			fresh++
			fmt.Println("NEW", kind)
		}
	}
	for _, cause := range slices.Sorted(maps.Keys(accepted)) {
		fmt.Printf("%6d %-12s %s\n", accepted[cause], "accepted", cause)
	}
	fmt.Printf("compared EndTxn in %d cases\n", len(cases))
	if fresh > 0 {
		return fmt.Errorf("%d differences of EndTxn are not in accepted.txt", fresh)
	}
	return nil
}

// differenceIn returns "" if the brokers agree.
func differenceIn(c endCase, kafka, gregor *ender) (kind string, _ error) {
	k, err := kafka.outcome(c)
	if err != nil {
		return "", fmt.Errorf("%v on Kafka: %w", c, err)
	}
	g, err := gregor.outcome(c)
	if err != nil {
		return "", fmt.Errorf("%v on gregor: %w", c, err)
	}
	if k == g {
		return "", nil
	}
	return fmt.Sprintf("%v: %s | %s", c, k, g), nil
}

// ender is a transactional producer, which takes a new transactional id for each attempt.
type ender struct {
	conn
	attempts int
	id       int64
	epoch    int16
	sequence int32
}

var errMissedState = errors.New("the transaction was in another state")

// outcome describes the response, and the state in which the transaction comes to rest. Epochs are relative to that of the case's state.
func (e *ender) outcome(c endCase) (text string, err error) {
	for range endsAttempts {
		e.attempts++
		if text, err = e.attempt(c); !errors.Is(err, errMissedState) {
			break
		}
	}
	return text, err
}

func (e *ender) attempt(c endCase) (string, error) {
	if err := e.prepare(c); err != nil {
		return "", err
	}
	resp, err := e.endIn(c)
	if err != nil {
		return "", err
	}
	rest, err := e.awaitMarkers()
	text := "0"
	if known := kerr.TypedErrorForCode(resp.ErrorCode); known != nil {
		text = known.Message
	}
	if resp.ProducerID == e.id {
		text += fmt.Sprintf(" with epoch %+d", resp.ProducerEpoch-e.epoch)
	} else if resp.ProducerID != -1 || resp.ProducerEpoch != -1 {
		text += " with another producer"
	}
	return fmt.Sprintf("%s, then %s %+d", text, rest.State, rest.ProducerEpoch-e.epoch), err
}

// prepare leaves the transaction Empty or Ongoing, with a past in which the previous and the stale epoch were in use.
func (e *ender) prepare(c endCase) error {
	for range 3 {
		r, err := e.call(e.initRequest())
		if err != nil {
			return err
		}
		resp := r.(*kmsg.InitProducerIDResponse)
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return fmt.Errorf("InitProducerId: %w", err)
		}
		e.id, e.epoch, e.sequence = resp.ProducerID, resp.ProducerEpoch, 0
	}
	if c.state == "Empty" {
		return nil
	}
	if err := e.write(c.begunWith); err != nil {
		return err
	}
	if _, err := e.call(e.endRequest(c.begunWith, 0, true)); err != nil {
		return err
	}
	if c.begunWith == 2 {
		e.epoch, e.sequence = e.epoch+1, 0
	}
	if _, err := e.awaitMarkers(); err != nil {
		return err
	}
	return e.write(c.begunWith)
}

// endIn brings the transaction into the state of the case, and sends the case's request.
func (e *ender) endIn(c endCase) (*kmsg.EndTxnResponse, error) {
	var first []kmsg.Request
	switch {
	case c.fenced:
		first = append(first, e.initRequest())
	case c.state != "Empty" && c.state != "Ongoing":
		first = append(first, e.endRequest(c.begunWith, 0, strings.HasSuffix(c.state, "Commit")))
	}
	if first != nil && (c.fenced || c.begunWith == 2) {
		e.epoch++
	}
	req := e.endRequest(c.endedWith, c.epoch, c.commit)
	if strings.HasPrefix(c.state, "Prepare") {
		// No request holds the markers back, so a later request proves that they were not done yet.
		all, err := e.DoAll(append(first, req, e.describeRequest())...)
		if err != nil {
			return nil, err
		}
		return all[1].(*kmsg.EndTxnResponse), e.isIn(c.state, all[2].(*kmsg.DescribeTransactionsResponse).TransactionStates[0])
	}
	if _, err := e.DoAll(first...); err != nil {
		return nil, err
	}
	rest, err := e.awaitMarkers()
	if err != nil {
		return nil, err
	}
	resp, err := e.call(req)
	return resp.(*kmsg.EndTxnResponse), errors.Join(err, e.isIn(c.state, rest))
}

type txnState = kmsg.DescribeTransactionsResponseTransactionState

func (e *ender) isIn(state string, got txnState) error {
	if got.State != state || got.ProducerEpoch != e.epoch {
		return fmt.Errorf("%w: %s with epoch %+d", errMissedState, got.State, got.ProducerEpoch-e.epoch)
	}
	return nil
}

func (e *ender) awaitMarkers() (state txnState, err error) {
	if !until(time.Minute, func() bool {
		var r kmsg.Response
		if r, err = e.call(e.describeRequest()); err == nil {
			state = r.(*kmsg.DescribeTransactionsResponse).TransactionStates[0]
		}
		return err != nil || !strings.HasPrefix(state.State, "Prepare")
	}) {
		err = errors.New("the transaction stays in " + state.State)
	}
	return state, err
}

// write begins a transaction with a record in each partition. A repetition writes no duplicates, because it has the same sequence number.
func (e *ender) write(version int) (err error) {
	b := wire.NewBatch(time.Now().UnixMilli(), wire.Rec{}).Producer(e.id, e.epoch, e.sequence)
	b.Attributes |= transactionalBit
	e.sequence++
	var partitions []M
	for p := range endsPartitions {
		partitions = append(partitions, M{"Partition": p, "Records": b.Bytes()})
	}
	topics := []M{{"Topic": endsTopic, "Partitions": partitions}}
	reqs := []kmsg.Request{build(kmsg.Produce, 10+version, M{"TransactionID": e.txnID(), "Acks": -1, "TimeoutMillis": 30000, "Topics": topics})}
	if version == 1 {
		reqs = slices.Insert(reqs, 0, build(kmsg.AddPartitionsToTxn, 3, M{
			"TransactionalID": e.txnID(), "ProducerID": e.id, "ProducerEpoch": e.epoch, "Topics": topics,
		}))
	}
	until(time.Minute, func() bool {
		for _, req := range reqs {
			var r kmsg.Response
			if r, err = e.call(req); err != nil {
				return true
			}
			if produced, ok := r.(*kmsg.ProduceResponse); ok {
				for _, p := range produced.Topics[0].Partitions {
					if p.ErrorCode != 0 {
						err = fmt.Errorf("a write to partition %d: %w", p.Partition, kerr.ErrorForCode(p.ErrorCode))
					}
				}
			}
		}
		return err == nil
	})
	return err
}

func (e *ender) createTopic() error {
	r, err := e.call(build(kmsg.CreateTopics, 5, M{
		"TimeoutMillis": 30000, "Topics": []M{{"Topic": endsTopic, "NumPartitions": endsPartitions, "ReplicationFactor": 1}},
	}))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(r.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
}

func (e *ender) txnID() string { return fmt.Sprint("_end-", e.attempts) }

func (e *ender) initRequest() kmsg.Request {
	return build(kmsg.InitProducerID, 5, M{"TransactionalID": e.txnID(), "TransactionTimeoutMillis": 900000})
}

func (e *ender) endRequest(version int, epoch int16, commit bool) kmsg.Request {
	return build(kmsg.EndTxn, 3+version, M{"TransactionalID": e.txnID(), "ProducerID": e.id, "ProducerEpoch": e.epoch + epoch, "Commit": commit})
}

func (e *ender) describeRequest() kmsg.Request {
	return build(kmsg.DescribeTransactions, 0, M{"TransactionalIDs": []string{e.txnID()}})
}
