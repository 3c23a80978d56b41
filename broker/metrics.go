package broker

import (
	"errors"
	"io"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/histogram"
)

// keys bounds the API keys that are counted apart.
const keys = 96

// latencyBounds are the upper bounds of the latency histogram's buckets.
var latencyBounds = [...]time.Duration{
	50 * time.Microsecond, 100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond,
	100 * time.Millisecond, 500 * time.Millisecond, 2 * time.Second, 10 * time.Second,
}

// Metrics counts what a Server does. Counting takes a few atomic additions for
// each request; the form that Prometheus wants is made when it asks. It is a
// prometheus.Collector.
type Metrics struct {
	bytesIn, bytesOut, sendfileBytes     stripedCounter
	reads, writes, sendfiles             stripedCounter // system calls on sockets
	deferred                             stripedCounter
	accepted, rejected, open, throttled  atomic.Int64
	closedIdle, closedSlow, closedFaulty atomic.Int64
	closedLarge, ousted, paused          atomic.Int64
	closedRefresh, turnedAway, hanging   atomic.Int64
	refreshes                            atomic.Int64
	buffers                              func() int64
	claims                               func() (used, limit int64, waiting int)

	apis [maxStripes][keys]apiMetrics
}

type apiMetrics struct {
	failed  atomic.Int64
	nanos   atomic.Int64
	buckets [len(latencyBounds) + 1]atomic.Int64
}

// apiCounts is the sum of one API's apiMetrics in all stripes.
type apiCounts struct {
	failed, nanos, requests int64
	buckets                 [len(latencyBounds) + 1]int64
}

func (m *Metrics) api(key int) (sum apiCounts) {
	for stripe := range m.apis {
		a := &m.apis[stripe][key]
		sum.failed += a.failed.Load()
		sum.nanos += a.nanos.Load()
		for i := range a.buckets {
			n := a.buckets[i].Load()
			sum.buckets[i] += n
			sum.requests += n
		}
	}
	return sum
}

// NewMetrics returns Metrics at zero.
func NewMetrics() *Metrics { return &Metrics{} }

// request counts one request that took d; failed ones closed the connection.
func (m *Metrics) request(stripe int, key int16, d time.Duration, failed bool) {
	if key < 0 || key >= keys {
		return
	}
	a := &m.apis[stripe][key]
	i := 0
	for i < len(latencyBounds) && d > latencyBounds[i] {
		i++
	}
	a.buckets[i].Add(1)
	a.nanos.Add(int64(d))
	if failed {
		a.failed.Add(1)
	}
}

// closed counts why a connection ended.
func (m *Metrics) closed(err error) {
	switch {
	case err == nil || errors.Is(err, io.EOF) || errors.Is(err, errDraining):
	case errors.Is(err, errIdle):
		m.closedIdle.Add(1)
	case errors.Is(err, errSlow), errors.Is(err, errNotReading):
		m.closedSlow.Add(1)
	case errors.Is(err, errMemory):
		m.closedLarge.Add(1)
	case errors.Is(err, errRefresh):
		m.closedRefresh.Add(1)
	case errors.Is(err, errTurnedAway):
		m.turnedAway.Add(1)
	default:
		m.closedFaulty.Add(1)
	}
}

// Open is the number of connections open now.
func (m *Metrics) Open() int64 { return m.open.Load() }

// ProduceTimes returns how long the Produce requests took that the server has completed.
func (s *Server) ProduceTimes() histogram.Durations {
	sum := s.o.Metrics.api(keyProduce)
	return histogram.Durations{Bounds: latencyBounds[:], Counts: sum.buckets[:], Sum: time.Duration(sum.nanos)}
}

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("gregor_network_"+name, help, labels, nil)
}

// Requests yields the number of completed requests for each API.
func (m *Metrics) Requests(yield func(api string, count int64) bool) {
	for key := range keys {
		if n := m.api(key).requests; n > 0 && !yield(apiName(int16(key)), n) {
			return
		}
	}
}

// Latencies counts the requests of each API by how long they took. The last count is of those above
// all bounds.
func (m *Metrics) Latencies() (bounds []time.Duration, counts map[string][]int64) {
	counts = make(map[string][]int64, keys)
	for key := range keys {
		buckets := m.api(key).buckets
		counts[apiName(int16(key))] = buckets[:]
	}
	return latencyBounds[:], counts
}

func apiName(key int16) string {
	if name := kmsg.NameForKey(key); name != "" {
		return name
	}
	return strconv.Itoa(int(key))
}

