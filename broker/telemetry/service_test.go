package telemetry

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// lab is a Service with a clock of its own and a consumer that keeps what it gets.
type lab struct {
	*Service
	t      *testing.T
	now    time.Time
	pushes []*Push
	fail   error
}

func (l *lab) Push(p *Push) error {
	l.pushes = append(l.pushes, p)
	return l.fail
}

func newLab(t *testing.T, configs ...map[string]string) *lab {
	l := &lab{t: t, now: time.Unix(1e9, 0)}
	l.Service = New(Options{MaxBytes: 100, Now: func() time.Time { return l.now }, Consumers: []Consumer{l}})
	if len(configs) > 0 {
		l.set(configs...)
	}
	return l
}

// set replaces all subscriptions.
func (l *lab) set(configs ...map[string]string) {
	var subs []subscription
	for _, c := range configs {
		subs = append(subs, readSubscription(c))
	}
	l.subscribe(subs)
}

// java is a client of whom no care has to be taken, on a connection of that name.
func java(connection string) *Client {
	return &Client{ID: "app-1", SoftwareName: "apache-kafka-java", SoftwareVersion: "4.4.0", Address: "10.0.0.7", Port: 4711, ReadsMetricNames: true, Connection: connection, OnClose: func(func()) {}}
}

func (l *lab) ask(c *Client, id metadata.ID) Answer {
	l.t.Helper()
	a, err := l.Ask(c, id)
	if err != nil {
		l.t.Fatal(err)
	}
	return a
}

func (l *lab) expect(err error, want *kerr.Error) {
	l.t.Helper()
	if want == nil && err != nil || want != nil && !errors.Is(err, want) {
		l.t.Fatalf("got %v, want %v", err, want)
	}
}

func (l *lab) askFails(c *Client, id metadata.ID, want *kerr.Error) {
	l.t.Helper()
	_, err := l.Ask(c, id)
	l.expect(err, want)
}

var (
	producers = map[string]string{"metrics": "org.apache.kafka.producer.", "interval.ms": "10000"}
	everyone  = map[string]string{"metrics": "*", "interval.ms": "60000"}
)

func TestAsk(t *testing.T) {
	l := newLab(t, producers)
	a := l.ask(java("a"), metadata.ID{})
	if a.Instance == (metadata.ID{}) || a.Subscription == 0 || a.Interval != 10*time.Second || !slices.Equal(a.Metrics, []string{"org.apache.kafka.producer."}) {
		t.Fatalf("got %+v", a)
	}
	other := l.ask(java("b"), metadata.ID{})
	if other.Instance == a.Instance || other.Subscription == a.Subscription {
		t.Errorf("two clients have the same ids: %+v and %+v", a, other)
	}
}

func TestAskWithoutSubscription(t *testing.T) {
	a := newLab(t).ask(java("a"), metadata.ID{})
	if len(a.Metrics) != 0 || a.Interval != 5*time.Minute || a.Subscription == 0 {
		t.Fatalf("got %+v", a)
	}
}

func TestAskAgain(t *testing.T) {
	l := newLab(t, producers)
	a := l.ask(java("a"), metadata.ID{})
	l.askFails(java("a"), a.Instance, kerr.ThrottlingQuotaExceeded)
	l.now = l.now.Add(10 * time.Second)
	if b := l.ask(java("a"), a.Instance); b.Instance != a.Instance || b.Subscription != a.Subscription {
		t.Errorf("the same client got %+v, and %+v before", b, a)
	}
}

func TestAskAfterPush(t *testing.T) {
	first, second := newLab(t, producers), newLab(t, producers)
	a := first.ask(java("a"), metadata.ID{})
	// The client goes on with another broker, which does not know it.
	second.expect(second.Take(java("b"), &Pushed{Instance: a.Instance, Subscription: a.Subscription}), nil)
	second.askFails(java("b"), a.Instance, kerr.ThrottlingQuotaExceeded)
}

func TestSubscriptionsAddUp(t *testing.T) {
	consumers := map[string]string{"metrics": "org.apache.kafka.consumer.,org.apache.kafka.producer.record.", "interval.ms": "30000"}
	l := newLab(t, producers, consumers)
	a := l.ask(java("a"), metadata.ID{})
	if want := []string{"org.apache.kafka.consumer.", "org.apache.kafka.producer."}; !slices.Equal(a.Metrics, want) || a.Interval != 10*time.Second {
		t.Errorf("got %+v, want %q every 10 s", a, want)
	}
	// Whoever changes a subscription is heard at the next request, however early.
	l.set(producers, consumers, everyone)
	b := l.ask(java("a"), a.Instance)
	if !slices.Equal(b.Metrics, []string{""}) || b.Subscription == a.Subscription {
		t.Errorf("got %+v after %+v", b, a)
	}
	l.set()
	if c := l.ask(java("a"), a.Instance); len(c.Metrics) != 0 || c.Interval != 5*time.Minute {
		t.Errorf("without subscriptions: %+v", c)
	}
}

