package doctor

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/internal/diagnosis"
	"github.com/gregor-broker/gregor/node/internal/grouplog"
)

func crashed(departure diagnosis.GroupEvent) bool {
	return departure.Event == string(group.MemberCrashed)
}

// reportCrashes takes a series of restarts that ends in several crashes.
func (g *groupExam) reportCrashes(series []diagnosis.GroupEvent, continues bool) {
	crashes := slices.DeleteFunc(slices.Clone(series), func(e diagnosis.GroupEvent) bool { return !crashed(e) })
	first, last := crashes[0], crashes[len(crashes)-1]
	summary := "has an application that has crashed repeatedly: %s"
	if continues {
		summary = "has an application that keeps crashing: %s"
	}
	g.reportGroup(warningIf(continues), "group-crashing", nil, summary, clientAt(last.Client, last.Host)).
		detail("A member was replaced after a crash %s in %v, the last %v ago. Its process ended without leaving the group, as after an out-of-memory kill.",
			diagnosis.Count(len(crashes), "time"), rounded(g.now.Sub(first.Time)), rounded(g.now.Sub(last.Time))).
		cure("Read the application's log and exit status on that host. For the history, run: gregor group describe %s", argument(g.Group))
}

// checkPoisonRecord looks for a committed offset at which each new owner of the partition dies. An application that dies soon after
// its start commits none of its partitions, so several offsets may be suspects.
func (g *groupExam) checkPoisonRecord() {
	suspects := slices.DeleteFunc(g.GroupLog.RepeatedDeaths(g.Group), func(d grouplog.Deaths) bool { return !g.stillWaitsAt(d) })
	if len(suspects) == 0 {
		return
	}
	slices.SortFunc(suspects, func(a, b grouplog.Deaths) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	worst, topics := suspects[0], []string{suspects[0].Topic}
	var others []string
	for _, d := range suspects[1:] {
		others = append(others, fmt.Sprintf("%d of %s-%d", d.Offset, d.Topic, d.Partition))
		if !slices.Contains(topics, d.Topic) {
			topics = append(topics, d.Topic)
		}
	}
	alternatives := ""
	if others != nil {
		alternatives = fmt.Sprintf(" The same holds for the offsets %s, so look at those too.", diagnosis.List(others))
	}
	g.reportGroup(diagnosis.Warning, "group-poison-record", topics, "has a probable poison record at offset %d of %s-%d", worst.Offset, worst.Topic, worst.Partition).
		detail("%d owners of the partition in a row have crashed or were evicted at this committed offset. The cause may also be one of the next records, or no record at all.%s",
			worst.Count, alternatives).
		cure("To see the record, run: gregor consume -p %d --from %d -n 1 %s. To skip the record, stop the consumers, wait until the group is empty, and run: "+
			"gregor kafka-consumer-groups --bootstrap-server HOST:PORT --group %s --topic %s --reset-offsets --to-offset %d --execute",
			worst.Partition, worst.Offset, argument(worst.Topic), argument(g.Group), argument(fmt.Sprint(worst.Topic, ":", worst.Partition)), worst.Offset+1)
}

// stillWaitsAt says that the group has not moved since recent deaths, and that the dead members could have read the record there.
func (g *groupExam) stillWaitsAt(d grouplog.Deaths) bool {
	i := slices.IndexFunc(g.behind, func(b backlog) bool { return b.Position == d.Position })
	if i < 0 || g.now.Sub(d.Latest[len(d.Latest)-1]) > rebalanceWindow {
		return false
	}
	b := g.behind[i]
	existed := b.age == 0 || max(b.age, b.still) >= g.now.Sub(d.Latest[0])
	return existed && b.Offset >= b.logStart
}
