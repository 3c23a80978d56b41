package validation

import (
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/internal/clients"
	"github.com/gregor-broker/gregor/internal/incident"
	"github.com/gregor-broker/gregor/internal/text"
)

const (
	// mostNamedSeries bounds the series with the name of an application, which clients choose. Further applications share a name.
	mostNamedSeries   = 1000
	otherApplications = "(others)"
)

// labels has only the topic for valid records.
type labels struct{ topic, application, outcome, reason string }

type series struct {
	records int64
	changed time.Time
}

// counts has the series of the metrics.
type counts struct {
	mu      sync.Mutex
	series  map[labels]*series
	named   int
	sweptAt time.Time
}

func (c *counts) add(l labels, records int) {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sweep(now)
	if l.application != "" && c.series[l] == nil && c.named >= mostNamedSeries {
		l.application = otherApplications
	}
	s := c.series[l]
	if s == nil {
		s = &series{}
		c.series[l] = s
		if l.application != "" {
			c.named++
		}
	}
	s.records += int64(records)
	s.changed = now
}

// sweep drops the series of deleted topics and of corrected applications. The caller holds mu.
func (c *counts) sweep(now time.Time) {
	if now.Sub(c.sweptAt) < unusedFor {
		return
	}
	c.sweptAt = now
	maps.DeleteFunc(c.series, func(l labels, s *series) bool {
		isUnused := now.Sub(s.changed) > unusedFor
		if isUnused && l.application != "" {
			c.named--
		}
		return isUnused
	})
}

func (c *counts) current() map[labels]int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sweep(time.Now())
	all := make(map[labels]int64, len(c.series))
	for l, s := range c.series {
		all[l] = s.records
	}
	return all
}

// Counters passes each series of the metrics to add. They name topics and applications, so they do not belong on /metrics, which
// needs no login.
func (s *Service) Counters(add func(name, help string, value int64, labels []string, values ...string)) {
	for l, records := range s.counts.current() {
		if l.outcome == "" {
			add("gregor_schema_validation_valid_records_total", "Records that have passed schema validation, and that this broker has appended.",
				records, []string{"topic"}, l.topic)
		} else {
			add("gregor_schema_validation_flagged_records_total",
				"Records that schema validation has rejected, reported or accepted in doubt. The valid records of a rejected batch are not counted.",
				records, []string{"application", "outcome", "reason", "topic"}, l.application, l.outcome, l.reason, l.topic)
		}
	}
}

// countFindings passes the final verdicts on a batch to the metrics and to the doctor.
func (in *inspection) countFindings() {
	f := &in.findings
	if in.Rejected() {
		in.flag(incident.RecordsRejected, "rejected", reason.isInvalid, f.invalid[0].Message)
		return
	}
	in.counts.add(labels{topic: in.batch.Sender.Topic}, f.records[fits])
	if f.invalid != nil {
		in.flag(incident.RecordsReported, "reported", reason.isInvalid, f.invalid[0].Message)
	}
	if f.doubt != "" {
		in.flag(incident.RecordsInDoubt, "in_doubt", reason.isDoubt, f.doubt)
	}
}

func (in *inspection) flag(kind, outcome string, selected func(reason) bool, explanation string) {
	sender := in.batch.Sender
	sender.Kind = kind
	in.o.Incidents.AddMany(sender, explanation, in.findings.count(selected))

	application := strings.ToValidUTF8(clients.Name(text.Clip(sender.Client)), "\ufffd")
	for r, records := range in.findings.records {
		if records > 0 && selected(reason(r)) {
			in.counts.add(labels{sender.Topic, application, outcome, reasonLabels[r]}, records)
		}
	}
}
