package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
)

// TestNoBatchOvertakesARefusedOne: a log takes any sequence from a producer that it does not know. If it took the batch
// behind a refused one, it would refuse the retry of that one for ever (KAFKA-15591).
func TestNoBatchOvertakesARefusedOne(t *testing.T) {
	for name, first := range map[string]int32{"a new producer": 0, "a producer that was forgotten": 50} {
		t.Run(name, func(t *testing.T) {
			b := startBroker(t, nil)
			b.createTopic("other", 1, nil)
			byID := b.createTopic("by-id", 1, nil)
			c := b.dial()
			expect := func(topic string, producer int64, sequence int32, code int16, offset int64) {
				t.Helper()
				batch := records(protocol.BatchParams{Producer: &protocol.Producer{ID: producer, BaseSequence: sequence}}, 2, 10)
				if p := c.produce(9, -1, topic, [16]byte{}, 0, batch); p.ErrorCode != code || p.BaseOffset != offset {
					t.Fatalf("%s, producer %d, sequence %d: code %d, offset %d; want %d, %d", topic, producer, sequence, p.ErrorCode, p.BaseOffset, code, offset)
				}
			}
			expect("t", 7, first, kerr.UnknownTopicOrPartition.Code, -1)
			expect("t", 7, first+2, kerr.UnknownTopicOrPartition.Code, -1)
			b.createTopic("t", 1, nil)
			c.produce(13, -1, "", byID, 0, records(protocol.BatchParams{}, 1, 10)) // its id stays in the memory of requests
			expect("t", 7, first+4, kerr.NotEnoughReplicas.Code, -1)

			// Other producers and partitions still begin where they like (KIP-360).
			expect("t", 8, 30, 0, 0)
			expect("other", 7, 30, 0, 0)

			for i := range int32(3) {
				expect("t", 7, first+2*i, 0, int64(2+2*i))
			}

			// This producer has written its failed batch to another broker.
			expect("moved", 7, first, kerr.UnknownTopicOrPartition.Code, -1)
			b.createTopic("moved", 1, nil)
			expect("moved", 7, first+2, kerr.NotEnoughReplicas.Code, -1)
			expect("moved", 7, first+4, kerr.NotEnoughReplicas.Code, -1)
			expect("moved", 7, first+2, 0, 0)
		})
	}
}
