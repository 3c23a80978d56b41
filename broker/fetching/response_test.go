package fetching

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

var (
	genName = rapid.StringMatching(`[a-z.]{0,20}`)
	genID   = rapid.Custom(func(t *rapid.T) (id [16]byte) {
		copy(id[:], rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(t, "id"))
		return id
	})
	genBytes = rapid.SliceOfN(rapid.Byte(), 0, 300)
	genCount = rapid.IntRange(0, 3)
)

func genText(t *rapid.T) *string {
	if rapid.Bool().Draw(t, "null") {
		return nil
	}
	s := rapid.String().Draw(t, "text")
	return &s
}

func TestFetchResponseEncodesAsKmsg(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := rapid.Int16Range(4, new(kmsg.FetchResponse).MaxVersion()).Draw(t, "version")
		got, want := genFetchResponse(t, v)
		w := protocol.AppendResponse(nil, 77, want)
		if g := protocol.AppendResponse(nil, 77, got); !bytes.Equal(g, w) {
			t.Fatalf("version %d:\n got % x\nwant % x", v, g, w)
		}
		// In pieces, as the sender sends it, behind something else.
		const before = "before"
		frame, splices := got.AppendFrame([]byte(before), 77)
		frame = frame[len(before):]
		var g []byte
		at := 0
		for _, s := range splices {
			g = append(append(g, frame[at:s.At]...), s.Slice.Mem...)
			at = s.At
		}
		g = append(g, frame[at:]...)
		if !bytes.Equal(g[4:], w[4:]) {
			t.Fatalf("version %d in pieces:\n got % x\nwant % x", v, g, w)
		}
	})
}

// genFetchResponse makes the same response in our form and in kmsg's.
func genFetchResponse(t *rapid.T, v int16) (*Response, *kmsg.FetchResponse) {
	i32 := rapid.Int32()
	got, want := new(Response), kmsg.NewPtrFetchResponse()
	want.Version, want.ThrottleMillis = v, i32.Draw(t, "throttle")
	if v >= 7 {
		want.ErrorCode, want.SessionID = rapid.Int16().Draw(t, "code"), i32.Draw(t, "session")
	}
	if v >= 16 {
		for range genCount.Draw(t, "brokers") {
			e := kmsg.NewFetchResponseBroker()
			e.NodeID, e.Host, e.Port, e.Rack = i32.Draw(t, "id"), rapid.StringN(0, 200, -1).Draw(t, "host"), i32.Draw(t, "port"), genText(t)
			want.Brokers = append(want.Brokers, e)
		}
	}
	got.FetchResponse = *want
	for n := range genCount.Draw(t, "topics") {
		topic := kmsg.NewFetchResponseTopic()
		topic.Topic, topic.TopicID = genName.Draw(t, "topic"), genID.Draw(t, "id")
		topic.Topic += string(rune('A' + n)) // neighbours of one topic are one
		if v >= 13 {
			topic.Topic = ""
			topic.TopicID[0] = byte(n)
		} else {
			topic.TopicID = [16]byte{}
		}
		for range rapid.IntRange(1, 3).Draw(t, "partitions") {
			p, r := genFetchPartition(t, v)
			r.e.topic, r.e.id = topic.Topic, topic.TopicID
			topic.Partitions = append(topic.Partitions, p)
			got.results = append(got.results, r)
		}
		want.Topics = append(want.Topics, topic)
	}
	return got, want
}

func genFetchPartition(t *rapid.T, v int16) (kmsg.FetchResponseTopicPartition, result) {
	i32, i64 := rapid.Int32(), rapid.Int64()
	p := kmsg.NewFetchResponseTopicPartition()
	p.Partition, p.ErrorCode = i32.Draw(t, "p"), rapid.Int16().Draw(t, "code")
	p.HighWatermark, p.LastStableOffset, p.LogStartOffset = i64.Draw(t, "hw"), i64.Draw(t, "lso"), i64.Draw(t, "start")
	p.PreferredReadReplica = i32.Draw(t, "preferred")
	p.RecordBatches = genBytes.Draw(t, "records")
	r := result{e: &entry{partition: p.Partition}, code: p.ErrorCode, leader: -1, leaderEpoch: -1}
	r.HighWatermark, r.LastStableOffset, r.LogStartOffset = p.HighWatermark, p.LastStableOffset, p.LogStartOffset
	r.PreferredReplica = p.PreferredReadReplica
	r.Slice = storage.Slice{Mem: p.RecordBatches, Len: len(p.RecordBatches)}
	if rapid.Bool().Draw(t, "committed") {
		p.AbortedTransactions, r.Aborted = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}, []storage.AbortedTxn{}
		for range genCount.Draw(t, "aborted") {
			a := kmsg.NewFetchResponseTopicPartitionAbortedTransaction()
			a.ProducerID, a.FirstOffset = i64.Draw(t, "producer"), i64.Draw(t, "first")
			p.AbortedTransactions = append(p.AbortedTransactions, a)
			r.Aborted = append(r.Aborted, storage.AbortedTxn{ProducerID: a.ProducerID, FirstOffset: a.FirstOffset})
		}
	}
	if v >= 12 && rapid.Bool().Draw(t, "diverging") {
		p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset = rapid.Int32Min(0).Draw(t, "epoch"), rapid.Int64Min(0).Draw(t, "end")
		r.Diverging = &replication.EpochEnd{Epoch: p.DivergingEpoch.Epoch, EndOffset: p.DivergingEpoch.EndOffset}
	}
	if v >= 12 && rapid.Bool().Draw(t, "leader") {
		p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = rapid.Int32Min(0).Draw(t, "leader"), rapid.Int32Min(0).Draw(t, "epoch")
		r.leader, r.leaderEpoch = p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch
	}
	return p, r
}
