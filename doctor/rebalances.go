package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/internal/text"
)

const (
	// rebalanceWindow has room for several rounds of a member that exceeds the default max.poll.interval.ms.
	rebalanceWindow = 30 * time.Minute
	// manyRestarts in a row are a problem.
	manyRestarts  = 3
	slowRebalance = 15 * time.Second

	seeRebalances = "See docs/consumer-groups.md#a-group-keeps-rebalancing"
)

// commandClients join and leave whenever a person runs a command.
var commandClients = []string{"gregor-cli", "console-consumer"}

// failed reports whether a member went without being closed.
func failed(departure diagnosis.GroupEvent) bool {
	return departure.Event == string(group.MemberEvicted) || crashed(departure) || reportsPollTimeout(departure)
}

// reportsPollTimeout recognizes the reason with which the Java consumer leaves by itself after max.poll.interval.ms.
func reportsPollTimeout(departure diagnosis.GroupEvent) bool {
	return strings.Contains(departure.Reason, "poll timeout has expired")
}

// restarts returns the longest series of departures in which each member had joined after the previous one departed. A deployment
// replaces each member once, so it adds one to the series, whatever the number and the client ids of the members.
func (g *groupExam) restarts() (series []diagnosis.GroupEvent) {
	// newcomers have joined since the last departure in the series.
	newcomers := map[string]bool{}
	// lastJoined has the newest member of each client id and host. A successor joins before its crashed predecessor departs.
	lastJoined := map[string]string{}
	// rejoins counts those since the members have changed. The first ones are the later rounds of a cooperative rebalance.
	rejoins := 0
	// In other groups, a rejoin is routine. For example, a Kafka Connect worker rejoins for each change of a connector.
	readsTopics := len(g.roster.Topics) > 0
	for _, event := range g.events {
		if g.now.Sub(event.Time) > rebalanceWindow || slices.Contains(commandClients, event.Client) {
			continue
		}
		depart := func(member string) {
			if rejoins = 0; series == nil || newcomers[member] {
				series = append(series, event)
				clear(newcomers)
			}
		}
		switch group.ChangeKind(event.Event) {
		case group.MemberJoined:
			newcomers[event.Member], rejoins = true, 0
			lastJoined[clientAt(event.Client, event.Host)] = event.Member
		case group.MemberCrashed:
			depart(event.Member)
			newcomers[lastJoined[clientAt(event.Client, event.Host)]] = true
		case group.MemberLeft, group.MemberEvicted:
			depart(event.Member)
		case group.MemberReplaced:
			instance := "instance " + event.InstanceID // the prefix keeps it apart from member ids
			depart(instance)
			newcomers[instance], newcomers[event.Member] = true, true
		case group.MemberRejoined:
			rejoins++
			if readsTopics && rejoins > manyRestarts {
				series = append(series, event)
			}
		}
	}
	return series
}

func (g *groupExam) checkRebalances() {
	series := g.restarts()
	if evicted := g.last(group.MemberEvicted); len(series) < 2 {
		if !g.recent(evicted) || slices.Contains(commandClients, evicted.Client) {
			return
		}
		series = []diagnosis.GroupEvent{evicted}
	}
	latest := series[max(0, len(series)-manyRestarts):]
	last := latest[len(latest)-1]
	span := last.Time.Sub(latest[0].Time)
	continues := len(latest) == manyRestarts && g.now.Sub(last.Time) < time.Minute+span
	if !continues && !g.recent(last) {
		return
	}
	if !slices.ContainsFunc(latest, func(e diagnosis.GroupEvent) bool { return !crashed(e) }) {
		if len(latest) == manyRestarts {
			g.reportCrashes(series, continues)
		}
		return
	}
	summary := "rebalanced because of the member %s"
	if continues {
		summary = "keeps rebalancing through the member %s"
	}
	when := fmt.Sprintf("%v ago", rounded(g.now.Sub(last.Time)))
	if len(series) > 1 {
		when = fmt.Sprintf("%d times in %v, the last %s", len(series), rounded(g.now.Sub(series[0].Time)), when)
	}
	f := g.reportGroup(warningIf(continues && g.suffersFrom(latest)), "group-rebalancing", nil, summary, clientAt(last.Client, last.Host)).
		detail("%s (%s).", when, last.Cause()).
		cure("%s", g.cureRestarts(latest))
	switch {
	case continues && g.mayHavePolledLate(last):
		f.Kind = kindPollsLate
	case continues && g.wasClosed(last):
		f.Kind = kindKeepsClosing
	}
}

