package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregor-broker/gregor/metadata/balance"
	"github.com/gregor-broker/gregor/node/internal/balancer"
	"github.com/gregor-broker/gregor/replication"
)

// Balancer tells of the balancer's moves: the controller of all of them, and each broker of the bytes that it copies.
type Balancer struct {
	Figures func() *balancer.Figures
	// Throttles is nil on a node that is no broker.
	Throttles func() (asLeader, asFollower replication.ThrottleStats)
}

// Describe sends nothing: the series move with the controller.
func (Balancer) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c Balancer) Collect(ch chan<- prometheus.Metric) {
	if c.Throttles != nil {
		sent, fetched := c.Throttles()
		copied := gaugeDesc("balancer_throttled_bytes_total",
			"Bytes that this broker has sent (side leader) or fetched (side follower) for the balancer's moves, without what producers wrote meanwhile.", "side")
		ch <- prometheus.MustNewConstMetric(copied, prometheus.CounterValue, float64(sent.Bytes), "leader")
		ch <- prometheus.MustNewConstMetric(copied, prometheus.CounterValue, float64(fetched.Bytes), "follower")
	}
	f := c.Figures()
	if f == nil {
		return
	}
	moves := gaugeDesc("balancer_moves", "Partitions that the balancer is moving (state running) or will move (state planned). Only the controller reports it.", "state", "reason")
	for _, reason := range balance.Reasons() {
		ch <- prometheus.MustNewConstMetric(moves, prometheus.GaugeValue, float64(f.Running[reason]), "running", string(reason))
		ch <- prometheus.MustNewConstMetric(moves, prometheus.GaugeValue, float64(f.Planned[reason]), "planned", string(reason))
	}
	left := gaugeDesc("balancer_bytes_left", "Bytes that the balancer's running and planned moves have yet to copy. Only the controller reports it.")
	ch <- prometheus.MustNewConstMetric(left, prometheus.GaugeValue, float64(f.BytesLeft))
	blocked := gaugeDesc("balancer_blocked", "Replicas that the balancer should move and cannot. gregor balance status lists them. Only the controller reports it.", "reason")
	for _, kind := range balance.ObstacleKinds() {
		ch <- prometheus.MustNewConstMetric(blocked, prometheus.GaugeValue, float64(f.Blocked[kind]), string(kind))
	}
}
