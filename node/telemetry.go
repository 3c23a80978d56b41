package node

import (
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/broker/telemetry"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata/controller"
	"github.com/gregor-broker/gregor/metadata/service"
)

// followClientMetrics begins to take what clients push, where somebody can see it.
func (n *Node) followClientMetrics(o Options, c *controller.Controller) {
	v := o.Config
	var to []telemetry.Consumer
	if v.String("http.address") != "" && v.Bool("client.metrics.http.enable") {
		n.clientMetrics = telemetry.NewSeries(v.Int("client.metrics.http.max.values"), v.List("client.metrics.http.labels"), o.Now)
		to = append(to, n.clientMetrics)
	}
	if n.collector != nil {
		to = append(to, n.collector)
		n.background.Go(func() { n.collector.Run(n.ctx) })
	}
	if len(to) == 0 {
		return
	}
	n.telemetry = telemetry.New(telemetry.Options{MaxBytes: v.Int("telemetry.max.bytes"), Now: o.Now, Consumers: to})
	c.Subscribe(n.telemetry.Apply)
}

// newCollector is the way to client.metrics.otlp.endpoint, nil where that is not set.
func newCollector(v *config.Values, log zerolog.Logger) (*telemetry.Forwarder, error) {
	const endpoint, headers = "client.metrics.otlp.endpoint", "client.metrics.otlp.headers"
	if strings.TrimSpace(v.String(endpoint)) == "" {
		return nil, nil
	}
	if _, err := telemetry.NewForwarder(v.String(endpoint), "", log); err != nil {
		return nil, at(v, endpoint, err)
	}
	f, err := telemetry.NewForwarder(v.String(endpoint), v.String(headers), log)
	if err != nil {
		return nil, at(v, headers, err)
	}
	return f, nil
}

// scrapesAtOnce is how many may ask for the metrics of clients at a time: each takes memory
// for all of them.
const scrapesAtOnce = 2

// telemetryOffer shows what clients pushed, in the form that Prometheus asks for.
func (n *Node) telemetryOffer() (offer service.Offer) {
	if n.telemetry != nil {
		offer.Metrics = []prometheus.Collector{n.telemetry}
	}
	if n.clientMetrics != nil {
		page := promhttp.HandlerFor(n.clientMetrics, promhttp.HandlerOpts{MaxRequestsInFlight: scrapesAtOnce})
		offer.Routes = map[string]http.Handler{"GET /metrics/clients": page}
	}
	return offer
}
