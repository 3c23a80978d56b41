package judge

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
)

func second(n int64) time.Time { return time.Unix(n, 0) }

func wantVerdict(t *testing.T, name string, err error, property string) {
	t.Helper()
	if (err == nil) != (property == "") || err != nil && !strings.HasPrefix(err.Error(), property+" ") {
		t.Errorf("%s: got %v, want %q", name, err, property)
	}
}

// history is a log to which one producer sent four records with the keys a, b, a, c. The first three were acknowledged.
type history struct {
	Log
	values [][]byte
}

func newHistory(t *testing.T) *history {
	h := &history{}
	var last *Record
	for i, key := range []string{"a", "b", "a", "c"} {
		last = &Record{Key: key, After: last}
		h.values = append(h.values, h.Send(last))
		if i < 3 {
			wantVerdict(t, "acknowledgement", h.Place(last, int64(i), second(0)), "")
		}
	}
	return h
}

const gap = -1

// read answers with the records of these numbers, at offsets from 0 on.
func (h *history) read(r Reading, numbers ...int) error { return h.Read(&r, h.batches(numbers...)) }

func (h *history) batches(numbers ...int) (batches []byte) {
	for offset, n := range numbers {
		if n != gap {
			params := protocol.BatchParams{BaseOffset: int64(offset), Producer: &protocol.Producer{}}
			batches = protocol.AppendBatch(batches, params, []protocol.Record{{Key: []byte(h.sent[n].Key), Value: h.values[n]}})
		}
	}
	return batches
}

func TestVerdictsOnLogs(t *testing.T) {
	all, stable := Reading{}, Reading{Committed: true}
	aborting := Reading{Committed: true, Aborted: make([]kmsg.FetchResponseTopicPartitionAbortedTransaction, 1)}
	for name, tc := range map[string]struct {
		property string
		play     func(*history) error
	}{
		"complete":           {"", func(h *history) error { return h.read(all, 0, 1, 2, gap, 3) }},
		"replaced":           {"P1", func(h *history) error { return h.read(all, 0, 1, 3) }},
		"doubled":            {"P2", func(h *history) error { return h.read(all, 0, 1, 2, 2) }},
		"lost":               {"P3", func(h *history) error { return h.read(all, gap, 1, 2) }},
		"cleaned":            {"", func(h *history) error { h.Compacted = true; return h.read(all, gap, 1, 2) }},
		"last value cleaned": {"P3", func(h *history) error { h.Compacted = true; return h.read(all, 0, gap, 2) }},
		"of another log":     {"P5", func(h *history) error { h.ID++; return h.read(all, 0) }},
		"overtaken":          {"P12", func(h *history) error { h.sent[3].After = &Record{Offset: 9}; return h.read(all, 0, 1, 2, 3) }},
		"open transaction":   {"P5", func(h *history) error { h.sent[0].Txn = &Txn{}; return h.read(stable, 0) }},
		"aborted":            {"", func(h *history) error { h.sent[0].Txn = &Txn{}; return h.read(aborting, 0) }},
		"committed, then aborted": {"P3", func(h *history) error {
			h.sent[0].Txn = &Txn{CommitAsked: true}
			return errors.Join(h.read(stable, 0), h.read(aborting, 0))
		}},
		"doubled above what was deleted": {"P2", func(h *history) error { h.DeleteBefore = 2; return h.read(all, 0, 1, 2, 2) }},
		"doubled after its deletion":     {"", func(h *history) error { h.DeleteBefore = 3; return h.read(all, 0, 1, 2, 2) }},
		"twice in an answer":             {"P9", func(h *history) error { return h.Read(&Reading{}, append(h.batches(0, 1), h.batches(gap, 1)...)) }},
		"deleted":                        {"", func(h *history) error { h.DeleteBefore = 2; return h.Starts(2, second(0)) }},
		"too much deleted":               {"P18", func(h *history) error { h.DeleteBefore = 1; return h.Starts(2, second(0)) }},
		"expired":                        {"", func(h *history) error { h.Retention = time.Minute; return h.Starts(2, second(60)) }},
		"expired early":                  {"P18", func(h *history) error { h.Retention = time.Minute; return h.Starts(2, second(59)) }},
	} {
		wantVerdict(t, name, tc.play(newHistory(t)), tc.property)
	}
}

func TestOutcomesAfterLosses(t *testing.T) {
	partitionLost, coordinatorLost := (*Log).ForgetOutcomes, (*Log).CoordinatorLost
	for name, tc := range map[string]struct {
		txn           Txn
		loss          func(*Log, time.Time)
		readCommitted bool
		property      string
	}{
		"a commit may be forgotten":         {Txn{CommitAsked: true, outcome: committed}, partitionLost, false, ""},
		"a commit after the loss stays":     {Txn{CommitAsked: true, outcome: committed, Began: second(2)}, coordinatorLost, false, "P3"},
		"an abort stays":                    {Txn{outcome: aborted}, coordinatorLost, true, "P5"},
		"also in an epoch that is kept":     {Txn{outcome: aborted, SharesEpoch: true}, partitionLost, true, "P5"},
		"unless the coordinator has a loss": {Txn{outcome: aborted, SharesEpoch: true}, coordinatorLost, true, ""},
		"which came after the transaction":  {Txn{outcome: aborted, SharesEpoch: true, Began: second(2)}, coordinatorLost, true, "P5"},
	} {
		h := newHistory(t)
		h.sent[0].Txn = &tc.txn
		tc.loss(&h.Log, second(1))
		wantVerdict(t, name, h.sent[0].Txn.Ended(tc.readCommitted), tc.property)
	}
}

