package txn

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

func FuzzReceipts(f *testing.F) {
	receipts := []Receipt{{LogID{[16]byte{1}, 0}, Position{3, 1 << 40}}, {LogID{[16]byte{1}, 7}, Position{}}, {LogID{[16]byte{2}, 1}, Position{1, 5}}}
	encoded := []byte(EncodeReceipts(slices.Clone(receipts)))
	if got := decodeReceipts(encoded); !slices.Equal(got, receipts) {
		f.Fatalf("decoded %v", got)
	}
	if got := decodeReceipts(encoded[:len(encoded)-1]); got != nil {
		f.Fatalf("decoded %v from a part", got)
	}
	f.Add(encoded)
	f.Fuzz(func(t *testing.T, b []byte) {
		receipts := decodeReceipts(b)
		if again := decodeReceipts([]byte(EncodeReceipts(receipts))); !slices.Equal(again, receipts) {
			t.Errorf("%v became %v", receipts, again)
		}
	})
}

func FuzzEarlierReceipts(f *testing.F) {
	f.Add([]byte{1})
	f.Add([]byte{1, 7})
	f.Add(append([]byte{0}, EncodeReceipts([]Receipt{{LogID{[16]byte{1}, 2}, Position{3, 4}}})...))
	f.Fuzz(func(t *testing.T, field []byte) {
		var tags kmsg.Tags
		tags.Set(earlierReceiptsTag, field)
		tx := transaction{state: Ongoing}
		tx.readEarlier(&tags)
		added := Receipt{LogID{[16]byte{9}, 9}, Position{9, 9}}
		before, wereAll := tx.earlier.decode()
		if len(field) > 1 && before == nil && wereAll {
			t.Error("malformed receipts count as all")
		}
		tx.earlier = tx.earlier.with([]Receipt{added})
		again, err := parse("x", tx.record(1).Value)
		if err != nil || again.earlier != tx.earlier {
			t.Fatalf("%+v became %+v: %v", tx.earlier, again, err)
		}
		if after, all := again.earlier.decode(); all && (!wereAll || !slices.Contains(after, added)) {
			t.Errorf("%v became %v, and count as all", before, after)
		}
	})
}

// What a record carries must never claim more than it has.
func TestEarlierReceiptsAreAllOnlyIfNoneIsMissing(t *testing.T) {
	receipts := func(n int32) (all []Receipt) {
		for i := range n {
			all = append(all, Receipt{LogID{[16]byte{'a'}, i}, Position{1, 1 << 40}})
		}
		return all
	}
	for name, c := range map[string]struct {
		receipts       []Receipt
		maxRecordBytes int
		want           int
		all            bool
	}{
		"all markers have receipts":     {receipts(2), 1 << 20, 2, true},
		"a marker has no receipt":       {receipts(1), 1 << 20, 1, false},
		"too many to carry":             {receipts(3000), 1 << 20, 0, false},
		"the partitions need the space": {receipts(20), 200, 0, false},
	} {
		w := newWorld(t)
		w.cfg.MaxRecordBytes = c.maxRecordBytes
		p := w.mustInit("x")
		want(t, w.add("x", p, 0, a0, a1), nil)
		_, err := w.end("x", p, 0, true)
		want(t, err, nil)
		w.apply(w.s.Complete(w.now, 99, Completion{
			TransactionalID: "x", ProducerID: p.id, Epoch: p.epoch, Commit: true, DecidedMs: w.now.UnixMilli(), Receipts: EncodeReceipts(c.receipts),
		}))
		want(t, w.add("x", p, 0, b0), nil)
		w.log, w.high = w.log[len(w.log)-1:], 1
		w.load()
		if last := w.s.ids["x"].past(); len(last.Earlier) != c.want || last.AllEarlier != c.all {
			t.Errorf("%s: %d receipts, all %v", name, len(last.Earlier), last.AllEarlier)
		}
	}
}

