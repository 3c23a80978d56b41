package balancer

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/metadata/balance"
	"github.com/gregor-broker/gregor/metadata/service"
)

// Offer returns the metrics of the balancer's moves: the controller reports all moves, and each broker the bytes that it copies.
func (b *Balancer) Offer() service.Offer {
	return service.Offer{Metrics: []prometheus.Collector{service.Collector(b.collect)}}
}

func (b *Balancer) collect(ch chan<- prometheus.Metric) {
	if b.Throttles != nil {
		sent, fetched := b.Throttles()
		copied := service.Desc("balancer_throttled_bytes_total",
			"Bytes that this broker has sent (side leader) or fetched (side follower) for the balancer's moves, without what producers wrote meanwhile.", "side")
		ch <- prometheus.MustNewConstMetric(copied, prometheus.CounterValue, float64(sent.Bytes), "leader")
		ch <- prometheus.MustNewConstMetric(copied, prometheus.CounterValue, float64(fetched.Bytes), "follower")
	}
	f := b.Figures()
	if f == nil {
		return
	}
	moves := service.Desc("balancer_moves", "Partitions that the balancer is moving (state running) or will move (state planned). Only the controller reports it.", "state", "reason")
	for _, reason := range balance.Reasons() {
		ch <- prometheus.MustNewConstMetric(moves, prometheus.GaugeValue, float64(f.Running[reason]), "running", string(reason))
		ch <- prometheus.MustNewConstMetric(moves, prometheus.GaugeValue, float64(f.Planned[reason]), "planned", string(reason))
	}
	left := service.Desc("balancer_bytes_left", "Bytes that the balancer's running and planned moves have yet to copy. Only the controller reports it.")
	ch <- prometheus.MustNewConstMetric(left, prometheus.GaugeValue, float64(f.BytesLeft))
	var listeners, defaults, settings float64
	for _, d := range f.Differences {
		listeners, defaults = listeners+float64(min(len(d.Listeners), 1)), defaults+float64(min(len(d.TopicDefaults), 1))
		settings += float64(min(len(d.Settings), 1))
	}
	unlike := service.Desc("balancer_unlike_brokers",
		"Brokers that lack a listener of the others (what listeners), or have other topic defaults (what topic_defaults) or another authorizer or bucket "+
			"(what settings), or a shorter retention in their file than applies (what retention). gregor doctor names them. Only the controller reports it.", "what")
	ch <- prometheus.MustNewConstMetric(unlike, prometheus.GaugeValue, listeners, "listeners")
	ch <- prometheus.MustNewConstMetric(unlike, prometheus.GaugeValue, defaults, "topic_defaults")
	ch <- prometheus.MustNewConstMetric(unlike, prometheus.GaugeValue, settings, "settings")
	ch <- prometheus.MustNewConstMetric(unlike, prometheus.GaugeValue, float64(f.ShorterRetentions), "retention")
	blocked := service.Desc("balancer_blocked", "Replicas that the balancer should move and cannot. gregor balance status lists them. Only the controller reports it.", "reason")
	for _, kind := range balance.ObstacleKinds() {
		ch <- prometheus.MustNewConstMetric(blocked, prometheus.GaugeValue, float64(f.Blocked[kind]), string(kind))
	}
}
