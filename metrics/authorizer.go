package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/metadata/service"
)

// Authorizer reports the authorizer's decisions.
type Authorizer struct{ Of *access.Authorizer }

// Describe sends nothing, as the other collectors of a node.
func (c Authorizer) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c Authorizer) Collect(ch chan<- prometheus.Metric) {
	allowed, denied := c.Of.Counts()
	authorizations := service.Desc("authorizations_total", "Authorization checks, by result: allowed or denied.", "answer")
	ch <- prometheus.MustNewConstMetric(authorizations, prometheus.CounterValue, float64(allowed), "allowed")
	ch <- prometheus.MustNewConstMetric(authorizations, prometheus.CounterValue, float64(denied), "denied")
	ch <- prometheus.MustNewConstMetric(service.Desc("acls", "ACLs in the cluster."), prometheus.GaugeValue, float64(c.Of.Entries()))
}
