package telemetry

import (
	"cmp"
	"container/list"
	"crypto/rand"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

const (
	// maxClients are remembered at a time, as in Kafka. The one that was silent for longest goes first.
	maxClients = 16384
	// leastMemory is how long a silent client is remembered at least.
	leastMemory = time.Minute
	// silentIntervals is after how many intervals without a word a client counts as gone.
	silentIntervals = 3
	// sweepInterval is how often clients are looked for that are gone.
	sweepInterval = 5 * time.Second
)

// Client is who asks, as its connection and the header of its request say.
type Client struct {
	ID, SoftwareName, SoftwareVersion string
	// Address is without the port.
	Address   string
	Port      uint16
	Principal string
	// ReadsMetricNames says that the client can be asked for some of its metrics. librdkafka has no more than twenty, and before
	// 2.10.1 it misreads all names but the last; 2.5.0 to 2.5.2 then abort the process if nothing is left. Its many bindings go by
	// many names, so only the libraries that are known to read names have this trait.
	ReadsMetricNames bool
	// Connection tells connections apart. OnClose has a function called when this one ends.
	Connection any
	OnClose    func(func())
}

// Push is what a client sent.
type Push struct {
	Client   *Client
	Instance metadata.ID
	// Known is for how long this broker has known the client.
	Known time.Duration
	// Interval is how often the client pushes.
	Interval time.Duration
	// Terminating says that it is the client's last.
	Terminating bool
	// Metrics is MetricsData of OpenTelemetry, not compressed. It belongs to the consumer.
	Metrics []byte
	// Expires is when the client counts as gone unless it pushes again.
	Expires time.Time

	only []string // see wanted
}

// Consumer takes what clients push. It must not wait for anything. An error means that the
// metrics cannot be read.
type Consumer interface{ Push(p *Push) error }

// keeper is a Consumer that forgets a client at the time in Push.Expires, unless it learns of a later one.
type keeper interface {
	keep(id metadata.ID, until time.Time)
}

// Options are what a Service needs.
type Options struct {
	// MaxBytes is telemetry.max.bytes.
	MaxBytes int
	Now      func() time.Time
	// Consumers are given each push in this order. Without any, clients must not be asked
	// to push.
	Consumers []Consumer
}

// Service has the rules of GetTelemetrySubscriptions and PushTelemetry.
type Service struct {
	o             Options
	subscriptions atomic.Pointer[[]subscription]
	counts        counts

	mu      sync.Mutex
	version int // of the subscriptions
	// previous are the subscriptions before these.
	previous []subscription
	clients  map[metadata.ID]*list.Element
	// order has the clients, the one that spoke last in front.
	order *list.List
	// connections has the client that spoke last on each.
	connections map[any]metadata.ID
	swept       time.Time
}

// instance is what is remembered of a client.
type instance struct {
	id metadata.ID
	// since is when this broker first heard of it.
	since time.Time
	// wanted is what it shall send, told what it was told last.
	wanted, told wanted
	version      int
	// asked and pushed are when it last did so with success.
	asked, pushed time.Time
	// again says that the client was told to ask for its subscription at once. subscriptionSent says that the client got a
	// subscription, and has not pushed since.
	again, subscriptionSent bool
	terminated              bool
	connection              any
	expires                 time.Time
}

// New returns a Service without subscriptions.
func New(o Options) *Service {
	s := &Service{o: o, clients: make(map[metadata.ID]*list.Element), order: list.New(), connections: make(map[any]metadata.ID)}
	s.subscriptions.Store(new([]subscription))
	return s
}

// MaxBytes is the size to which metrics may be compressed, and to which they may decompress.
func (s *Service) MaxBytes() int { return s.o.MaxBytes }

// Apply takes over what changed in the cluster's metadata.
func (s *Service) Apply(d *metadata.Delta, img *metadata.Image) {
	for _, r := range d.Configs {
		if r.Type == metadata.ConfigClientMetrics {
			s.subscribe(readSubscriptions(img))
			return
		}
	}
}

func (s *Service) subscribe(subs []subscription) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.previous = *s.subscriptions.Swap(&subs)
	s.version++
}

