// Package index has the three indexes of a segment, in Apache Kafka's formats: an [Index] of offsets, an [Index] of timestamps, and
// the [Aborted] transactions. All methods may be called while another goroutine appends. An index cannot repair itself: it returns a
// *format.CorruptError, and the segment rebuilds it from the batches.
package index