// commitIn runs a transaction whose markers end at an offset of some partitions of topic a.
func (w *world) commitIn(t *testing.T, p producer, end int64, partitions ...int32) {
	var tps []TopicPartition
	var receipts []Receipt
	for _, i := range partitions {
		tps, receipts = append(tps, TopicPartition{Topic: "a", Partition: i}), append(receipts, Receipt{LogID{[16]byte{'a'}, i}, Position{1, end}})
	}
	want(t, w.add("x", p, 0, tps...), nil)
	_, err := w.end("x", p, 0, true)
	want(t, err, nil)
	w.call(func(ticket runtime.Ticket) runtime.Result {
		return w.s.Complete(w.now, ticket, Completion{
			TransactionalID: "x", ProducerID: p.id, Epoch: p.epoch, Commit: true, DecidedMs: w.now.UnixMilli(), Receipts: EncodeReceipts(receipts),
		})
	})
	w.now = w.now.Add(time.Millisecond)
}

func TestRecordsDoNotGrowWithEarlierTransactions(t *testing.T) {
	w := newWorld(t)
	p := w.mustInit("x")
	for i := range int32(200) {
		w.commitIn(t, p, 1<<24, i)
		last := w.s.ids["x"]
		receipts, all := last.earlier.decode()
		if all != (len(receipts) == int(i)) || i <= 80 && !all {
			t.Fatalf("%d of %d receipts, all %v", len(receipts), i, all)
		}
		if _, ok := receiptFor(receipts, LogID{[16]byte{'a'}, i - 1}); i > 0 && !ok {
			t.Fatalf("transaction %d lacks the receipt of the transaction before", i)
		}
	}
	for i, r := range w.log {
		if len(r.Value) > 640 {
			t.Fatalf("record %d has %d bytes for one partition", i, len(r.Value))
		}
	}
}

// A partition has lost the marker of an earlier transaction, and compaction has left the coordinator only its last record.
func TestEarlierRecordsDoNotJoinTheOngoingTransaction(t *testing.T) {
	w := newWorld(t)
	p := w.mustInit("x")
	for i := range int32(200) {
		w.commitIn(t, p, 10, i)
	}
	recent := TopicPartition{Topic: "a", Partition: 199}
	want(t, w.add("x", p, 0, a0, recent), nil)
	w.log, w.high = w.log[len(w.log)-1:], 1
	w.load()
	for tp, hasReceipt := range map[TopicPartition]bool{a0: false, recent: true} {
		open := []Open{{Partition: tp, TopicID: [16]byte{'a'}, ProducerID: p.id, Epoch: p.epoch, LeaderEpoch: 1, FirstOffset: 8}}
		e := Evidence{Open: open, History: History{p.id: nil}, Epochs: map[int64]int16{p.id: p.epoch}}
		if !hasReceipt {
			e.Truncated = open // the only sign of the loss
		}
		f := w.s.Examine(map[int64][]Open{p.id: open}, e.Epochs, false)
		if disputed := len(f.Disputed) > 0; disputed != hasReceipt {
			t.Errorf("%v, by the receipts alone: %+v", tp, f)
		}
		if f.Dispute(e.Truncated); len(f.Current) > 0 || !slices.Equal(f.Disputed, []int64{p.id}) {
			t.Errorf("%v: the finding is %+v", tp, f)
		}
		e.History.Add(w.log[0].Value)
		if r := e.Repair(); len(r.Current) > 0 {
			t.Errorf("%v: the repair is %+v", tp, r)
		}
	}
}

// A producer with too many partitions for its records to carry has its proof further back in the log.
func TestShortenedHistoryKeepsItsProof(t *testing.T) {
	w := newWorld(t)
	p := w.mustInit("x")
	for i := range int32(200) {
		w.commitIn(t, p, 10, i)
	}
	want(t, w.add("x", p, 0, a0, a1), nil)
	lost := Open{Partition: a0, TopicID: [16]byte{'a'}, ProducerID: p.id, Epoch: p.epoch, LeaderEpoch: 1, FirstOffset: 8}
	current := lost
	current.Partition, current.FirstOffset = a1, 10
	open := []Open{lost, current}
	e := Evidence{Open: open, Truncated: open, History: History{p.id: nil}, Epochs: map[int64]int16{p.id: p.epoch}}
	for _, r := range w.log {
		e.History.Add(r.Value)
	}
	e.History.shortenTo(2, open)
	r := e.Repair()
	if !slices.Equal(r.Endings, []Ending{{lost, true, p.epoch}}) || !slices.Equal(r.Current, []Open{current}) || len(e.History[p.id]) != 2 {
		t.Errorf("%+v from %d transactions", r, len(e.History[p.id]))
	}
}
