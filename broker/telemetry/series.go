package telemetry

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
)

// Labels are the names that may stand for a client in the labels of its series. The first
// four come from its connection, the others from what it sends of itself.
var Labels = []string{
	"client_id", "client_instance_id", "client_software_name", "client_software_version", "client_source_address", "principal",
	"client_rack", "group_id", "group_instance_id", "group_member_id", "transactional_id",
}

// Limits of names and labels. Longer ones are cut.
const (
	maxNameBytes  = 200
	maxLabelBytes = 256
	maxLabels     = 24
	// textPerValue is what the labels of a value may take on average.
	textPerValue = 400
	// clientShare is the part of all values that one client may have.
	clientShare = 4
)

// Series keeps the newest metrics of each client in the form in which Prometheus asks for
// them. Clients whose labels are the same share their series: Kafka's clients have the same
// client ids wherever they run, and a series for each start of a client would be too many.
type Series struct {
	labels map[string]bool
	// limit bounds the values of all clients, and by them the series.
	limit int
	now   func() time.Time

	mu       sync.Mutex
	families map[string]*family
	clients  map[metadata.ID]*source
	values   int
	text     int // bytes of the labels of all series
	swept    time.Time
	dropped  [reasons]int64
}

// family is what Prometheus calls a metric: the series of one name.
type family struct {
	// metric is the client's name for it.
	metric  string
	counter bool
	series  map[string]*series
}

// series belongs to the clients that have a value of it.
type series struct {
	family *family
	// name and labels are its keys in Series.families and family.series.
	name, labels string
	merge        merge
	values       int
	// total is that of a counter. It keeps what clients added that are gone.
	total float64
	// scraped is what a scrape has merged so far.
	scraped merged
}

// source is a client.
type source struct {
	values  map[*series]*value
	round   int
	expires time.Time
	// silent are the values that may make room during this push, oldest first. It is nil until
	// room is needed.
	silent []*series
}

// value is what a client said last of a series.
type value struct {
	v     float64
	round int
	at    time.Time
	// scraped says that a scrape has shown it.
	scraped bool
}

// What became of values that are not kept.
const (
	dropLimit  = iota // there are too many
	dropName          // another metric has that name
	dropKind          // neither gauge nor sum, or a total below 0
	dropLabels        // too many labels, or the same twice
	reasons
)

var reasonNames = [reasons]string{"limit", "name", "kind", "labels"}

// NewSeries returns a Series that keeps up to limit values and shows clients by the labels
// that are given, of those in Labels.
func NewSeries(limit int, labels []string, now func() time.Time) *Series {
	s := &Series{labels: make(map[string]bool), limit: limit, now: now, families: make(map[string]*family), clients: make(map[metadata.ID]*source)}
	for _, l := range labels {
		s.labels[l] = true
	}
	return s
}

// Push implements Consumer.
func (s *Series) Push(p *Push) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sweep()
	c := s.clients[p.Instance]
	if c == nil {
		c = &source{values: make(map[*series]*value)}
	}
	c.round++
	c.expires = p.Expires
	own := s.clientLabels(p)
	err := readMetrics(p.Metrics, func(pt *point) { s.take(c, own, pt, p) }, func() { s.dropped[dropKind]++ })
	c.silent = nil
	now := s.now()
	for at, v := range c.values {
		// A gauge that a client says no more is no more, once a scrape has shown it: franz-go
		// leaves out each that is 0, and pushes more often than it is scraped. Totals stay as long as the client:
		// franz-go leaves out those that did not change, and a total that came back would be
		// added a second time. They outlast its end for a while, so that a scrape sees what
		// it did last.
		if !at.family.counter && (p.Terminating || v.round != c.round && (v.scraped || now.Sub(v.at) >= leastMemory)) {
			s.release(c, at)
		}
	}
	if len(c.values) > 0 {
		s.clients[p.Instance] = c
	} else {
		delete(s.clients, p.Instance)
	}
	return err
}

// clientLabels are those labels of a client that come from its connection.
func (s *Series) clientLabels(p *Push) []label {
	c, out := p.Client, make([]label, 0, 4)
	for _, l := range []label{
		{"client_id", c.ID},
		{"client_instance_id", metadata.FormatID(p.Instance)},
		{"client_software_name", c.SoftwareName},
		{"client_software_version", c.SoftwareVersion},
		{"client_source_address", c.Address},
		{"principal", c.Principal},
	} {
		if s.labels[l.name] && l.value != "" {
			out = append(out, label{l.name, cleanValue(l.value)})
		}
	}
	return out
}

// keep implements keeper.
func (s *Series) keep(id metadata.ID, until time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.clients[id]; c != nil && until.After(c.expires) {
		c.expires = until
	}
}

// beganNow tells whether a total that is new here began since the client's last push. What
// an older one has was counted by another broker, or before anybody asked for it, and a
// series that others share would jump by it.
func beganNow(p *point, push *Push) bool {
	age := push.Known
	if p.age > 0 {
		age = p.age
	}
	return age < max(leastMemory, 2*push.Interval)
}

