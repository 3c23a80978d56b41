package secure

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
)

// watchEvery is how often key stores are looked at. The modification time and size
// of a file also change where a symbolic link to it is exchanged, as Kubernetes does.
const watchEvery = 2 * time.Second

// Watcher keeps the certificates of listeners up to date, and counts what happens to
// them. It is a prometheus.Collector.
type Watcher struct {
	listeners []*Listener
	log       zerolog.Logger
}

// NewWatcher watches nothing before Run.
func NewWatcher(listeners []*Listener, log zerolog.Logger) *Watcher {
	return &Watcher{listeners: listeners, log: log}
}

// Run looks at the stores until ctx ends, and keeps the keys for tokens fresh.
func (w *Watcher) Run(ctx context.Context) {
	var fetching sync.WaitGroup
	defer fetching.Wait()
	for _, l := range w.listeners {
		if l.sasl != nil {
			fetching.Go(func() { l.runKeys(ctx) })
		}
	}
	t := time.NewTicker(watchEvery)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			w.Look()
		case <-ctx.Done():
			return
		}
	}
}

// Begin is the first Look of a node that has its dynamic settings. An error says that a listener
// would let in clients whom they keep out.
func (w *Watcher) Begin() error {
	w.Look()
	for _, l := range w.listeners {
		if l.tls == nil {
			continue
		}
		if err := l.tls.takeUpParts(w.log); err != nil {
			return fmt.Errorf("listener %s: %w", l.Name, err)
		}
	}
	return nil
}

// Look takes up what has changed. What does not do changes nothing.
func (w *Watcher) Look() {
	for _, l := range w.listeners {
		if l.tls != nil {
			l.tls.renew(w.log)
			l.tls.tellOfExpiry(w.log)
		}
	}
}

// Certificates returns the certificates in use, by listener.
func (w *Watcher) Certificates() map[string]*x509.Certificate {
	all := map[string]*x509.Certificate{}
	for _, l := range w.listeners {
		if l.tls != nil {
			all[l.Name] = l.tls.now.Load().own.Leaf
		}
	}
	return all
}

// Check says why the listeners could not take up the settings of next. named are the keys
// of the request: setting a store's location to what it is asks for loading it again.
func (w *Watcher) Check(next *config.Values, named []string) error {
	for _, l := range w.listeners {
		if key := l.sasl.changedKey(next, l.Name); key != "" {
			return fmt.Errorf("listener %s: %s cannot be updated dynamically: change the node's configuration and restart it", l.Name, key)
		}
		if l.tls == nil {
			continue
		}
		s := readTLS(next, l.Name, l.tls.sasl)
		own := func(key string) bool { return strings.HasPrefix(key, "listener.name."+strings.ToLower(l.Name)+".ssl.") }
		if s == readTLS(l.tls.values, l.Name, l.tls.sasl) && !slices.ContainsFunc(named, own) {
			continue
		}
		if _, err := l.tls.successor(s); err != nil {
			return fmt.Errorf("listener %s: %w", l.Name, err)
		}
	}
	return nil
}

var (
	authenticationsDesc = prometheus.NewDesc("gregor_authentications_total",
		"Clients that proved who they are, or failed to, by listener.", []string{"listener", "result"}, nil)
	renewalsDesc = prometheus.NewDesc("gregor_tls_renewals_total",
		"Changed key stores and TLS settings that were loaded, or rejected because they did not work.", []string{"listener", "result"}, nil)
	expiryDesc = prometheus.NewDesc("gregor_tls_certificate_expiry_timestamp_seconds",
		"When the certificate in use expires, in seconds since 1970.", []string{"listener"}, nil)
)

// Describe implements prometheus.Collector.
func (w *Watcher) Describe(ch chan<- *prometheus.Desc) {
	ch <- authenticationsDesc
	ch <- renewalsDesc
	ch <- expiryDesc
}

// Collect implements prometheus.Collector.
func (w *Watcher) Collect(ch chan<- prometheus.Metric) {
	counter := func(d *prometheus.Desc, n int64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(n), labels...)
	}
	for _, l := range w.listeners {
		counter(authenticationsDesc, l.succeeded.Load(), l.Name, "success")
		counter(authenticationsDesc, l.failed.Load(), l.Name, "failure")
		if l.tls == nil {
			continue
		}
		counter(renewalsDesc, l.tls.renewed.Load(), l.Name, "success")
		counter(renewalsDesc, l.tls.rejected.Load(), l.Name, "refused")
		expires := l.tls.now.Load().own.Leaf.NotAfter
		ch <- prometheus.MustNewConstMetric(expiryDesc, prometheus.GaugeValue, float64(expires.Unix()), l.Name)
	}
}
