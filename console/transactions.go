package console

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
)

// transactionRow is a transactional id and what it is doing.
type transactionRow struct {
	ID, State   string
	Producer    int64
	Epoch       int16
	Coordinator int32
	Started     time.Time
	Lasts       time.Duration
	Timeout     time.Duration
	Partitions  []string
}

// Open says that a transaction has begun and not ended.
func (r transactionRow) Open() bool {
	return r.State == "Ongoing" || strings.HasPrefix(r.State, "Prepare")
}

// Hangs says that a transaction is open for longer than its producer wanted. Consumers that
// read committed records wait for it.
func (r transactionRow) Hangs() bool {
	const grace = 30 * time.Second // in which the coordinator ends it
	return r.Open() && r.Timeout > 0 && r.Lasts > r.Timeout+grace
}

// Status is how the state looks.
func (r transactionRow) Status() status {
	switch {
	case r.Hangs():
		return status{"Hangs", "bad"}
	case r.Open():
		return status{r.State, "warn"}
	}
	return status{r.State, "off"}
}

type transactionsBody struct {
	Query string
	All   bool
	Rows  []transactionRow
	Pager pager
}

var transactionKeys = []sortKey[transactionRow]{
	ascending("name", func(r transactionRow) string { return r.ID }).byDefault(),
	ascending("state", func(r transactionRow) string { return r.Status().rank() }),
	descending("open", func(r transactionRow) time.Duration { return r.Lasts }),
	descending("timeout", func(r transactionRow) time.Duration { return r.Timeout }),
	ascending("producer", func(r transactionRow) int64 { return r.Producer }),
}

func listTransactions(v *visit) (*view, error) {
	b := &transactionsBody{Query: strings.TrimSpace(v.FormValue("q")), All: v.FormValue("all") != ""}
	var rows []transactionRow
	if v.img.Topic(metadata.TransactionsTopic) != nil {
		askAll(v, v.active(), func(int32) kmsg.Request {
			req := kmsg.NewPtrListTransactionsRequest()
			req.Version = 1
			return req
		}, func(id int32, resp *kmsg.ListTransactionsResponse) {
			if err := failed(resp.ErrorCode, nil); err != nil {
				v.notice("Transactions of broker %d are missing: %s", id, reason(err))
			}
			for _, t := range resp.TransactionStates {
				row := transactionRow{ID: t.TransactionalID, State: t.TransactionState, Producer: t.ProducerID, Coordinator: id}
				if contains(row.ID, b.Query) && (b.All || row.Open()) {
					rows = append(rows, row)
				}
			}
		})
	}
	slices.SortFunc(rows, func(a, b transactionRow) int { return cmp.Compare(a.ID, b.ID) })
	b.Rows, b.Pager = sortedPage(v, "from", rows, transactionKeys, lookup[transactionRow]{v.describeTransactions, []string{"state", "open", "timeout"}, mostSorted})
	return &view{template: "transactions", Title: "Transactions", Section: "transactions", Body: b}, nil
}

// describeTransactions completes rows with what only the coordinators know.
func (v *visit) describeTransactions(rows []transactionRow) {
	at := map[string]*transactionRow{}
	requests := map[int32]*kmsg.DescribeTransactionsRequest{}
	var brokers []int32
	for i := range rows {
		r := &rows[i]
		at[r.ID] = r
		if requests[r.Coordinator] == nil {
			requests[r.Coordinator] = kmsg.NewPtrDescribeTransactionsRequest()
			brokers = append(brokers, r.Coordinator)
		}
		req := requests[r.Coordinator]
		req.TransactionalIDs = append(req.TransactionalIDs, r.ID)
	}
	now := v.site.o.Now()
	askAll(v, brokers, func(id int32) kmsg.Request { return requests[id] }, func(_ int32, resp *kmsg.DescribeTransactionsResponse) {
		for _, t := range resp.TransactionStates {
			r := at[t.TransactionalID]
			if r == nil || t.ErrorCode != 0 {
				continue
			}
			r.State, r.Epoch, r.Timeout = t.State, t.ProducerEpoch, time.Duration(t.TimeoutMillis)*time.Millisecond
			if r.Open() && t.StartTimestamp > 0 {
				r.Started = millis(t.StartTimestamp)
				r.Lasts = max(0, now.Sub(r.Started))
			}
			for _, topic := range t.Topics {
				r.Partitions = append(r.Partitions, topic.Topic+" "+ids(topic.Partitions))
			}
		}
	})
}

// producerRow is a producer that a partition knows.
type producerRow struct {
	Partition int32
	ID        int64
	Epoch     int32
	Sequence  int32
	Last      time.Time
	// Open is the offset at which its open transaction begins, -1 without one.
	Open int64
}

var producerKeys = []sortKey[producerRow]{
	ascending("producer", func(r producerRow) int64 { return r.ID }),
	ascending("partition", func(r producerRow) int32 { return r.Partition }),
	descending("epoch", func(r producerRow) int32 { return r.Epoch }),
	descending("sequence", func(r producerRow) int32 { return r.Sequence }),
}

// showProducers lists who writes to a topic, those first whose transactions are open.
func showProducers(v *visit) (*view, error) {
	head, err := v.topicHead("producers")
	if err != nil {
		return nil, err
	}
	requests := map[int32]*kmsg.DescribeProducersRequest{}
	var leaders []int32
	for id, p := range head.Partitions {
		if p.Leader < 0 {
			continue
		}
		req := requests[p.Leader]
		if req == nil {
			req = kmsg.NewPtrDescribeProducersRequest()
			t := kmsg.NewDescribeProducersRequestTopic()
			t.Topic = head.Name
			req.Topics = append(req.Topics, t)
			requests[p.Leader] = req
			leaders = append(leaders, p.Leader)
		}
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, int32(id))
	}
	var rows []producerRow
	askAll(v, leaders, func(id int32) kmsg.Request { return requests[id] }, func(_ int32, resp *kmsg.DescribeProducersResponse) {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err := failed(p.ErrorCode, p.ErrorMessage); err != nil {
					v.notice("Producers of partition %d are missing: %s", p.Partition, reason(err))
				}
				for _, one := range p.ActiveProducers {
					rows = append(rows, producerRow{p.Partition, one.ProducerID, one.ProducerEpoch, one.LastSequence, millis(one.LastTimestamp), one.CurrentTxnStartOffset})
				}
			}
		}
	})
	slices.SortFunc(rows, func(a, b producerRow) int {
		if (a.Open >= 0) != (b.Open >= 0) {
			if a.Open >= 0 {
				return -1
			}
			return 1
		}
		return cmp.Or(b.Last.Compare(a.Last), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.ID, b.ID))
	})
	rows, p := sortedPage(v, "from", rows, producerKeys)
	return &view{template: "producers", Title: head.Name + " producers", Section: "topics", Body: map[string]any{"Head": head, "Rows": rows, "Pager": p}}, nil
}
