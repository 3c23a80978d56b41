package node

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/follow"
	"github.com/gregor-broker/gregor/protocol"
)

// A producer that only writes never looks for a coordinator. It must hear that its transaction did not come along,
// also in a cluster that has no log of transactions yet.
func TestProducerHearsThatItsTransactionStayedBehind(t *testing.T) {
	simulated(t, testProducerHearsThatItsTransactionStayedBehind)
}

func testProducerHearsThatItsTransactionStayedBehind(t *testing.T) {
	f := newFollowing(t)
	id := "x"
	p := f.busySource().init(5, id, 600_000, nobody)
	f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
	f.copied()
	f.mustSwitch()
	req := &kmsg.ProduceRequest{TransactionID: &id, Acks: -1, TimeoutMillis: 5000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: "a", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: protocol.AppendBatch(nil,
			protocol.BatchParams{Transactional: true, Producer: &protocol.Producer{ID: p.id, Epoch: p.epoch}}, []protocol.Record{{}})}},
	}}}
	here := f.scribe(f.here)
	f.until("the producer is refused for good", func(*follow.Status) bool {
		return here.ask(req, 12).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode == kerr.InvalidProducerIDMapping.Code
	})
}
