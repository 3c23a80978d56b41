package records

import "github.com/gregor-broker/gregor/protocol"

// Ends has the offset before which a read stops, for each partition that the read has not finished. A partition is finished only by an
// offset that a broker has shown, and never by silence: clients retry most errors silently, and skip aborted records without a sign.
type Ends map[protocol.TopicPartition]int64

// Reach notes that a reader has all records before an offset, and reports whether the partition is finished.
func (e Ends) Reach(tp protocol.TopicPartition, next int64) bool {
	if next >= e[tp] {
		delete(e, tp)
	}
	_, isOpen := e[tp]
	return !isOpen
}

// EmptyFetch is a leader's response for a partition that has neither batches nor an error.
type EmptyFetch struct {
	// Offset is what the request has asked for.
	Offset int64
	// VisibleEnd is the response's high watermark, or with read_committed its last stable offset.
	VisibleEnd int64
	// LocalStart is the first offset on the leader's disk. A leader sends nothing while it loads earlier records from the bucket.
	LocalStart int64
	// Limited says that a quota, or the batches of another partition, may have kept records out of the response.
	Limited bool
}

// Next is the offset before which the response proves that there are no records, as after compaction. It is Offset if the response proves
// nothing. A new leader's VisibleEnd may be lower than an end that its predecessor has reported.
func (f EmptyFetch) Next() int64 {
	if f.Limited || f.Offset < f.LocalStart {
		return f.Offset
	}
	return max(f.Offset, f.VisibleEnd)
}
