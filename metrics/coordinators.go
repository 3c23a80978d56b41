package metrics

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition/deadletter"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/metadata/service"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/schema/rest"
)

// LateTransactionMargin is what a transaction may last beyond
// transaction.max.timeout.ms before it counts as late, as in Kafka (KIP-664).
const LateTransactionMargin = 5 * time.Minute

// countTimeout is how long a scrape waits for shards to count.
const countTimeout = time.Second

// Coordinators reads what the coordinators know, and what is known of
// producers, when it is asked.
type Coordinators struct {
	Groups        *runtime.Runtime[*group.Shard]
	GroupEvents   *[group.Events]atomic.Int64
	Transactions  *runtime.Runtime[*txn.Shard]
	TxnEvents     *[txn.Events]atomic.Int64
	Markers       func() int
	Verifications *handler.Verifications
	HandedOn      *handler.HandedOn
	Shares        *handler.Shares
	Schemas       *runtime.Runtime[*rest.Shard]
	SchemaServer  *rest.Server
	DeadLetters   *deadletter.Writer
	Producers     func(now time.Time, limit time.Duration) replication.ProducerStats
	// MaxTimeout is transaction.max.timeout.ms.
	MaxTimeout time.Duration
	Now        func() time.Time
}

// Describe sends nothing: which series there are depends on the groups.
func (c *Coordinators) Describe(chan<- *prometheus.Desc) {}

// sink sends metrics whose labels are "key", "value" pairs.
type sink chan<- prometheus.Metric

func (s sink) send(kind prometheus.ValueType, name, help string, value float64, labels ...string) {
	var keys, values []string
	for i := 0; i+1 < len(labels); i += 2 {
		keys, values = append(keys, labels[i]), append(values, labels[i+1])
	}
	s <- prometheus.MustNewConstMetric(service.Desc(name, help, keys...), kind, value, values...)
}

func (s sink) gauge(name, help string, value int, labels ...string) {
	s.send(prometheus.GaugeValue, name, help, float64(value), labels...)
}

func (s sink) counter(name, help string, value int64, labels ...string) {
	s.send(prometheus.CounterValue, name, help, float64(value), labels...)
}

// Collect implements prometheus.Collector.
func (c *Coordinators) Collect(ch chan<- prometheus.Metric) {
	c.collectGroups(sink(ch))
	c.collectTransactions(sink(ch))
	c.collectSchemas(sink(ch))
	c.collectShares(sink(ch))
}

func (s sink) shards(coordinator string, n runtime.Counts) {
	const help = "Partitions of the coordinator's topic that this broker leads, by the state of their coordinator."
	s.gauge(coordinator+"_coordinator_partitions", help, n.Loading, "state", "loading")
	s.gauge(coordinator+"_coordinator_partitions", help, n.Active, "state", "active")
	s.gauge(coordinator+"_coordinator_partitions", help, n.Failed, "state", "failed")
}

func (c *Coordinators) collectGroups(s sink) {
	s.shards("group", c.Groups.Counts())
	kinds, offsets := map[group.Kind]int{}, 0
	AskShards(c.Groups, (*group.Shard).Count, func(p *group.Population) {
		for k, n := range p.Groups {
			kinds[k] += n
		}
		offsets += p.Offsets
	})
	for k, n := range kinds {
		s.gauge("groups", "Groups that this broker coordinates, by protocol and state.", n, "protocol", k.Protocol, "state", k.State)
	}
	s.gauge("group_offsets", "Committed offsets that this broker keeps for groups.", offsets)
	n := c.GroupEvents
	s.counter("group_offset_commits_total", "Offsets committed.", n[group.OffsetCommitted].Load())
	s.counter("group_offset_expirations_total", "Committed offsets that expired.", n[group.OffsetExpired].Load())
	s.counter("group_offset_deletions_total", "Offsets deleted on request.", n[group.OffsetDeleted].Load())
	const help = "Completed rebalances with the classic protocol, and new group epochs with the other protocols."
	s.counter("group_rebalances_total", help, n[group.ClassicRebalance].Load(), "protocol", "classic")
	s.counter("group_rebalances_total", help, n[group.ConsumerRebalance].Load(), "protocol", "consumer")
	s.counter("group_rebalances_total", help, n[group.ShareRebalance].Load(), "protocol", "share")
	s.counter("group_rebalances_total", help, n[group.StreamsRebalance].Load(), "protocol", "streams")
}