func TestUnwrittenRecordExcusesNoCleaning(t *testing.T) {
	h := newHistory(t)
	h.Compacted = true
	h.Send(&Record{Key: "b"})
	wantVerdict(t, "while it may be in the log", h.read(Reading{}, 0, gap, 2), "")
	h.WasReadWhole()
	wantVerdict(t, "after the whole log was read", h.read(Reading{}, 0, gap, 2), "P3")
}

func TestRemovedTombstone(t *testing.T) {
	for lastKey, property := range map[string]string{"c": "P18", "a": ""} {
		h := newHistory(t)
		h.Compacted, h.sent[2].Fleeting = true, true
		last := &Record{Key: lastKey}
		h.values = append(h.values, h.Send(last))
		wantVerdict(t, "acknowledgement", h.Place(last, 3, second(0)), "")
		wantVerdict(t, "the tombstone of a, followed by "+lastKey, h.read(Reading{}, 0, 1, gap, 4), property)
	}
}

func TestVerdictsOnOffsets(t *testing.T) {
	var r Register
	unanswered := r.Send(&Commit{Offset: 5, Sent: second(1)})
	older := r.Send(&Commit{Offset: 10, Sent: second(2), Acked: second(3)})
	newer := r.Send(&Commit{Offset: 20, Sent: second(4), Acked: second(5)})
	refused := r.Send(&Commit{Offset: 30, Sent: second(6), Refused: true})
	never, now := time.Time{}, second(9)
	wantVerdict(t, "the last one", r.Fetched(20, newer, now, never), "")
	wantVerdict(t, "one that came late", r.Fetched(5, unanswered, now, never), "")
	wantVerdict(t, "during the next commit", r.Fetched(10, older, second(4), never), "")
	wantVerdict(t, "expired", r.Fetched(-1, "", now, second(8)), "")
	wantVerdict(t, "an older one", r.Fetched(10, older, now, never), "P24")
	wantVerdict(t, "a refused one", r.Fetched(30, refused, now, never), "P24")
	wantVerdict(t, "another number", r.Fetched(21, newer, now, never), "P24")
	wantVerdict(t, "lost", r.Fetched(-1, "", now, never), "P24")
	wantVerdict(t, "replaced by a first offset", r.Fetched(0, "", now, never), "P24")
	wantVerdict(t, "a first offset", new(Register).Fetched(0, "", now, never), "")
}

func TestVerdictsOnDeletedOffsets(t *testing.T) {
	var r Register
	note := r.Send(&Commit{Offset: 5, Sent: second(1), Acked: second(2)})
	deletion := &Commit{Offset: Deleted, Sent: second(3), Refused: true}
	r.Send(deletion)
	wantVerdict(t, "rejected deletion", r.Fetched(Deleted, "", second(9), time.Time{}), "P24")
	deletion.Refused = false
	wantVerdict(t, "deletion without a response", r.Fetched(Deleted, "", second(9), time.Time{}), "")
	deletion.Acked = second(4)
	wantVerdict(t, "offset after its deletion", r.Fetched(5, note, second(9), time.Time{}), "P24")
	r.Send(&Commit{Offset: 6, Sent: second(5), Acked: second(6)})
	wantVerdict(t, "commit after the deletion", r.Fetched(Deleted, "", second(9), time.Time{}), "P24")
}

func TestVerdictsOnQueues(t *testing.T) {
	delivery := func(count int16, at int64) *Delivery {
		return &Delivery{Count: count, Asked: second(at), Got: second(at), LockedSince: second(at), Locked: func() bool { return true }}
	}
	for _, tc := range []struct {
		name     string
		verdict  Verdict
		next     *Delivery
		property string
		waits    bool
	}{
		{"accepted", Accept, delivery(2, 20), "P29 acknowledged", false},
		{"rejected", Reject, delivery(2, 20), "P29 acknowledged", false},
		{"released", Release, delivery(2, 3), "", true},
		{"released and not counted", Release, delivery(1, 3), "P29 delivered", true},
		{"locked", Gap, delivery(2, 3), "P29 two", true},
		{"locked by the next leader", Gap, &Delivery{Count: 1, Got: second(3), Asked: second(1), Replaced: true}, "", true},
		{"lock expired", Gap, delivery(2, 20), "", true},
		{"beyond the limit", Gap, delivery(4, 20), "P29 delivered", true},
	} {
		var log Log
		r := &Record{}
		log.Send(r)
		wantVerdict(t, tc.name, log.Place(r, 0, second(0)), "")
		q, first := Queue{Log: &log, Lock: 10 * time.Second, Deliveries: 3}, delivery(1, 1)
		wantVerdict(t, tc.name, q.Deliver(first, second(1)), "")
		if first.Verdict = tc.verdict; tc.verdict != Gap {
			first.Confirmed = second(2)
		}
		if waits := q.Waiting() == r; waits != tc.waits {
			t.Errorf("%s: the record waits: %t", tc.name, waits)
		}
		wantVerdict(t, tc.name, q.Deliver(tc.next, tc.next.Asked), tc.property)
		if q.Restart(Start{}, second(30), second(31)); q.Waiting() != r {
			t.Errorf("%s: the record does not wait after a reset", tc.name)
		}
		wantVerdict(t, tc.name+", then reset", q.Deliver(delivery(1, 32), second(32)), "")
	}
}
