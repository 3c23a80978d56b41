package doctor

import (
	"time"

	"github.com/gregor-broker/gregor/coordinator/share/settings"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/doctor/grouplog"
	"github.com/gregor-broker/gregor/internal/incident"
)

// checkRetention names no value of a setting, because that needs another permission than DESCRIBE.
func (g *groupExam) checkRetention() {
	if g.checkRecentLoss() {
		return
	}
	for _, b := range g.behind {
		switch c := g.topicConfig(b.Topic); {
		case grouplog.Overtaken(b.Offset, b.logStart), b.oldest < min(b.Offset, b.logStart):
			g.reportOvertaken(b.Topic, true).detail("Its offset in %v is %d, and the log starts at %d.", b, b.oldest, b.logStart)
			return
		case c.Delete && c.RetentionMs > 0 && b.age.Milliseconds() > c.RetentionMs/5*4:
			// A new group begins with the oldest records, and catches up. A job that later ones have passed does not.
			urgent := (g.trend.Stagnates() && !b.mayBeRead() || b.oldest < b.Offset) && g.shouldRun() || g.isQueueWithoutWorkers()
			g.reportGroup(warningIf(urgent), "group-retention", []string{b.Topic}, "is about to be overtaken by retention in %s", b.Topic).
				ofKind(kindNearRetention).
				detail("The timestamp of its first unread record in %v is %v old.", b, rounded(b.age)).
				cureBy("Start or speed up the consumers, and raise retention.ms or retention.bytes. To see these, run:", command("topic describe", b.Topic))
			return
		}
	}
}

// isQueueWithoutWorkers does not ask why they have left, because a queue's jobs are to be done also if it was scaled to zero.
func (g *groupExam) isQueueWithoutWorkers() bool {
	return g.IsShareGroup() && g.Members == 0 && settings.OfLeader(g.Config, g.img, g.Group).Queue
}

// checkRecentLoss reports a loss from the group's history, with the place where the consumers have continued.
func (g *groupExam) checkRecentLoss() (found bool) {
	lost, latest := g.last(grouplog.RecordsLost), g.last(grouplog.RecordsLost, grouplog.Resumed)
	if lost.Event == "" || !g.recent(latest) || g.abandoned(lost.Topic) {
		return false
	}
	ago := g.now.Sub(lost.Time)
	urgent := ago < incident.Kept-time.Minute // excusePurges must still know of a purge
	f := g.reportOvertaken(lost.Topic, urgent).detail("%v ago, %s.", rounded(ago), lost.Reason)
	if latest != lost && latest.Topic == lost.Topic {
		f.Detail += " Then " + latest.Reason + "."
	}
	return true
}

func (g *groupExam) reportOvertaken(topic string, urgent bool) *finding {
	f := g.reportGroup(warningIf(urgent && g.shouldRun()), "group-retention", []string{topic}, "was overtaken by retention in %s", topic).
		ofKind(kindOvertaken)
	if g.IsShareGroup() {
		return f.cureBy("Raise the topic's retention. The group continues with the records that are left. To see the retention, run:", command("topic describe", topic))
	}
	reset := command("group reset", g.Group, "--to start --topic="+topic)
	reset.Reset = &diagnosis.Reset{Group: g.Group, Topic: topic, To: "start"}
	return f.cureBy("Raise the topic's retention. "+latestSkipsTheRest+" To read all partitions from their start, stop the consumers and run:", reset)
}

const latestSkipsTheRest = "With auto.offset.reset=latest, consumers also skip the records that are left."
