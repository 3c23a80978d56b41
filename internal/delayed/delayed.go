// Package delayed has what gregor adds to Kafka's protocol for topics with delivery.delay.ms: how a client learns which records
// wait, and how it reads them. Both work with any client library, and other brokers ignore them.
package delayed

import (
	"encoding/binary"
	"math"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/tagged"
)

// readsWaitingSuffix ends the client id of a consumer that also gets the waiting records. The delay is no access control, so the
// permission to read the topic is enough.
const readsWaitingSuffix = "+waiting"

// ReadingWaiting returns the client id for which Fetch and ListOffsets include the waiting records.
func ReadingWaiting(clientID string) string { return clientID + readsWaitingSuffix }

// ReadsWaiting reports whether a client id comes from ReadingWaiting.
func ReadsWaiting(clientID string) bool { return strings.HasSuffix(clientID, readsWaitingSuffix) }

// ListWaiting makes ListOffsets include a partition's waiting records, whatever the client id is. Versions before 6 cannot ask for that.
func ListWaiting(p *kmsg.ListOffsetsRequestTopicPartition) { p.UnknownTags.Set(tagged.DueOffset, nil) }

// ListsWaiting reports whether ListWaiting was called for a partition.
func ListsWaiting(p *kmsg.ListOffsetsRequestTopicPartition) bool {
	_, found := tagged.Value(&p.UnknownTags, tagged.DueOffset)
	return found
}

// Describe adds the due offset and the delay to the response for a partition's latest offset. Versions before 6 cannot carry them.
func Describe(p *kmsg.ListOffsetsResponseTopicPartition, due int64, delay time.Duration) {
	p.UnknownTags.Set(tagged.DueOffset, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(due)), uint64(delay.Milliseconds())))
}

// State is what a partition with a delay withholds. It is zero for other partitions.
type State struct {
	// Waiting is the number of offsets before the latest offset that are not due.
	Waiting int64
	Delay   time.Duration
}

// StateOf reads the response for a partition's latest offset.
func StateOf(p *kmsg.ListOffsetsResponseTopicPartition) State {
	value, _ := tagged.Value(&p.UnknownTags, tagged.DueOffset)
	if len(value) < 16 {
		return State{}
	}
	due, ms := int64(binary.BigEndian.Uint64(value)), binary.BigEndian.Uint64(value[8:])
	return State{Waiting: max(0, p.Offset-max(due, 0)), Delay: time.Duration(min(ms, math.MaxInt64/uint64(time.Millisecond))) * time.Millisecond}
}
