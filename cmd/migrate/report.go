package migrate

import (
	"fmt"
	"io"
	"strings"

	"github.com/gregor-broker/gregor/metadata"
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
		say("%s -> %s: %s, %s with a second name, %s copied", m.From, m.To, count(len(m.Logs.Logs), "replica"), bytes(m.Linked), bytes(m.Copied))
		if len(m.Logs.Left) > 0 {
			say("  stay behind, as they are deleted, set aside, unfinished copies or no logs: %s", list(m.Logs.Left))
		}
	}
	if len(p.Dropped) > 0 {
		say("configurations of topics without any meaning, which are left out: %s", list(p.Dropped))
	}
	if len(p.Idle) > 0 {
		say("dynamic settings that Kafka stores and does not apply, which are left out: %s", list(p.Idle))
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
	say("  %s with %s, %s of brokers, groups and others", count(len(s.Topics), "topic"), count(partitions, "partition"), count(configs, "configuration"))
	say("  %s, %s, %s, %s", count(len(s.Scram), "SCRAM credential"), count(len(s.ACLs), "ACL"), count(len(s.Quotas), "quota"), count(len(s.Tokens), "delegation token"))
	say("  the metadata ends at offset %d, epoch %d", s.Position.End, s.Position.Epoch)
}

func count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// mostListed is how many names a line has.
const mostListed = 20

func list(names []string) string {
	if more := len(names) - mostListed; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:mostListed], ", "), more)
	}
	return strings.Join(names, ", ")
}

// bytes writes a size as people say it.
func bytes(n int64) string {
	for _, unit := range []struct {
		size int64
		name string
	}{{1 << 40, "TiB"}, {1 << 30, "GiB"}, {1 << 20, "MiB"}, {1 << 10, "KiB"}} {
		if n >= unit.size {
			return fmt.Sprintf("%.1f %s", float64(n)/float64(unit.size), unit.name)
		}
	}
	return fmt.Sprintf("%d bytes", n)
}