// Offered tells whether a client is to know that it can push. librdkafka writes a line to
// the standard error of its process when it may push, wanted or not. So clients that may be
// made of it are told only when a subscription matches them. Others ask once, at their start,
// and would miss a later subscription.
func (s *Service) Offered(c *Client) bool {
	if c.ReadsMetricNames {
		return true
	}
	for _, sub := range *s.subscriptions.Load() {
		if len(sub.metrics) > 0 && sub.matches(c, "") {
			return true
		}
	}
	return false
}

// Answer is the response to a client that asks for its subscription.
type Answer struct {
	Instance     metadata.ID
	Subscription int32
	Metrics      []string
	Interval     time.Duration
}

// Codecs are those that clients may compress metrics with, the best first.
var Codecs = []protocol.Codec{protocol.Zstd, protocol.LZ4, protocol.Gzip, protocol.Snappy}

// Ask handles GetTelemetrySubscriptions. A zero id requests a new id.
func (s *Service) Ask(c *Client, id metadata.ID) (Answer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.o.Now()
	if (id == metadata.ID{}) {
		id = metadata.NewID(func(b []byte) { _, _ = rand.Read(b) }) // crypto/rand never fails
	}
	i := s.instance(c, id, now)
	last := i.asked
	if i.pushed.After(last) {
		last = i.pushed
	}
	if now.Sub(last) < i.wanted.interval && !i.again {
		s.counts.throttled.Add(1)
		return Answer{}, kerr.ThrottlingQuotaExceeded
	}
	i.asked, i.again, i.subscriptionSent, i.told = now, false, true, i.wanted
	return Answer{Instance: id, Subscription: i.wanted.id, Metrics: i.wanted.metrics, Interval: i.wanted.interval}, nil
}

// instance finds what is remembered of a client, or begins with it, and judges its
// subscription anew if there are others since.
func (s *Service) instance(c *Client, id metadata.ID, now time.Time) *instance {
	s.sweep(now)
	e := s.clients[id]
	if e == nil {
		if s.order.Len() >= maxClients {
			s.forget(s.order.Back())
		}
		e = s.order.PushFront(&instance{id: id, since: now, version: -1})
		s.clients[id] = e
	}
	s.order.MoveToFront(e)
	i := e.Value.(*instance)
	if i.version != s.version {
		w := wantedOf(*s.subscriptions.Load(), c, id)
		if w.id != i.wanted.id {
			i.asked, i.pushed = time.Time{}, time.Time{} // the new one may be fetched at once
		}
		i.wanted, i.version = w, s.version
	}
	i.expires = now.Add(max(leastMemory, silentIntervals*i.wanted.interval))
	for _, to := range s.o.Consumers {
		if k, ok := to.(keeper); ok {
			k.keep(id, i.expires)
		}
	}
	if c.Connection != nil {
		if _, known := s.connections[c.Connection]; !known {
			c.OnClose(func() { s.disconnected(c.Connection) })
		}
		s.connections[c.Connection] = id
		i.connection = c.Connection
	}
	return i
}

// sweep forgets the clients that are gone.
func (s *Service) sweep(now time.Time) {
	if now.Sub(s.swept) < sweepInterval {
		return
	}
	s.swept = now
	for e := s.order.Back(); e != nil; {
		previous := e.Prev()
		if !now.Before(e.Value.(*instance).expires) {
			s.forget(e)
		}
		e = previous
	}
}

func (s *Service) forget(e *list.Element) {
	delete(s.clients, e.Value.(*instance).id)
	s.order.Remove(e)
}

// disconnected forgets a client whose connection ended, unless it came back by another.
func (s *Service) disconnected(connection any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := s.connections[connection]
	delete(s.connections, connection)
	if e := s.clients[id]; e != nil && e.Value.(*instance).connection == connection {
		s.forget(e)
	}
}