func (c *Coordinators) collectTransactions(s sink) {
	s.shards("transaction", c.Transactions.Counts())
	states := map[txn.State]int{}
	AskShards(c.Transactions, (*txn.Shard).Count, func(m map[txn.State]int) {
		for state, n := range m {
			states[state] += n
		}
	})
	for state, n := range states {
		s.gauge("transactional_ids", "Transactional ids that this broker coordinates, by the state of their transaction.", n, "state", state.String())
	}
	s.gauge("transaction_markers_pending", "Decided transactions whose markers are not all written yet.", c.Markers())
	n := c.TxnEvents
	s.counter("transactions_decided_total", "Transactions that were decided, by result.", n[txn.Committed].Load(), "result", "commit")
	s.counter("transactions_decided_total", "Transactions that were decided, by result.", n[txn.Aborted].Load(), "result", "abort")
	s.counter("transaction_timeouts_total", "Transactions aborted because they timed out.", n[txn.TimedOut].Load())
	s.counter("transaction_fences_total", "Transactions aborted because a new producer with the same transactional id fenced the old one.", n[txn.Fenced].Load())
	s.counter("transactional_id_expirations_total", "Transactional ids that expired.", n[txn.Expired].Load())
	s.counter("transaction_verifications_total", "Verifications with the transaction coordinator before the first write of a transaction to a partition.", c.Verifications.Asked.Load())
	s.counter("transaction_verification_failures_total", "Partitions that the transaction coordinator did not add to a transaction.", c.Verifications.Failed.Load())
	s.send(prometheus.CounterValue, "transaction_verification_seconds_total", "Time that first writes of transactions waited for the transaction coordinator.", time.Duration(c.Verifications.Nanos.Load()).Seconds())

	s.counter("produce_handed_on_total", "Partitions whose writes this broker forwarded to the new leader after giving up leadership.", c.HandedOn.Partitions.Load())
	s.counter("produce_handed_on_failures_total", "Partitions whose writes this broker forwarded to a new leader that did not respond.", c.HandedOn.Failed.Load())

	p := c.Producers(c.Now(), c.MaxTimeout+LateTransactionMargin)
	s.gauge("producer_ids", "Producer ids that the replicas on this broker remember.", p.Producers)
	s.gauge("partitions_with_late_transactions", "Partitions led by this broker with a transaction that has been open for longer than transaction.max.timeout.ms plus five minutes. Such a hanging transaction blocks read_committed consumers.", p.Late)
}

// AskShards runs count on all shards of a coordinator, and adds up the results. A shard that
// is loading has no result.
func AskShards[S runtime.Shard, T any](r *runtime.Runtime[S], count runtime.Handler[S], add func(T)) {
	ctx, cancel := context.WithTimeout(context.Background(), countTimeout)
	defer cancel()
	var mu sync.Mutex
	var calls sync.WaitGroup
	for p := range r.Partitions() {
		calls.Go(func() {
			response, err := runtime.Read(ctx, r, p, count)
			if t, ok := response.(T); ok && err == nil {
				mu.Lock()
				defer mu.Unlock()
				add(t)
			}
		})
	}
	calls.Wait()
}

func (c *Coordinators) collectSchemas(s sink) {
	s.shards("schema", c.Schemas.Counts())
	subjects := 0
	AskShards(c.Schemas, (*rest.Shard).Count, func(n int) { subjects += n })
	s.gauge("schema_subjects", "Subjects in the schema registry, reported by the leader of _schemas.", subjects)
	conflicts := 0
	AskShards(c.Schemas, (*rest.Shard).Conflicts, func(n int) { conflicts += n })
	s.gauge("schema_id_conflicts", "Schemas whose id stands for another schema, reported by the leader of _schemas. Consumers may misread their records.", conflicts)
	for outcome, n := range c.SchemaServer.Requests() {
		labels := []string{"route", outcome.Route, "status", strconv.Itoa(outcome.Status)}
		s.counter("schema_requests_total", "Client requests to the schema registry.", n.Count, labels...)
		s.send(prometheus.CounterValue, "schema_request_seconds_total", "Time that requests to the schema registry took.", n.Took.Seconds(), labels...)
	}
}
