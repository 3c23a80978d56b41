package records

// NoOffset stands for the committed offset of a partition that has none.
const NoOffset = -1

// Lag is what a group has still to read of one or more partitions.
type Lag struct {
	Records int64
	// AtMost says that Records includes a partition without a committed offset. Its consumer may be anywhere in the log:
	// with auto.offset.reset=latest, it begins at the end.
	AtMost bool
}

// LagOf returns the lag in one partition. Deleted records do not count, because the group can no longer read them. In a topic with
// a delay, logEnd is the due offset.
func LagOf(committed, logStart, logEnd int64) Lag {
	records := max(0, logEnd-max(committed, logStart))
	return Lag{Records: records, AtMost: committed < 0 && records > 0}
}

// OfShareGroup corrects the lag from a share group's start offset with the number of unfinished records that its coordinator reports.
// That number includes the records that wait for their delay, and deleted records until a member fetches.
func (l Lag) OfShareGroup(unfinished, waiting int64) Lag {
	return Lag{Records: max(0, min(l.Records, unfinished-waiting))}
}

// Add adds the lag of more partitions.
func (l *Lag) Add(more Lag) {
	l.Records += more.Records
	l.AtMost = l.AtMost || more.AtMost
}
