// Package service has what the services of a node share, such as the balancer and the backup: how a service adds routes,
// metrics and health checks to the node's HTTP server, and how one broker of a cluster is chosen to run a service.
package service

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
)

// Offer is what a service adds to the HTTP server of its node.
type Offer struct {
	// Routes has the handlers by their pattern. Each pattern needs a row in the table of broker/adminhttp/routes.go,
	// which says who may use the route.
	Routes  map[string]http.Handler
	Metrics []prometheus.Collector
	Checks  []Check
}

// Check is one condition of readiness. OK returns nil if the condition holds. Checks with the same name share a line of /readyz,
// which shows the first failure, or else the first Warning.
type Check struct {
	Name string
	OK   func() error
}

// Warning is the result of a check that holds, but perhaps not for long.
type Warning string

func (w Warning) Error() string { return string(w) }

// Collector makes a collector of a function. It describes no series in advance, so its series may come and go.
type Collector func(ch chan<- prometheus.Metric)

// Describe implements prometheus.Collector.
func (Collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c Collector) Collect(ch chan<- prometheus.Metric) { c(ch) }

// Desc describes the metric gregor_NAME.
func Desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("gregor_"+name, help, labels, nil)
}

// OneIf is the value of a gauge that says yes or no.
func OneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
