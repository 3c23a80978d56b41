package migrate

import (
	"fmt"
	"io"
	"strings"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/migrate/internal/transfer"
)

// Report writes what was found and what will be done.
func (p *Plan) Report(w io.Writer) {
	var roles []string
	for _, role := range []string{"broker", "controller"} {
		if p.config.HasRole(role) {
			roles = append(roles, role)
		}
	}
	say := func(format string, args ...any) { fmt.Fprintf(w, format+"\n", args...) }
	say("Apache Kafka, cluster %s, node %d (%s)", p.ClusterID, p.NodeID, strings.Join(roles, ", "))
	if p.Running {
		say("  it is running: this is how it stands now")
	}
	p.reportMetadata(say)
	for _, m := range p.Moves {
		if m.Logs == nil {
			if p.controls() {
				say("%s -> %s: the metadata", m.From, m.To)
			}
			continue
		}
		say("%s -> %s: %s, %s with a second name, %s copied", m.From, m.To, text.Count(len(m.Logs.Logs), "replica"), text.Size(m.Linked), text.Size(m.Copied))
		if len(m.Logs.Left) > 0 {
			say("  stay behind, as they are deleted, set aside, unfinished copies or no logs: %s", transfer.List(m.Logs.Left))
		}
	}
	if len(p.Dropped) > 0 {
		say("configurations of topics without any meaning, which are left out: %s", transfer.List(p.Dropped))
	}
	if len(p.Idle) > 0 {
		say("dynamic settings that Kafka stores and does not apply, which are left out: %s", transfer.List(p.Idle))
	}
}

func (p *Plan) reportMetadata(say func(string, ...any)) {
	s := p.State
	if s == nil {
		return
	}
	partitions, configs := 0, 0
	for _, t := range s.Topics {
		partitions += len(t.Partitions)
	}
	for r := range s.Configs {
		if r.Type != metadata.ConfigTopic {
			configs++
		}
	}
	say("  %s with %s, %s of brokers, groups and others", text.Count(len(s.Topics), "topic"), text.Count(partitions, "partition"), text.Count(configs, "configuration"))
	say("  %s, %s, %s, %s", text.Count(len(s.Scram), "SCRAM credential"), text.Count(len(s.ACLs), "ACL"), text.Count(len(s.Quotas), "quota"), text.Count(len(s.Tokens), "delegation token"))
	say("  the metadata ends at offset %d, epoch %d", s.Position.End, s.Position.Epoch)
}
