// Package delayed has what gregor adds to Kafka's protocol for topics with delivery.delay.ms: how a client learns which records
// wait, and how it reads them. Both work with any client library, and other brokers ignore them.
package delayed

import (
	"encoding/binary"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/tagged"
)

// readsWaitingSuffix ends the client id of a consumer that also gets the waiting records. The delay is no access control, so the
// permission to read the topic is enough.
const readsWaitingSuffix = "+waiting"

// ReadingWaiting returns the client id with which a consumer's fetches return the waiting records too, and the real high watermark.
func ReadingWaiting(clientID string) string { return clientID + readsWaitingSuffix }

// ReadsWaiting reports whether a client id comes from ReadingWaiting.
func ReadsWaiting(clientID string) bool { return strings.HasSuffix(clientID, readsWaitingSuffix) }

// SetDueOffset adds the due offset to the response for a partition's latest offset. Versions before 6 cannot carry it.
func SetDueOffset(p *kmsg.ListOffsetsResponseTopicPartition, due int64) {
	p.UnknownTags.Set(tagged.DueOffset, binary.BigEndian.AppendUint64(nil, uint64(due)))
}

// DueOffset returns the first offset that consumers do not get yet, from the response for a partition's latest offset. The offsets
// from there up to p.Offset wait. If the topic has no delay, it returns p.Offset and false.
func DueOffset(p *kmsg.ListOffsetsResponseTopicPartition) (due int64, hasDelay bool) {
	due = p.Offset
	p.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == tagged.DueOffset && len(value) >= 8 {
			due, hasDelay = min(max(int64(binary.BigEndian.Uint64(value)), 0), p.Offset), true
		}
	})
	return due, hasDelay
}
