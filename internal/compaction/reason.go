package compaction

// Reason says why a replica sets its log aside and copies the partition again. The numbers are sent in Fetch responses.
type Reason int8

// The reasons. A leader sends the first three.
const (
	None Reason = iota
	MissedRemoval
	LostBasis
	OtherOrigin
	ForeignGap
	// Lag is the reason of the leader of a mirror topic, which decides by the clock.
	Lag
	// Reasons is the number of reasons, including None.
	Reasons
)

var reasons = [Reasons]struct{ label, text string }{
	None:          {"none", "nothing is wrong"},
	MissedRemoval: {"missed_removal", "the leader has removed tombstones or transaction markers that this replica has not fetched"},
	LostBasis:     {"lost_records", "the log was compacted in favor of records that an election has lost"},
	OtherOrigin:   {"other_origin", "a leader was elected with an unfinished copy, or has started over itself"},
	ForeignGap:    {"foreign_gap", "the leader's log was compacted before an upgrade, an import or a restore, and may lack tombstones or transaction markers"},
	Lag:           {"lag", "the replica is more than delete.retention.ms behind, and may have missed tombstones or transaction markers"},
}

// Label is the reason as the value of a metric's label.
func (r Reason) Label() string { return reasons[r].label }

// String is the reason for a log line.
func (r Reason) String() string { return reasons[r].text }
