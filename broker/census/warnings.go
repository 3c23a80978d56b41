package census

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata/service"
)

const seeManual = " See docs/emergencies/memory.md"

// GeneralCure is for state that has no large family.
const GeneralCure = "Give the broker more memory, or add brokers." + seeManual

// Kinds lists all kinds of state.
var Kinds = []Kind{Producers, Groups, TransactionalIDs, Partitions, Connections}

// Cure says what to do about a large family.
func (k Kind) Cure() string {
	switch k {
	case Producers:
		return "Make the application reuse its producers, and lower producer.id.expiration.ms." + seeManual + "#producers"
	case Groups:
		return "Make the application reuse its group.id, and delete the abandoned groups." + seeManual + "#groups"
	case TransactionalIDs:
		return "Make the application reuse its transactional.id, and lower transactional.id.expiration.ms." + seeManual + "#transactional-ids"
	case Partitions:
		return "Delete unused topics, and consider auto.create.topics.enable=false." + seeManual + "#other-state"
	case Connections:
		return "Make the applications close their clients, and consider max.connections.per.ip." + seeManual + "#other-state"
	}
	return GeneralCure
}

// logChanges logs when a warning begins, and when a family closes or opens.
func (c *Census) logChanges(before, now *Report) {
	const warning = "the state of applications weighs more than half of the memory limit"
	line := func() *zerolog.Event {
		return c.o.Log.Warn().Int64("total_bytes", now.Total).Int64("limit_bytes", now.Limit) //nolint:zerologlint // the callers send it
	}
	about := func(f Family) *zerolog.Event {
		return line().Str("kind", string(f.Kind)).Str("family", f.Name()).Int("items", f.Items).Str("cure", f.Kind.Cure())
	}
	if now.Warns() && !before.Warns() && len(now.Large) == 0 {
		line().Str("cure", GeneralCure).Msg(warning)
	}
	for _, f := range now.Large {
		warned := before.Warns() && before.large(f.Kind, f.Example) != nil
		if now.Warns() && !warned {
			about(f).Msg(warning)
		}
		if f.Closed && !before.closed(f.Kind, f.Example) {
			about(f).Msg("the broker is short of memory, and rejects new producers, groups or transactional ids of a family")
		}
	}
	for _, f := range before.Large {
		if f.Closed && !now.closed(f.Kind, f.Example) {
			c.o.Log.Info().Str("kind", string(f.Kind)).Str("family", f.Name()).Msg("the broker accepts new producers, groups or transactional ids of a family again")
		}
	}
}

var (
	weightDesc = service.Desc("state_weight_bytes", "Weight of the state that applications keep in this broker's memory, by kind.", "kind")
	limitDesc  = service.Desc("state_limit_bytes", "Memory limit with which the weight of the state is compared, or 0 if no limit is known.")
)

// Offer has the metrics that name no topic and no group. Package kafkanames serves those of the families.
func (c *Census) Offer() service.Offer {
	collect := func(ch chan<- prometheus.Metric) {
		r := c.Report()
		ch <- prometheus.MustNewConstMetric(limitDesc, prometheus.GaugeValue, float64(r.Limit))
		for _, kind := range Kinds {
			ch <- prometheus.MustNewConstMetric(weightDesc, prometheus.GaugeValue, float64(r.ByKind[kind]), string(kind))
		}
	}
	return service.Offer{Metrics: []prometheus.Collector{service.Collector(collect)}}
}
