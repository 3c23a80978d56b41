package group

import (
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// Change is something that has happened to a group of any kind. With Config.ReportChanges it is an effect of a runtime.Result,
// so a change that the log rejects is never reported.
type Change struct {
	Kind          ChangeKind
	Group, Member string
	Client        Client
	// Reason is the client's own (KIP-800), or else the coordinator's.
	Reason string
	// Topic is set for OffsetsExpired, and Members for Settled.
	Topic   string
	Members int
	// Progress has the committed offsets of the member's partitions, for MemberEvicted and MemberCrashed. It may be nil.
	Progress *Progress
	// InstanceID is the group.instance.id, for MemberReplaced.
	InstanceID string
	// PollInterval is the member's max.poll.interval.ms, if exceeding it is or may be the reason for MemberEvicted or MemberLeft.
	PollInterval time.Duration
}

// ChangeKind says what has happened, in the words of a group's history.
type ChangeKind string

// The first five kinds begin a rebalance, unless one is under way.
const (
	MemberJoined   ChangeKind = "joined"
	MemberRejoined ChangeKind = "rejoined"
	MemberLeft     ChangeKind = "left"
	MemberEvicted  ChangeKind = "evicted"
	TopicsChanged  ChangeKind = "topics changed"
	// MemberAway is a static member that has left and keeps its partitions. MemberReplaced is one that takes over an instance id.
	MemberAway     ChangeKind = "away"
	MemberReplaced ChangeKind = "replaced"
	// MemberCrashed is a disconnected member whose place a restarted process has taken. The successor has a Change of its own.
	MemberCrashed ChangeKind = "replaced after a crash"
	// Settled says that the group is stable or empty after a change. The group may have been so before.
	Settled        ChangeKind = "rebalanced"
	OffsetsExpired ChangeKind = "offsets expired"
)

const (
	reasonTopics       = "subscribed topics were created, deleted or given more partitions"
	reasonSubscription = "the member's subscription or settings changed"
	reasonAway         = "the static member keeps its partitions until its session expires"

	reasonRestarted       = "its connections were closed, and its application has joined again from the same host"
	reasonStaticRestarted = "its connections were closed, and another process has its group.instance.id"
)

// report comes before the removal of a member that is evicted or has crashed.
func (s *Shard) report(st *step, kind ChangeKind, group, member string, client Client, reason string) {
	s.reportChange(st, Change{Kind: kind, Group: group, Member: member, Client: client, Reason: reason})
}

func (s *Shard) reportChange(st *step, c Change) {
	if !s.cfg.ReportChanges {
		return
	}
	if c.Kind == MemberEvicted || c.Kind == MemberCrashed {
		c.Progress = s.memberProgress(c.Group, c.Member)
	}
	st.Effects = append(st.Effects, c)
}

// reportSlow reports the eviction of a member that has delayed a rebalance.
func (s *Shard) reportSlow(st *step, group, member string, client Client, rebalanceTimeoutMs int32) {
	c := Change{Kind: MemberEvicted, Group: group, Member: member, Client: client, PollInterval: milliseconds(rebalanceTimeoutMs)}
	c.Reason = fmt.Sprintf("did not finish a rebalance within max.poll.interval.ms (%v)", c.PollInterval)
	s.reportChange(st, c)
}

// reportLeft names both causes if the client names none, because a client sends the same request for both.
func (s *Shard) reportLeft(st *step, group, member string, client Client, given *string, rebalanceTimeoutMs int32) {
	c := Change{Kind: MemberLeft, Group: group, Member: member, Client: client, Reason: reasonOr(given, "")}
	if c.Reason == "" {
		c.PollInterval = milliseconds(rebalanceTimeoutMs)
		c.Reason = fmt.Sprintf("the consumer was closed, or did not poll within max.poll.interval.ms (%v)", c.PollInterval)
	}
	s.reportChange(st, c)
}

// reportReplaced reports a static member that takes its instance id over from a former client.
func (s *Shard) reportReplaced(st *step, group, member string, client Client, instanceID *string, former Client) {
	if !s.cfg.ReportChanges {
		return
	}
	c := Change{Kind: MemberReplaced, Group: group, Member: member, Client: client, InstanceID: reasonOr(instanceID, "")}
	c.Reason = fmt.Sprintf("took over group.instance.id %s from %s at %s", c.InstanceID, former.ID, former.Host)
	st.Effects = append(st.Effects, c)
}

// reportSubscription reports a heartbeat that adds a member or begins a new epoch.
func (s *Shard) reportSubscription(st *step, group, member string, client Client, wasMember, bump bool) {
	if !wasMember {
		s.report(st, MemberJoined, group, member, client, st.reason)
	} else if bump {
		s.report(st, MemberRejoined, group, member, client, reasonOr(&st.reason, reasonSubscription))
	}
}

// reportEpoch reports a new epoch that no member has caused.
func (s *Shard) reportEpoch(st *step, group string) {
	if len(st.Effects) == 0 {
		s.report(st, TopicsChanged, group, "", Client{}, reasonTopics)
	}
}

// reportRebalanceEnd reports the end of a rebalance, for all kinds of groups. A heartbeat that changes nothing has no
// records, and costs nothing here.
func (s *Shard) reportRebalanceEnd(r *runtime.Result, id string) {
	if !s.cfg.ReportChanges || len(r.Records) == 0 {
		return
	}
	if g := s.groups[id]; g != nil && (g.isEmpty() || g.stateName() == "Stable") {
		r.Effects = append(r.Effects, Change{Kind: Settled, Group: id, Members: memberCount(g)})
	}
}

func (s *Shard) reportExpired(st *step, group string, gone []topicPartition) {
	if !s.cfg.ReportChanges || len(gone) == 0 {
		return
	}
	topics := map[string]bool{}
	for _, tp := range gone {
		topics[tp.Topic] = true
	}
	reason := fmt.Sprintf("the offsets were unused for offsets.retention.minutes (%v)", s.cfg.OffsetsRetention)
	for _, topic := range sortedKeys(topics) {
		st.Effects = append(st.Effects, Change{Kind: OffsetsExpired, Group: group, Topic: topic, Reason: reason})
	}
}

func reasonOr(given *string, fallback string) string {
	if given == nil || *given == "" {
		return fallback
	}
	return *given
}

// reasonKeptWaiting is no fault of the evicted member.
var reasonKeptWaiting = fmt.Sprintf("the new member waited %v for other members to rejoin", newMemberJoinTimeout)

func reasonSilent(session time.Duration) string {
	return fmt.Sprintf("no heartbeat within the session timeout (%v)", session)
}

func reasonDisconnected(timeout time.Duration) string {
	return fmt.Sprintf("its connections were closed for disconnect.timeout.ms (%v)", timeout)
}
