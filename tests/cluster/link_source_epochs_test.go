package cluster

import (
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

func TestEpochOfAnOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, s := threeBrokers(t)
		n.change(func() {
			n.at["a"].epochs = []replication.EpochEnd{{Epoch: 1, EndOffset: 3}, {Epoch: 2, EndOffset: 9}, {Epoch: 4, EndOffset: 9}} // 4 has no records
		})
		for offset, want := range map[int64]int32{0: 1, 2: 1, 3: 2, 8: 2, 9: 5} {
			if got := must(s.EpochAt(t.Context(), orders0, offset)); got != want {
				t.Errorf("offset %d is of epoch %d, want %d", offset, got, want)
			}
		}
	})
}

func FuzzEpochEnd(f *testing.F) {
	ends := []kmsg.OffsetForLeaderEpochResponseTopicPartition{{LeaderEpoch: 7, EndOffset: 99}}
	f.Add(protocol.AppendResponse(nil, 0, &kmsg.OffsetForLeaderEpochResponse{Version: 4, Topics: []kmsg.OffsetForLeaderEpochResponseTopic{{Partitions: ends}}})[8:])
	f.Fuzz(func(t *testing.T, answer []byte) {
		synctest.Test(t, func(t *testing.T) {
			b := &sourceBroker{cluster: "old", hosts: map[int32]string{1: "a"}, topics: sourceOrders(ordersID, 1, 5), fetchVersion: 17}
			s := openSource(t, source.Options{Servers: []string{"a:9092"}, Dial: everywhere(func(key, version int16, _ []byte) []byte {
				if key == int16(kmsg.OffsetForLeaderEpoch) {
					return answer
				}
				req := kmsg.RequestForKey(key)
				req.SetVersion(version)
				return protocol.AppendResponse(nil, 0, b.answer(req))[8:]
			})})
			if epoch, _ := s.EpochAt(t.Context(), orders0, 8); epoch < 0 || epoch > 5 {
				t.Errorf("epoch %d of a leader in epoch 5", epoch)
			}
		})
	})
}
