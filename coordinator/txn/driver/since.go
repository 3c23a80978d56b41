package driver

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/internal/tagged"
	"github.com/gregor-broker/gregor/metadata"
)

// Which topic a name means.
//
// Transactions know their partitions by name, in their records and between brokers: both
// are Kafka's formats. But a topic may be deleted while a transaction is open, and another
// one be created with its name. A marker goes to whatever has the name when it is written.
// That does no harm, as long as whoever writes it has heard of the topic that the producer
// wrote to. With older metadata a coordinator would send the marker to the previous
// topic's leader, or to nobody, and a leader would write it to a log that is about to be
// deleted. Readers of committed records would then wait forever on the new topic.
//
// So a broker that names topics to another one also sends the revision of its metadata
// from which on the names mean these topics, in a tagged field that is not Kafka's. A
// broker that has not reached that revision refuses. A coordinator that took over needs no
// such revision: its metadata contains its own election (see knowsCoordinator), and the
// previous coordinator served nobody who knew more.

// sinceTag holds the revision of metadata, 8 bytes, that a request is meant with.
const sinceTag = tagged.TopicsSince

// topicsSince is the revision from which on metadata has the topics that an image has
// under these names.
func topicsSince(img *metadata.Image, tps []txn.TopicPartition) (revision int64) {
	for _, tp := range tps {
		if t := img.Topic(tp.Topic); t != nil {
			revision = max(revision, t.Created)
		}
	}
	return revision
}

func tagSince(tags *kmsg.Tags, revision int64) {
	tags.Set(sinceTag, binary.BigEndian.AppendUint64(nil, uint64(revision)))
}

// MeantSince is the revision of metadata that a request between brokers is meant with, 0
// where its tagged fields name none.
func MeantSince(tags *kmsg.Tags) (revision int64) {
	tags.Each(func(tag uint32, value []byte) {
		if tag == sinceTag && len(value) == 8 {
			revision = int64(binary.BigEndian.Uint64(value))
		}
	})
	return revision
}

// FromCoordinator tells a coordinator's request, which always names a revision, from an administrator's.
func FromCoordinator(tags *kmsg.Tags) (is bool) {
	tags.Each(func(tag uint32, _ []byte) { is = is || tag == sinceTag })
	return is
}
