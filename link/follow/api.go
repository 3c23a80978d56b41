package follow

import (
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

// The types in this file are the JSON of the routes under /follow. An error that is the asker's wraps a
// *kerr.Error: RESOURCE_NOT_FOUND, INVALID_REQUEST, or POLICY_VIOLATION for what may not be done now.

// AddRequest asks for a link.
type AddRequest struct {
	Name    string   `json:"name"`
	Servers []string `json:"servers"`
	// Properties are a Kafka client's, as source.Inline leaves them.
	Properties map[string]string `json:"properties,omitempty"`
	// Topics is a regular expression for whole names; empty stands for all.
	Topics string `json:"topics,omitempty"`
	// Groups is the best that the source allows if it is empty.
	Groups metadata.LinkGroups `json:"groups,omitempty"`
	// ReplaceGroups allows that this cluster's own groups and transactional ids are deleted.
	ReplaceGroups bool `json:"replaceGroups,omitempty"`
	// Deletes has topics deleted here that are deleted at the source.
	Deletes bool `json:"deletes,omitempty"`
	// NoAccess leaves ACLs and quotas alone.
	NoAccess bool `json:"noAccess,omitempty"`
	// Rate is in bytes a second for each broker; 0 is no limit.
	Rate int64 `json:"rate,omitempty"`
	// Forward and AcceptedRisks are as in ForwardingRequest. With Forward, Groups defaults to metadata.GroupsByOffsets.
	Forward       bool     `json:"forward,omitempty"`
	AcceptedRisks []string `json:"acceptedRisks,omitempty"`
	// DryRun only looks.
	DryRun bool `json:"dryRun,omitempty"`
}

// Survey is what a source has, and what of it can be followed.
type Survey struct {
	Release    string              `json:"release"`
	Cluster    string              `json:"cluster"`
	Brokers    int                 `json:"brokers"`
	Topics     int                 `json:"topics"`
	Partitions int                 `json:"partitions"`
	Groups     metadata.LinkGroups `json:"groups"`
	Parts      []Part              `json:"parts"`
	Warnings   []string            `json:"warnings,omitempty"`
}

// Part is one kind of thing that a source has: records, groups, transactions, settings, group settings, ACLs, quotas or passwords.
type Part struct {
	Name     string `json:"name"`
	Followed bool   `json:"followed"`
	// Note says why not, or what of it is left out.
	Note string `json:"note,omitempty"`
}

// Change alters a link. What is nil stays.
type Change struct {
	// Paused=false also accepts the loss for which the link has paused itself. On a link that is not paused, it accepts the loss for which
	// partitions have stopped.
	Paused *bool  `json:"paused,omitempty"`
	Rate   *int64 `json:"rate,omitempty"`
	// Servers and Properties must lead to the same cluster.
	Servers    []string           `json:"servers,omitempty"`
	Properties *map[string]string `json:"properties,omitempty"`
	// Acknowledge clears the reports of records that were missed or truncated so far, or that the source has brought back.
	Acknowledge bool `json:"acknowledge,omitempty"`
	// AcceptedHidden replaces that of metadata.Link.
	AcceptedHidden *string `json:"acceptedHidden,omitempty"`
}

// Status is how a link stands. It has no secrets.
type Status struct {
	Name    string              `json:"name"`
	State   metadata.LinkState  `json:"state"`
	Paused  bool                `json:"paused"`
	Servers []string            `json:"servers"`
	Cluster string              `json:"cluster"`
	Groups  metadata.LinkGroups `json:"groups"`
	Rate    int64               `json:"rate"`
	Lag
	// AcceptsLoss says that the link discards what the source has lost, because it has just been resumed after that loss.
	AcceptsLoss bool `json:"acceptsLoss,omitempty"`
	// BytesPerSecond is what all brokers have copied lately.
	BytesPerSecond int64         `json:"bytesPerSecond"`
	Topics         []TopicStatus `json:"topics"`
	Parts          []Part        `json:"parts"`
	// Troubles are the errors and warnings of the link and of all topics, limited to the first maxProblems.
	Troubles []Trouble `json:"troubles"`
	// Switch is the last one that was asked for.
	Switch metadata.LinkSwitch `json:"switch,omitzero"`
	// Awaited says what a switch that is under way waits for.
	Awaited string `json:"awaited,omitempty"`
	// Strays counts the late writes, which the source got after the cutover, up to maxLateWrites.
	Strays int `json:"strays"`
	// MoreStrays says that the search has ended at its limit.
	MoreStrays bool `json:"moreStrays,omitempty"`
	// StraysUnknown says why the source may have more strays than were counted.
	StraysUnknown string `json:"straysUnknown,omitempty"`
	// FirstCopy is nil once every mirror partition has caught up.
	FirstCopy *FirstCopy `json:"firstCopy,omitempty"`
	// Migration is nil unless the link forwards, or has moved groups.
	Migration *Migration `json:"migration,omitempty"`
}

// Lag is how far some partitions are behind the source.
type Lag struct {
	Partitions    int   `json:"partitions"`
	RecordsBehind int64 `json:"recordsBehind"`
	// SecondsBehind is the longest time since one of them had all that the source had.
	SecondsBehind float64 `json:"secondsBehind"`
}

// TopicStatus is how one shadow stands.
type TopicStatus struct {
	Name string `json:"name"`
	Lag
	// Gone says that the source has deleted it.
	Gone bool `json:"gone,omitempty"`
}

// Trouble is an error or warning that an operator should know about.
type Trouble struct {
	// Topic is empty for the whole link, Partition is -1 for a whole topic.
	Topic     string `json:"topic,omitempty"`
	Partition int32  `json:"partition"`
	What      string `json:"what"`
}

// SwitchRequest asks for the switch.
type SwitchRequest struct {
	// Wait begins although the source has been written to lately: its clients are being cut off.
	Wait bool `json:"wait,omitempty"`
	// Now ends the logs where they are. It is for a source that is dead.
	Now bool `json:"now,omitempty"`
	// PatienceMs is how long the switch may take until everything is as before; 0 stands for DefaultPatience.
	PatienceMs int64 `json:"patienceMs,omitempty"`
	// Cancel ends the switch that is in progress, and sends the source's clients back. It excludes Wait and Now.
	Cancel bool `json:"cancel,omitempty"`
}

// DefaultPatience is far below the two minutes for which producers try by default.
const DefaultPatience = 30 * time.Second

// SwitchResult is what became of a switch.
type SwitchResult struct {
	// Switched is false if nothing was changed. Refusal then gives the reason.
	Switched bool   `json:"switched"`
	Refusal  string `json:"refusal,omitempty"`
	// RetryAfterMs is set if the only reason is that the link has not watched the source for long enough. It is the time that is missing.
	RetryAfterMs int64 `json:"retryAfterMs,omitempty"`
	// GaveUp says that the source's clients are sent back to their bootstrap address until the next switch.
	GaveUp bool `json:"gaveUp,omitempty"`
	// StillForwards says that the cutover of a link that forwards has not begun, so the moved applications were not affected.
	StillForwards bool `json:"stillForwards,omitempty"`
	// Writers are the partitions that were written to lately, if that is the reason.
	Writers []Writer            `json:"writers,omitempty"`
	Switch  metadata.LinkSwitch `json:"switch,omitzero"`
	// Missing are the partitions of which a switch with Now may have left records at the source.
	Missing []Missing `json:"missing,omitempty"`
	// Warnings say what has to be done at once.
	Warnings []string `json:"warnings,omitempty"`
}

// Writer is a producer that has written to a partition of the source lately.
type Writer struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// ProducerID is -1 for one that is not idempotent.
	ProducerID int64   `json:"producerId"`
	SecondsAgo float64 `json:"secondsAgo"`
}

