package reconcile

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/metadata/service"
)

// Offer returns the metric of the repaired transactions.
func (r *Reconciler) Offer() service.Offer {
	repairs := service.Desc("transaction_repairs_total",
		"Open transactions in a partition that were ended because the partition or its coordinator had lost its newest records.", "result")
	return service.Offer{Metrics: []prometheus.Collector{service.Collector(func(ch chan<- prometheus.Metric) {
		committed, aborted := r.Repaired()
		ch <- prometheus.MustNewConstMetric(repairs, prometheus.CounterValue, float64(committed), "commit")
		ch <- prometheus.MustNewConstMetric(repairs, prometheus.CounterValue, float64(aborted), "abort")
	})}}
}