// Pushed is a PushTelemetry request.
type Pushed struct {
	Instance     metadata.ID
	Subscription int32
	Terminating  bool
	Codec        protocol.Codec
	// Metrics is not kept.
	Metrics []byte
}

// Take handles PushTelemetry. Java clients stop pushing after INVALID_REQUEST and
// INVALID_RECORD, so these codes are reserved for the client's own mistakes.
func (s *Service) Take(c *Client, r *Pushed) error {
	p, err := s.admit(c, r)
	if p == nil || len(r.Metrics) == 0 {
		return err
	}
	// A client that has to ask for a new subscription is told so whatever it sent.
	return cmp.Or(err, s.hand(p, r))
}

// hand gives the consumers what a client sent.
func (s *Service) hand(p *Push, r *Pushed) (err error) {
	began := time.Now()
	p.Metrics, err = protocol.Decompress(nil, r.Codec, r.Metrics, s.o.MaxBytes)
	if errors.Is(err, protocol.ErrTooLarge) {
		s.counts.tooLarge.Add(1)
		return kerr.TelemetryTooLarge // Kafka says INVALID_RECORD here, and the client stops for good
	}
	if err == nil && len(p.only) > 0 {
		p.Metrics, err = onlyNamed(nil, p.Metrics, metricPath, p.only)
	}
	for _, to := range s.o.Consumers {
		if err == nil {
			err = to.Push(p)
		}
	}
	if err != nil {
		s.counts.malformed.Add(1)
		return kerr.InvalidRecord
	}
	s.counts.pushes.Add(1)
	s.counts.nanos.Add(int64(time.Since(began)))
	return nil
}

// admit checks the request against what is remembered of the client. There is a push and an
// error where the subscription changed since the client asked: it has to ask again, and what
// it sent is taken all the same, because a client does not send it a second time.
func (s *Service) admit(c *Client, r *Pushed) (*Push, error) {
	if reserved(r.Instance) {
		return nil, kerr.InvalidRequest
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.o.Now()
	i := s.instance(c, r.Instance, now)
	if i.terminated {
		return nil, kerr.InvalidRequest
	}
	i.terminated = r.Terminating
	// The first push after an answer may come sooner than after an interval: clients
	// choose its time by chance, so that not all push at once.
	early := !i.subscriptionSent && now.Sub(i.pushed) < i.wanted.interval
	if early && !r.Terminating {
		s.counts.throttled.Add(1)
		return nil, kerr.ThrottlingQuotaExceeded
	}
	i.pushed, i.subscriptionSent = now, false
	asked, outdated := i.wanted, r.Subscription != i.wanted.id
	if outdated {
		i.again = true
		s.counts.unknown.Add(1)
		var known bool
		if asked, known = s.earlier(c, i, r.Subscription); !known || len(r.Metrics) > s.o.MaxBytes {
			return nil, kerr.UnknownSubscriptionID
		}
	}
	p := &Push{
		Client: c, Instance: r.Instance, Known: now.Sub(i.since), Interval: asked.interval, Terminating: r.Terminating,
		Expires: i.expires, only: asked.only,
	}
	switch {
	case outdated:
		return p, kerr.UnknownSubscriptionID
	case r.Codec < protocol.None || r.Codec > protocol.Zstd:
		i.again = true
		return nil, kerr.UnsupportedCompressionType
	case len(r.Metrics) > s.o.MaxBytes:
		s.counts.tooLarge.Add(1)
		return nil, kerr.TelemetryTooLarge
	}
	return p, nil
}

// earlier finds a subscription that a client may have been told before the present one, by
// this broker or by another.
func (s *Service) earlier(c *Client, i *instance, id int32) (wanted, bool) {
	for _, w := range []wanted{i.told, wantedOf(s.previous, c, i.id)} {
		if w.id == id && len(w.metrics) > 0 {
			return w, true
		}
	}
	return wanted{}, false
}

// reserved are the ids that Kafka keeps for itself: 0 and 1.
func reserved(id metadata.ID) bool {
	return id == metadata.ID{} || id == metadata.ID{15: 1}
}
