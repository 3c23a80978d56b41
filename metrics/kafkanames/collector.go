// Package kafkanames serves this broker's metrics under the names that dashboards and alerts
// for Apache Kafka expect: the names of Prometheus' JMX exporter with Strimzi's and Confluent's rules,
// and the names of kafka_exporter.
//
// A broker reports on the partitions that it leads and on the groups that it coordinates, and the
// controller reports on the cluster. So the sum over all brokers describes the cluster, and nothing
// is counted twice.
package kafkanames

import (
	"context"
	"iter"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/backup"
	"github.com/gregor-broker/gregor/broker/census"
	"github.com/gregor-broker/gregor/broker/lag"
	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier"
	"github.com/gregor-broker/gregor/storage"
)

// Source is where the numbers come from.
type Source struct {
	NodeID     int32
	Image      func() *metadata.Image
	Partitions *replication.Manager
	Logs       *storage.Manager
	// Groups tells how far the groups are that this broker coordinates.
	Groups func(ctx context.Context) []group.Progress
	// OtherGroups yields the groups that Groups has left out to save memory, some at a time. It may be nil.
	OtherGroups func(known []group.Progress) iter.Seq[[]group.Progress]
	// Census may be nil.
	Census func() *census.Report
	// GroupCounts counts all groups.
	GroupCounts func() map[group.Kind]int
	Lag         lag.Meter
	// Requests counts the requests of each API, Connections those open by listener.
	Requests    iter.Seq2[string, int64]
	Connections func() map[string]int
	// Latencies are histograms of the time that requests took, by API.
	Latencies func() (bounds []time.Duration, counts map[string][]int64)
	// UncleanElections are those that this node decided as controller.
	UncleanElections func() int64
	// Copier, Reader and Backup are nil without a bucket.
	Copier *tier.Copier
	Reader *tier.Reader
	Backup *backup.Service
	Now    func() time.Time
	// Counters adds the series of other services whose labels name topics or clients. It may be nil.
	Counters func(add func(name, help string, value int64, labels []string, values ...string))
}

// scrapeTimeout limits how long a scrape waits for groups and for other brokers.
const scrapeTimeout = 2 * time.Second

// Collector is a prometheus.Collector of a broker's numbers under Kafka's names. It is also an
// http.Handler, which needs far less memory than a prometheus.Registry.
type Collector struct {
	s       Source
	load    load
	latency latency
	// scrapes holds a token for each response that is being written.
	scrapes chan struct{}
	// unsent counts the responses that could not be written to their end.
	unsent atomic.Int64
}

// New returns the collector of one broker.
func New(s Source) *Collector {
	return &Collector{s: s, load: newLoad(s.Now), scrapes: make(chan struct{}, scrapesAtOnce)}
}

// Describe sends nothing: which series there are depends on topics and groups.
func (c *Collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	c.collect(&series{ch: ch, descs: map[string]*prometheus.Desc{}})
}

func (c *Collector) collect(out *series) {
	img := c.s.Image()
	c.controller(out, img)
	c.broker(out)
	c.traffic(out)
	c.remoteCopies(out)
	c.remoteReads(out)
	c.remoteDeletes(out)
	c.requestTimes(out)
	c.families(out)
	if c.s.Counters != nil {
		c.s.Counters(out.counter)
	}
	classicGroups(out, c.s.GroupCounts())
	c.groups(out, c.partitions(out, img))
}

// series sends metrics to a page, or else to a channel. For the channel it keeps the description of
// each name, because there may be many thousand series of one.
type series struct {
	page  *page
	ch    chan<- prometheus.Metric
	descs map[string]*prometheus.Desc
}

func (s *series) send(kind prometheus.ValueType, name, help string, value float64, labels []string, values ...string) {
	if s.page != nil {
		s.page.add(kind, name, help, value, labels, values)
	} else {
		s.sendMetric(kind, name, help, value, labels, values)
	}
	if other, ok := confluentNames[name]; ok {
		s.send(prometheus.UntypedValue, other, help, value, labels, values...)
	}
}

// byName promises that all further series of one name come in a row, and that no earlier name comes again.
func (s *series) byName() {
	if s.page != nil {
		s.page.stream()
	}
}

func (s *series) sendMetric(kind prometheus.ValueType, name, help string, value float64, labels, values []string) {
	// A name may have series with and without labels.
	key := name + strconv.Itoa(len(labels))
	d := s.descs[key]
	if d == nil {
		d = prometheus.NewDesc(name, help, labels, nil)
		s.descs[key] = d
	}
	s.ch <- prometheus.MustNewConstMetric(d, kind, value, values...)
}

func (s *series) gauge(name, help string, value float64, labels []string, values ...string) {
	s.send(prometheus.GaugeValue, name, help, value, labels, values...)
}

func (s *series) counter(name, help string, value int64, labels []string, values ...string) {
	s.send(prometheus.CounterValue, name, help, float64(value), labels, values...)
}

func number(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

func itoa(n int32) string { return strconv.Itoa(int(n)) }
