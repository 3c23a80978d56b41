package follow

import "github.com/gregor-broker/gregor/metadata"

// The types in this file are the JSON of the routes with which applications move before the cutover.

// ForwardingRequest switches a link's forwarding on or off.
type ForwardingRequest struct {
	Forward bool `json:"forward"`
	// AcceptedRisks replaces the risks that were accepted so far.
	AcceptedRisks []string `json:"acceptedRisks,omitempty"`
	DryRun        bool     `json:"dryRun,omitempty"`
}

// ForwardingResult is the response to a ForwardingRequest.
type ForwardingResult struct {
	Warnings []string `json:"warnings,omitempty"`
}

// MoveGroupRequest moves a consumer group from the source to this cluster, or back.
type MoveGroupRequest struct {
	Group string `json:"group"`
	Back  bool   `json:"back,omitempty"`
	// Properties replace the link's client properties for this request. Moving back needs READ on the group at the source.
	Properties map[string]string `json:"properties,omitempty"`
	DryRun     bool              `json:"dryRun,omitempty"`
}

// GroupMove is what a MoveGroupRequest has done, or would do.
type GroupMove struct {
	// AlreadyThere says that the group was at its destination before the request, and keeps its offsets.
	AlreadyThere bool `json:"alreadyThere,omitempty"`
	// Offsets are those at which the group continues at its destination.
	Offsets  []MovedOffset `json:"offsets"`
	Warnings []string      `json:"warnings,omitempty"`
}

// MovedOffset is a committed offset of a group that moves.
type MovedOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// Migration says which applications still use the source, and which have moved. Writes count for a minute.
type Migration struct {
	Forward       bool     `json:"forward"`
	AcceptedRisks []string `json:"acceptedRisks,omitempty"`
	// TopicsWrittenAtSource have producers that do not use this cluster. The link cannot see who these producers are.
	TopicsWrittenAtSource []string            `json:"topicsWrittenAtSource"`
	ForwardedProducers    []ForwardedProducer `json:"forwardedProducers"`
	// TopicsOnlyHere are not mirror topics, so the source does not get their records.
	TopicsOnlyHere []string `json:"topicsOnlyHere"`
	// ActiveGroupsAtSource have members there, and IdleGroupsAtSource only offsets. Only a link that copies offsets lists groups.
	ActiveGroupsAtSource []string `json:"activeGroupsAtSource"`
	IdleGroupsAtSource   []string `json:"idleGroupsAtSource"`
	MovedGroups          []string `json:"movedGroups"`
}

// ForwardedProducer is a client that writes to a topic of the source through this cluster.
type ForwardedProducer struct {
	Principal string `json:"principal"`
	ClientID  string `json:"clientId"`
	Topic     string `json:"topic"`
}

// FirstCopy is the progress of a link while some mirror partitions have never caught up. It counts offsets, including those that
// compaction has removed.
type FirstCopy struct {
	RecordsDone int64 `json:"recordsDone"`
	RecordsLeft int64 `json:"recordsLeft"`
	// SecondsLeft is -1 if the copy has not gained on the source lately.
	SecondsLeft int64 `json:"secondsLeft"`
}

// LocalGroup is a consumer group at its coordinator in this cluster.
type LocalGroup struct {
	Offsets    []Offset `json:"Offsets"`
	HasMembers bool     `json:"HasMembers"`
	Share      bool     `json:"Share"`
}

// MayBeCopied reports whether these offsets may replace those of the group here. A periodic copy that is late must not undo the
// last copy of a group that moves.
func (g GroupOffsets) MayBeCopied(l *metadata.Link) bool {
	place := metadata.GroupAtSource
	if g.Arriving {
		place = metadata.GroupArriving
	}
	return l.Holds(g.Group) && l.Group(g.Group).Place == place
}