// Missing says what of a partition may be only at the source.
type Missing struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// From is where the log ends here. Records is how many more the source is known to have had.
	From    int64 `json:"from"`
	Records int64 `json:"records"`
	// SinceMs is when the log was last known to be whole, or 0 if its present leader does not know.
	SinceMs int64 `json:"sinceMs"`
}

// StraysRequest asks for the records that the source got after the switch.
type StraysRequest struct {
	// Write appends them to their partitions here. They are no strays afterwards.
	Write bool `json:"write,omitempty"`
	// Topics is a regular expression for whole names. Empty stands for all topics, but then the strays of compacted topics are not written.
	Topics string `json:"topics,omitempty"`
	// Allowed says whether the asker may read a topic, and with Write also write to it. Nil allows all.
	Allowed func(topic string) bool `json:"-"`
}

// Strays are records that the source got after the switch.
type Strays struct {
	// Records are the first maxLateWrites records, or fewer if they are large. More says that there are others.
	Records []Stray `json:"records"`
	More    bool    `json:"more,omitempty"`
	// Written counts those that were appended here.
	Written  int       `json:"written"`
	Troubles []Trouble `json:"troubles,omitempty"`
	// Warnings say what was not searched, and what writing the records would skip or overwrite.
	Warnings []string `json:"warnings,omitempty"`
}

// Stray is one record, at the source's offset.
type Stray struct {
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	Offset      int64  `json:"offset"`
	TimestampMs int64  `json:"timestampMs"`
	Key         []byte `json:"key"`
	Value       []byte `json:"value"`
}

// Figures are one broker's share of the link, for its metrics.
type Figures struct {
	// Lag is that of the shadows that this broker leads. The link coordinator adds the partitions that have no shadow.
	Lag
	// Troubles counts the errors and warnings of these mirror topics. The link coordinator adds those of the link.
	Troubles int
	// Stopped says that one of these partitions has stopped, because the source has lost its records.
	Stopped bool
	// Strays is 0 except on the link coordinator.
	Strays int
	// ForwardedBatches and ForwardedBytes count what was acknowledged, and ForwardErrors the batches that the link or the source has failed.
	ForwardedBatches, ForwardedBytes, ForwardErrors int64
}