func TestMatch(t *testing.T) {
	id := metadata.FormatID(metadata.ID{1, 2, 3})
	for match, want := range map[string]bool{
		"":                  true,
		"client_id=app.*":   true,
		"client_id=app":     false, // the whole value counts
		"client_id=a|app-1": true,
		"client_id=app.*, client_source_address=10\\..*": true,
		"client_id=app.*,client_source_port=1":           false,
		"client_source_port=47[0-9]+":                    true,
		"client_software_name=apache-kafka-java":         true,
		"client_software_version=3\\..*":                 false,
		"client_instance_id=" + id:                       true,
		"client_instance_id=x":                           false,
	} {
		s := readSubscription(map[string]string{"metrics": "*", "match": match})
		if got := s.matches(java("a"), id); got != want {
			t.Errorf("%q: got %v", match, got)
		}
	}
}

func TestPush(t *testing.T) {
	l := newLab(t, producers)
	c := java("a")
	a := l.ask(c, metadata.ID{})
	push := func(metrics string) error {
		return l.Take(c, &Pushed{Instance: a.Instance, Subscription: a.Subscription, Metrics: []byte(metrics)})
	}
	l.expect(push("test"), nil) // at once: clients choose the first time by chance
	if len(l.pushes) != 1 || string(l.pushes[0].Metrics) != "test" || l.pushes[0].Known != 0 || l.pushes[0].Instance != a.Instance {
		t.Fatalf("the consumer got %+v", l.pushes)
	}
	l.expect(push("soon"), kerr.ThrottlingQuotaExceeded)
	l.now = l.now.Add(10 * time.Second)
	l.expect(push(""), nil) // nothing to tell is no fault
	l.now = l.now.Add(10 * time.Second)
	l.fail = errors.New("unreadable")
	l.expect(push("bad"), kerr.InvalidRecord)
	if n := len(l.pushes); n != 2 {
		t.Errorf("the consumer got %d pushes, want 2", n)
	}
}

func TestPushIsRefused(t *testing.T) {
	l := newLab(t, producers)
	c := java("a")
	for _, id := range []metadata.ID{{}, {15: 1}} {
		l.expect(l.Take(c, &Pushed{Instance: id}), kerr.InvalidRequest)
	}
	a := l.ask(c, metadata.ID{})
	l.expect(l.Take(c, &Pushed{Instance: a.Instance, Subscription: a.Subscription + 1}), kerr.UnknownSubscriptionID)
	a = l.ask(c, a.Instance) // who was sent for his subscription need not wait
	l.expect(l.Take(c, &Pushed{Instance: a.Instance, Subscription: a.Subscription, Codec: 5}), kerr.UnsupportedCompressionType)
	a = l.ask(c, a.Instance)
	l.expect(l.Take(c, &Pushed{Instance: a.Instance, Subscription: a.Subscription, Codec: -1}), kerr.UnsupportedCompressionType)
	a = l.ask(c, a.Instance)
	l.expect(l.Take(c, &Pushed{Instance: a.Instance, Subscription: a.Subscription, Metrics: make([]byte, 101)}), kerr.TelemetryTooLarge)
	l.askFails(c, a.Instance, kerr.ThrottlingQuotaExceeded)
	l.now = l.now.Add(10 * time.Second)
	packed, err := protocol.Compress(nil, protocol.Gzip, -1, make([]byte, 101))
	if err != nil {
		t.Fatal(err)
	}
	l.expect(l.Take(c, &Pushed{Instance: a.Instance, Subscription: a.Subscription, Codec: protocol.Gzip, Metrics: packed}), kerr.TelemetryTooLarge)
	l.now = l.now.Add(10 * time.Second)
	l.expect(l.Take(c, &Pushed{Instance: a.Instance, Subscription: a.Subscription, Codec: protocol.Zstd, Metrics: []byte("none")}), kerr.InvalidRecord)
	if len(l.pushes) != 0 {
		t.Errorf("the consumer got %+v", l.pushes)
	}
}

func TestLastPush(t *testing.T) {
	l := newLab(t, producers)
	c := java("a")
	a := l.ask(c, metadata.ID{})
	p := Pushed{Instance: a.Instance, Subscription: a.Subscription, Metrics: []byte("m")}
	l.expect(l.Take(c, &p), nil)
	p.Terminating = true
	l.expect(l.Take(c, &p), nil) // it cannot wait
	if !l.pushes[1].Terminating {
		t.Error("the consumer does not learn that it was the last")
	}
	for range 2 {
		l.now = l.now.Add(10 * time.Second)
		p.Terminating = false
		l.expect(l.Take(c, &p), kerr.InvalidRequest)
	}
}

