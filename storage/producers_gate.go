package storage

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
)

// ProducerGate watches the memory that producer state takes. Logs call it under their locks, so it must not block.
type ProducerGate interface {
	// AdmitsProducer decides whether a partition accepts a client's batch from a producer that the partition does not know.
	// Replication, recovery and the coordinators need no admission.
	AdmitsProducer(TopicPartition) bool
	// NoteProducers reports that a log knows more producers than before, whatever their origin.
	NoteProducers(added int)
}

// ErrNoMemoryForProducer rejects a batch that the ProducerGate has not admitted. With this code, clients keep the batch and retry.
var ErrNoMemoryForProducer = protocol.Errorf(kerr.NotEnoughReplicas,
	"a broker has no memory for more producers of this topic; reuse producers, and run gregor doctor")

// admitsProducer always admits a known producer. Under mu.
func (l *Log) admitsProducer(id int64) bool {
	return l.producerGate == nil || l.producers.knows(id) || l.producerGate.AdmitsProducer(l.tp)
}