// take keeps one value of a client.
func (s *Series) take(c *source, own []label, p *point, push *Push) {
	switch {
	case math.IsNaN(p.value):
		return // nothing was measured
	case p.counter && (p.value < 0 || math.IsInf(p.value, 0)):
		s.dropped[dropKind]++ // it would spoil the total
		return
	}
	labels, ok := s.labelsOf(own, p)
	if !ok {
		s.dropped[dropLabels]++
		return
	}
	metric := strings.ToValidUTF8(string(p.metric), "\uFFFD")
	name := sampleName(metric)
	f := s.families[name]
	switch {
	case f == nil:
		f = &family{metric: metric, counter: p.counter, series: make(map[string]*series)}
	case f.metric != metric || f.counter != p.counter:
		s.dropped[dropName]++
		return
	}
	at := f.series[labels]
	existed := at != nil
	if !existed {
		at = &series{family: f, name: name, labels: labels, merge: mergeOf(metric, labels)}
	}
	v := c.values[at]
	if v == nil {
		for s.full(c, at) {
			if !s.makeRoom(c) {
				s.dropped[dropLimit]++
				return
			}
		}
		v = &value{}
		c.values[at] = v
		at.values++
		s.values++
		if !existed {
			s.families[name], f.series[labels] = f, at
			s.text += len(labels)
		}
		if existed && !p.delta && !beganNow(p, push) {
			v.v = p.value
		}
	} else if v.round == c.round {
		s.dropped[dropLabels]++
		return
	}
	v.round, v.at, v.scraped = c.round, s.now(), false
	switch {
	case !p.counter:
	case p.delta:
		at.total += p.value
	case p.value >= v.v:
		at.total += p.value - v.v
	default:
		at.total += p.value // it began anew
	}
	v.v = p.value
}

// full tells whether there is no room for another value of a client.
func (s *Series) full(c *source, at *series) bool {
	text := 0
	if at.values == 0 {
		text = len(at.labels)
	}
	return s.values >= s.limit || len(c.values) >= max(s.limit/clientShare, 1) || s.text+text > s.limit*textPerValue
}

// makeRoom takes from a client the total that it has not named for longest. It looks through
// the client's values once in a push.
func (s *Series) makeRoom(c *source) bool {
	if c.silent == nil {
		c.silent = slices.AppendSeq([]*series{}, maps.Keys(c.values))
		slices.SortFunc(c.silent, func(a, b *series) int { return cmp.Compare(c.values[a].round, c.values[b].round) })
	}
	for len(c.silent) > 0 {
		at := c.silent[0]
		c.silent = c.silent[1:]
		if c.values[at].round < c.round-1 { // those of the last push may still come
			s.release(c, at)
			return true
		}
	}
	return false
}

// release takes a value from a client, and the series with the last one.
func (s *Series) release(c *source, at *series) {
	delete(c.values, at)
	s.values--
	if at.values--; at.values > 0 {
		return
	}
	s.text -= len(at.labels)
	delete(at.family.series, at.labels)
	if len(at.family.series) == 0 {
		delete(s.families, at.name)
	}
}

// sweep forgets the clients that are gone.
func (s *Series) sweep() {
	now := s.now()
	if now.Sub(s.swept) < sweepInterval {
		return
	}
	s.swept = now
	for id, c := range s.clients {
		if now.Before(c.expires) {
			continue
		}
		for at := range c.values {
			s.release(c, at)
		}
		delete(s.clients, id)
	}
}

// collect has the service show how much there is.
func (s *Series) collect(ch chan<- prometheus.Metric) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sweep()
	send(ch, prometheus.GaugeValue, "values", "Values of clients' metrics that are kept for /metrics/clients.", float64(s.values))
	for reason, n := range s.dropped {
		send(ch, prometheus.CounterValue, "dropped_total", "Values that were left out of /metrics/clients, by reason.", float64(n), "reason", reasonNames[reason])
	}
}

// label is a name and a value in the form in which Prometheus takes them.
type label struct{ name, value string }

// labelEnd and valueEnd cannot be part of valid UTF-8.
const labelEnd, valueEnd = "\xfe", "\xff"

// labelsOf is the key of a series: the client's labels and those of the point, sorted. It
// fails if there are too many.
func (s *Series) labelsOf(own []label, p *point) (string, bool) {
	all := make([]label, 0, len(own)+len(p.own)+1)
	all = append(all, own...)
	for _, a := range p.resource {
		name := labelName(string(a.name))
		if name == "member_id" { // librdkafka's
			name = "group_member_id"
		}
		if i := slices.Index(Labels, name); i >= firstOwnLabel && s.labels[name] && len(a.value) > 0 {
			all = append(all, label{name, cleanValue(string(a.value))})
		}
	}
	for _, a := range p.own {
		name := labelName(string(a.name))
		// What the connection says of a client, the client cannot say otherwise.
		if i := slices.Index(Labels, name); (i < 0 || i >= firstOwnLabel) && len(a.value) > 0 {
			all = append(all, label{name, cleanValue(string(a.value))})
		}
	}
	slices.SortStableFunc(all, func(a, b label) int { return strings.Compare(a.name, b.name) })
	all = slices.CompactFunc(all, func(a, b label) bool { return a.name == b.name })
	if len(all) > maxLabels {
		return "", false
	}
	var key strings.Builder
	for _, l := range all {
		key.WriteString(l.name + labelEnd + l.value + valueEnd)
	}
	return key.String(), true
}

// firstOwnLabel is where those of Labels begin that clients send themselves.
const firstOwnLabel = 6

const kafkaPrefix = "org.apache.kafka."

// sampleName turns the name of a client's metric into one for Prometheus. The prefix keeps
// all of them apart from the broker's own.
func sampleName(metric string) string {
	return text.Cut("kafka_client_"+plain(strings.TrimPrefix(metric, kafkaPrefix)), maxNameBytes)
}

// labelName makes sure that a label is none of those that Prometheus keeps for itself.
func labelName(name string) string {
	name = text.Cut(plain(name), maxNameBytes)
	if name == "" || name[0] == '_' || name[0] >= '0' && name[0] <= '9' {
		return "label_" + name
	}
	return name
}

// plain has an underscore for whatever is no letter or digit.
func plain(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, name)
}

func cleanValue(v string) string { return text.Cut(strings.ToValidUTF8(v, "\uFFFD"), maxLabelBytes) }