// Describe is part of prometheus.Collector; the set of metrics is not fixed.
func (m *Metrics) Describe(chan<- *prometheus.Desc) {}

// Collect is part of prometheus.Collector.
func (m *Metrics) Collect(ch chan<- prometheus.Metric) {
	counter := func(v int64, name, help string, labels ...string) {
		var keys, values []string
		for i := 0; i+1 < len(labels); i += 2 {
			keys, values = append(keys, labels[i]), append(values, labels[i+1])
		}
		ch <- prometheus.MustNewConstMetric(desc(name, help, keys...), prometheus.CounterValue, float64(v), values...)
	}
	gauge := func(v int64, name, help string) {
		ch <- prometheus.MustNewConstMetric(desc(name, help), prometheus.GaugeValue, float64(v))
	}
	counter(m.bytesIn.Load(), "receive_bytes_total", "Bytes of request frames.")
	counter(m.bytesOut.Load(), "send_bytes_total", "Bytes of response frames.")
	counter(m.sendfileBytes.Load(), "sendfile_bytes_total", "Bytes of records sent without a copy; part of send_bytes_total.")
	const callsHelp = "System calls on sockets, those that had to wait included."
	counter(m.reads.Load(), "socket_calls_total", callsHelp, "call", "read")
	counter(m.writes.Load(), "socket_calls_total", callsHelp, "call", "write")
	counter(m.sendfiles.Load(), "socket_calls_total", callsHelp, "call", "sendfile")
	counter(m.accepted.Load(), "connections_accepted_total", "Connections accepted.")
	counter(m.throttled.Load(), "throttled_total", "Responses after which a client was throttled because of a quota.")
	counter(m.deferred.Load(), "pipelined_requests_total", "Produce and OffsetCommit requests that waited for replication while their connection read further requests.")
	counter(m.paused.Load(), "connections_delayed_total", "Connections that had to wait because of max.connection.creation.rate.")
	counter(m.rejected.Load(), "connections_refused_total", "Connections closed at once because of a limit.")
	const closedHelp = "Connections that the broker closed, by reason."
	counter(m.closedIdle.Load(), "connections_closed_total", closedHelp, "reason", "idle")
	counter(m.closedSlow.Load(), "connections_closed_total", closedHelp, "reason", "slow")
	counter(m.closedLarge.Load(), "connections_closed_total", closedHelp, "reason", "memory")
	counter(m.ousted.Load(), "connections_closed_total", closedHelp, "reason", "room")
	counter(m.closedRefresh.Load(), "connections_closed_total", closedHelp, "reason", "refresh")
	counter(m.turnedAway.Load(), "connections_closed_total", closedHelp, "reason", "replaced")
	counter(m.hanging.Load(), "connections_closed_total", closedHelp, "reason", "hanging")
	counter(m.closedFaulty.Load(), "connections_closed_total", closedHelp, "reason", "error")
	counter(m.refreshes.Load(), "metadata_refreshes_total", "Times that this broker prompted its clients to refresh their metadata, because another broker was lost.")
	gauge(m.open.Load(), "connections", "Connections open now.")
	if m.buffers != nil {
		gauge(m.buffers(), "buffer_bytes", "Bytes of buffers that requests and responses hold now.")
		used, limit, waiting := m.claims()
		gauge(used, "request_memory_bytes", "Bytes that requests hold of their budget, for their frames, for the work on them, and for sending records.")
		gauge(limit, "request_memory_limit_bytes", "The limit of request_memory_bytes: the clients' budget (queued.max.request.bytes), plus smaller budgets such as the nodes'.")
		gauge(int64(waiting), "requests_waiting_for_memory", "Requests that wait because the budget is spent.")
	}
	for key := range keys {
		m.api(key).collect(ch, int16(key))
	}
}

func (a apiCounts) collect(ch chan<- prometheus.Metric, key int16) {
	buckets := make(map[float64]uint64, len(latencyBounds))
	var count uint64
	for i := range latencyBounds {
		count += uint64(a.buckets[i])
		buckets[latencyBounds[i].Seconds()] = count
	}
	count += uint64(a.buckets[len(latencyBounds)])
	if count == 0 {
		return
	}
	name := apiName(key)
	ch <- prometheus.MustNewConstHistogram(desc("request_seconds", "Time from a whole request to its whole response, by API.", "api"),
		count, time.Duration(a.nanos).Seconds(), buckets, name)
	ch <- prometheus.MustNewConstMetric(desc("request_errors_total", "Requests that ended their connection, by API.", "api"),
		prometheus.CounterValue, float64(a.failed), name)
}
