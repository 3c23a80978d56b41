package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/broker/lag"
	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/internal/text"
)

const (
	// betweenRounds is longer than partitions have no owner in a cooperative rebalance.
	betweenRounds = 10 * time.Second
	// metadataRefresh is longer than clients need by default to notice new partitions.
	metadataRefresh = 6 * time.Minute
)

// unassigned returns the group's positions in the subscribed partitions that no member has. Without a committed offset, that is 0.
func (g *groupExam) unassigned() (positions []lag.Position) {
	owned := map[lag.Position]bool{}
	for _, m := range g.roster.Members {
		for topic, partitions := range m.Assigned {
			for _, p := range partitions {
				owned[lag.EndOf(topic, p)] = true
			}
		}
	}
	if g.roster.State != "Stable" || len(g.roster.Members) == 0 || g.stableFor() < betweenRounds {
		return nil
	}
	for _, topic := range g.roster.Topics {
		for p := int32(0); g.img.HasPartition(topic, p); p++ {
			if !owned[lag.EndOf(topic, p)] {
				positions = append(positions, lag.Position{Topic: topic, Partition: p, Offset: max(0, g.Committed[topic][p])})
			}
		}
	}
	return positions
}

func (g *groupExam) stableFor() time.Duration { return g.now.Sub(g.last(group.Settled).Time) }

func (g *groupExam) checkUnassigned(bounds, unread map[lag.Position]lag.Unread) {
	var partitions, topics []string
	var records int64
	var oldest time.Duration
	for _, at := range g.unassigned() {
		if b, waits := g.backlogAt(at, bounds, unread); waits {
			partitions = append(partitions, fmt.Sprint(b))
			topics = append(topics, b.Topic)
			records += b.records
			oldest = max(oldest, b.age)
		}
	}
	if partitions == nil {
		return
	}
	severity := warningIf(min(oldest, g.stableFor()) > metadataRefresh)
	g.reportGroup(severity, "group-unassigned", slices.Compact(topics), "assigns %s to no member, with a lag of %d", text.Few(partitions), records).
		detail("The group's leader assigns new partitions when it refreshes its metadata, by default within five minutes. "+
			"Some libraries never do so for a topic to which the leader does not subscribe.").
		cureBy("Restart one consumer, so that the group rebalances. To see the partitions, run:", command("group lag", g.Group))
}