// TestAtTheSameTime: of several equal requests one is served.
func TestAtTheSameTime(t *testing.T) {
	l := newLab(t, producers)
	id := metadata.ID{7}
	for _, change := range []func(){func() {}, func() { l.set(everyone) }} {
		change()
		for _, request := range []func() error{
			func() error { _, err := l.Ask(java("a"), id); return err },
			func() error {
				return l.Take(java("a"), &Pushed{Instance: id, Subscription: wantedOf(*l.subscriptions.Load(), java("a"), id).id})
			},
		} {
			errs := make(chan error, 8)
			for range cap(errs) {
				go func() { errs <- request() }()
			}
			served := 0
			for range cap(errs) {
				if err := <-errs; err == nil {
					served++
				} else if !errors.Is(err, kerr.ThrottlingQuotaExceeded) {
					t.Error(err)
				}
			}
			if served != 1 {
				t.Errorf("%d of %d requests were served", served, cap(errs))
			}
		}
	}
}

func TestClientsAreForgotten(t *testing.T) {
	l := newLab(t, producers)
	known := func() int { return l.order.Len() }
	closing := map[string]func(){}
	connect := func(name string) *Client {
		c := java(name)
		c.OnClose = func(fn func()) { closing[name] = fn }
		return c
	}
	gone, stays := l.ask(connect("a"), metadata.ID{}), l.ask(connect("b"), metadata.ID{})
	closing["a"]()
	if l.clients[gone.Instance] != nil || l.clients[stays.Instance] == nil {
		t.Fatal("the wrong client was forgotten when its connection ended")
	}
	// The client has another connection when the old one ends.
	l.now = l.now.Add(10 * time.Second)
	l.ask(connect("c"), stays.Instance)
	closing["b"]()
	if known() != 1 {
		t.Error("a client was forgotten that is still there")
	}
	l.now = l.now.Add(time.Minute)
	l.ask(connect("d"), metadata.ID{})
	if l.clients[stays.Instance] != nil || known() != 1 {
		t.Error("a client that is silent for a minute and three intervals is remembered")
	}
	closing["c"]()
	if len(l.connections) != 1 {
		t.Errorf("%d connections are remembered, want 1", len(l.connections))
	}
}

func TestManyClients(t *testing.T) {
	l := newLab(t, producers)
	first := l.ask(java("a"), metadata.ID{})
	second := l.ask(java("a"), metadata.ID{})
	l.askFails(java("a"), first.Instance, kerr.ThrottlingQuotaExceeded) // it is the newest now
	for range maxClients - 1 {
		l.ask(java("a"), metadata.ID{})
	}
	if l.order.Len() != maxClients || len(l.clients) != maxClients || l.clients[first.Instance] == nil || l.clients[second.Instance] != nil {
		t.Errorf("%d clients are remembered; the first %v, the second %v", l.order.Len(), l.clients[first.Instance] != nil, l.clients[second.Instance] != nil)
	}
}

// TestLibrdkafka: its versions before 2.10.1 misread what they are asked for, some abort then,
// and all write a line when they may push.
func TestLibrdkafka(t *testing.T) {
	l := newLab(t)
	c := &Client{ID: "rdkafka", SoftwareName: "librdkafka", SoftwareVersion: "2.5.0"}
	if l.Offered(c) || !l.Offered(java("a")) {
		t.Error("librdkafka is told of what nobody wants, or Java is not")
	}
	l.set(map[string]string{"metrics": "org.apache.kafka.producer.,org.example.", "match": "client_id=rd.*"})
	if !l.Offered(c) || l.Offered(&Client{ID: "else", SoftwareName: "my-binding"}) {
		t.Error("not those clients are told whose metrics are wanted")
	}
	a := l.ask(c, metadata.ID{})
	if !slices.Equal(a.Metrics, []string{""}) {
		t.Errorf("asked for %q, want all", a.Metrics)
	}
	sent := payload(t, []string{"group_id", "g"}, gauge("org.apache.kafka.consumer.x", number(1)), gauge("org.apache.kafka.producer.x", number(2)), gauge("org.example.x", number(3)))
	l.o.MaxBytes = len(sent)
	l.expect(l.Take(c, &Pushed{Instance: a.Instance, Subscription: a.Subscription, Metrics: sent}), nil)
	var names []string
	if err := readMetrics(l.pushes[0].Metrics, func(p *point) { names = append(names, string(p.metric)+" of "+string(p.resource[0].value)) }, func() {}); err != nil {
		t.Fatal(err)
	}
	if want := []string{"org.apache.kafka.producer.x of g", "org.example.x of g"}; !slices.Equal(names, want) {
		t.Errorf("kept %q, want %q", names, want)
	}
}