// wasClosed reports whether the application has closed the consumer.
func (g *groupExam) wasClosed(departure diagnosis.GroupEvent) bool {
	return departure.Event == string(group.MemberLeft) && !failed(departure) && !g.mayHavePolledLate(departure)
}

func (g *groupExam) cureRestarts(restarts []diagnosis.GroupEvent) string {
	first, last := restarts[0], restarts[len(restarts)-1]
	switch {
	case g.mayHavePolledLate(last):
		return "If processing takes longer than max.poll.interval.ms, raise that setting, or take fewer records at a time. " + seeRebalances
	case failed(last):
		return "Check whether that process was killed, paused or cut off. " + seeRebalances
	case last.Event == string(group.MemberRejoined):
		return "Check why that member keeps changing its subscription, or asks for rebalances. " + seeRebalances
	case last.Event == string(group.MemberReplaced):
		return "Unless that member keeps restarting, give each consumer its own group.instance.id. " + rejectedConsumers
	case g.Members > g.membersSince(first.Time):
		return "Read that member's log to see why it leaves. If it is only a health check, keep it out of this group. " + seeRebalances
	}
	return "Read that member's log to see why it closes its consumer. " + seeRebalances
}

// mayHavePolledLate is false for a member that left before its max.poll.interval.ms could have passed.
func (g *groupExam) mayHavePolledLate(departure diagnosis.GroupEvent) bool {
	interval := departure.PollInterval
	if interval == 0 || failed(departure) {
		return interval > 0 || reportsPollTimeout(departure)
	}
	return !slices.ContainsFunc(g.events, func(e diagnosis.GroupEvent) bool {
		return e.Event == string(group.MemberJoined) && e.Member == departure.Member && e.Time.Before(departure.Time) && departure.Time.Sub(e.Time) < interval
	})
}

// suffersFrom tells a crash loop from the runs of a batch job, from repeated deployments, and from autoscaling.
func (g *groupExam) suffersFrom(restarts []diagnosis.GroupEvent) bool {
	const quickSeries = 5 * time.Minute
	first, last := restarts[0], restarts[len(restarts)-1]
	interruptsOthers := last.Time.Sub(first.Time) < quickSeries && g.Members > g.membersSince(first.Time)
	runs := g.Members > 0 || g.now.Sub(last.Time) < stillNoted // the only member may be between two starts
	fallsBehind := runs && slices.ContainsFunc(g.behind, func(b backlog) bool { return min(b.age, g.activeFor()) > stillLong })
	return failed(last) || interruptsOthers || fallsBehind
}

// membersSince counts the present members that have joined or were replaced since a time.
func (g *groupExam) membersSince(since time.Time) int {
	present := map[string]bool{}
	for _, event := range g.events {
		switch kind := group.ChangeKind(event.Event); {
		case event.Time.Before(since):
		case kind == group.MemberJoined || kind == group.MemberReplaced:
			present[event.Member] = true
		case kind == group.MemberLeft || kind == group.MemberEvicted || kind == group.MemberCrashed:
			delete(present, event.Member)
		}
	}
	return len(present)
}

func (g *groupExam) checkSlowRebalance() {
	took := g.now.Sub(g.rebalancingSince)
	awaited := g.members(func(m group.RosterMember) bool { return m.Awaited })
	if !g.rebalancingSince.IsZero() && took > slowRebalance && len(awaited) > 0 {
		g.reportGroup(warningIf(took > time.Minute), "group-rebalancing", nil, "has been rebalancing for %v, and waits for %s", rounded(took), text.Few(awaited)).
			ofKind(kindSlowRebalance).
			detail("A member rejoins only when the application polls. This member is busy, blocked or dead.").
			cure("Restart that member, or let it poll more often. " + seeRebalances)
	}
}
