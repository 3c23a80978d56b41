package liveness

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/metadata/service"
)

// Offer returns the health check, and the metrics of what this node observes of the others and has declared.
func (m *Monitor) Offer() service.Offer {
	return service.Offer{Metrics: []prometheus.Collector{service.Collector(m.collect)}, Checks: []service.Check{{Name: "metadata", OK: m.warnIfCutOff}}}
}

func (m *Monitor) warnIfCutOff() error {
	if m.mayBeFailed() {
		return service.Warning("this broker gets no heartbeats from the cluster, and may have been declared failed")
	}
	return nil
}

func (m *Monitor) collect(ch chan<- prometheus.Metric) {
	silences, declared := m.Figures()
	age := service.Desc("failure_detector_silence_seconds", "Time since a node last responded to a heartbeat of this node. The controller watches the brokers, and standby controllers watch the controller.", "node")
	limit := service.Desc("failure_detector_limit_seconds", "Silence at which a node is declared failed: failure.detector.timeout.ms, or twice the node's longest recent pause.", "node")
	longest := service.Desc("failure_detector_longest_silence_seconds", "Longest silence after which a node responded again, since this node began to watch that process.", "node")
	for _, s := range silences {
		node := strconv.Itoa(int(s.Node))
		ch <- prometheus.MustNewConstMetric(age, prometheus.GaugeValue, s.Length.Seconds(), node)
		ch <- prometheus.MustNewConstMetric(limit, prometheus.GaugeValue, s.Limit.Seconds(), node)
		ch <- prometheus.MustNewConstMetric(longest, prometheus.GaugeValue, s.Longest.Seconds(), node)
	}
	total := service.Desc("failure_detector_failures_total", "Times that this node declared another node failed. reason is silent or metadata_stalled.", "reason")
	for reason, count := range declared {
		ch <- prometheus.MustNewConstMetric(total, prometheus.CounterValue, float64(count), reason)
	}
	ch <- prometheus.MustNewConstMetric(service.Desc("failure_detector_cut_off", "1 while this broker may have been declared failed, and acknowledges only records that its followers confirm."),
		prometheus.GaugeValue, service.OneIf(m.mayBeFailed()))
}
