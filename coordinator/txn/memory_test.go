package txn

import (
	"errors"
	"fmt"
	goruntime "runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestSizeIsTheRealMemory(t *testing.T) {
	const ids = 500
	for name, tc := range map[string]struct {
		idLength, partitions int
		completes            bool
	}{
		"a UUID":                   {idLength: 36},
		"a long id":                {idLength: 16_000},
		"an open transaction":      {idLength: 36, partitions: 60},
		"a transaction that ended": {idLength: 36, partitions: 1, completes: true},
		"a wide one that ended":    {idLength: 36, partitions: 60, completes: true},
	} {
		w := newWorld(t)
		var partitions []TopicPartition
		var receipts []Receipt
		for n := range int32(tc.partitions) {
			partitions = append(partitions, TopicPartition{Topic: fmt.Sprint("orders-", n%6), Partition: n})
			receipts = append(receipts, Receipt{Log: LogID{Partition: n}})
		}
		for i := range ids {
			id := fmt.Sprintf("%0*d", tc.idLength, i)
			p := w.mustInit(id)
			if len(partitions) > 0 {
				if err := w.add(id, p, V2, partitions...); err != nil {
					t.Fatal(err)
				}
			}
			if tc.completes {
				w.advance(2 * time.Minute) // the transaction times out
				m := w.effects[len(w.effects)-1]
				done := Completion{TransactionalID: id, ProducerID: m.ProducerID, Epoch: m.Epoch, DecidedMs: m.DecidedMs, Receipts: EncodeReceipts(receipts)}
				w.call(func(t runtime.Ticket) runtime.Result { return w.s.Complete(w.now, t, done) })
				if got := len(w.s.ids[id].receipts); got != tc.partitions {
					t.Fatalf("%s: %d receipts", name, got)
				}
			}
		}
		counted := 0
		for _, size := range w.s.Sizes() {
			counted += size
		}
		with := testutil.LiveBytes()
		w.s = nil
		taken := with - testutil.LiveBytes()
		goruntime.KeepAlive(w)
		t.Logf("%s: an id takes %d bytes, and counts with %d", name, taken/ids, counted/ids)
		if counted < taken*8/10 || counted > taken*12/10 {
			t.Errorf("%s: the size is off by more than a fifth", name)
		}
	}
}

type testGate struct{ closed bool }

func (g *testGate) AdmitsTransactionalID(string, int) bool { return !g.closed }

func TestClosedGateRejectsOnlyNewIDs(t *testing.T) {
	w, gate := newWorld(t), &testGate{}
	w.cfg.Gate = gate
	w.mustInit("known")
	gate.closed = true
	records, producerIDs := len(w.log), w.nextID
	if _, err := w.init("new", newProducer); !errors.Is(err, kerr.PolicyViolation) || len(w.log) > records || w.nextID > producerIDs {
		t.Errorf("%v, with %d records and %d producer ids", err, len(w.log)-records, w.nextID-producerIDs)
	}
	w.load()
	if err := w.add("known", w.mustInit("known"), V2, TopicPartition{Topic: "orders"}); err != nil {
		t.Errorf("the known id got %v", err)
	}
}
