package fetching

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/internal/relay"
	"github.com/gregor-broker/gregor/broker/internal/wire"
	"github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
)

// Decode reads a request of version v into memory that is used again. It calls take before it
// needs more.
func (f *Call) Decode(v int16, body []byte, take func(bytes int) error) (kmsg.Request, error) {
	req := &f.req
	req.Version = v
	req.ClusterID = nil
	req.ReplicaID, req.ReplicaState.ID, req.ReplicaState.Epoch = -1, -1, -1
	req.SessionID, req.SessionEpoch = 0, -1
	w := protocol.NewWireReader(body, v >= 12)
	if v <= 14 {
		req.ReplicaID = w.Int32()
	}
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.IsolationLevel = w.Int32(), w.Int32(), w.Int32(), w.Int8()
	if v >= 7 {
		req.SessionID, req.SessionEpoch = w.Int32(), w.Int32()
	}
	leastTopic, leastPartition := 3, 4+8+4
	if v < 12 {
		leastTopic = 2 + 4
	}
	n := w.Count(leastTopic)
	if err := take(n * wire.PartitionMemory); err != nil {
		return nil, err
	}
	req.Topics, f.reports = wire.Resize(req.Topics, n), f.reports[:0]
	for i := range req.Topics {
		t := &req.Topics[i]
		if v >= 13 {
			t.Topic, t.TopicID = "", w.UUID()
		} else {
			t.Topic, t.TopicID = w.Str(t.Topic), [16]byte{}
		}
		n := w.Count(leastPartition)
		if err := take(n * wire.PartitionMemory); err != nil {
			return nil, err
		}
		t.Partitions = wire.Resize(t.Partitions, n)
		for j := range t.Partitions {
			if state := decodeFetchPartition(&w, v, &t.Partitions[j]); state != (compaction.State{}) {
				f.reports = append(f.reports, report{&t.Partitions[j], state})
			}
		}
		f.partitions += len(t.Partitions)
		w.SkipTags()
	}
	req.ForgottenTopics = req.ForgottenTopics[:0]
	if v >= 7 {
		if err := decodeForgotten(take, &w, v, req); err != nil {
			return nil, err
		}
	}
	if v >= 11 {
		req.Rack = w.Str(req.Rack)
	} else {
		req.Rack = ""
	}
	f.relayMode = decodeFetchTags(&w, v, req)
	if w.Failed() {
		return nil, wire.ErrMalformed
	}
	return req, nil
}

func decodeFetchPartition(w *protocol.WireReader, v int16, p *kmsg.FetchRequestTopicPartition) (state compaction.State) {
	p.CurrentLeaderEpoch, p.LastFetchedEpoch, p.LogStartOffset = -1, -1, -1
	p.HighWatermark = math.MaxInt64 // not told (KIP-1166)
	p.Partition = w.Int32()
	if v >= 9 {
		p.CurrentLeaderEpoch = w.Int32()
	}
	p.FetchOffset = w.Int64()
	if v >= 12 {
		p.LastFetchedEpoch = w.Int32()
	}
	if v >= 5 {
		p.LogStartOffset = w.Int64()
	}
	p.PartitionMaxBytes = w.Int32()
	for n := w.TagCount(); n > 0 && !w.Failed(); n-- {
		switch tag, body := w.Tag(); tag {
		case 0: // the replica's directory
			body.Skip(16)
			w.Require(v >= 17 && body.Done())
		case 1: // the replica's high watermark
			body.Skip(8)
			w.Require(v >= 18 && body.Done())
		case compaction.FetchTag:
			state, _, _ = compaction.ParseTag(body.Rest()) // an invalid state claims nothing, like an absent one
		}
	}
	return state
}

// report is the compaction state that a follower has sent for a partition. kmsg's request has no field for it.
type report struct {
	partition *kmsg.FetchRequestTopicPartition
	state     compaction.State
}

// reports are in the order of the request's partitions.
type reports []report

// next returns the state of a partition. It must be called for each partition of the request, in order.
func (r *reports) next(p *kmsg.FetchRequestTopicPartition) (state compaction.State) {
	if len(*r) > 0 && (*r)[0].partition == p {
		state, *r = (*r)[0].state, (*r)[1:]
	}
	return state
}

// decodeFetchTags reads what stands in tags: who the replica is, and whether it wants the bucket. As protocol.Decode
// it refuses a known tag that is malformed or of another version.
func decodeFetchTags(w *protocol.WireReader, v int16, req *kmsg.FetchRequest) (relayMode relay.Wish) {
	for n := w.TagCount(); n > 0 && !w.Failed(); n-- {
		switch tag, body := w.Tag(); tag {
		case 0: // the cluster's id
			body.Bytes()
			w.Require(body.Done())
		case 1:
			req.ReplicaState.ID, req.ReplicaState.Epoch = body.Int32(), body.Int64()
			body.SkipTags()
			w.Require(v >= 15 && body.Done())
		case relay.FetchTag:
			relayMode = relay.Wish(body.Int8())
		}
	}
	return relayMode
}

func decodeForgotten(take func(bytes int) error, w *protocol.WireReader, v int16, req *kmsg.FetchRequest) error {
	least := 3
	if v < 12 {
		least = 2 + 4
	}
	n := w.Count(least)
	if err := take(n * wire.ListedMemory); err != nil {
		return err
	}
	req.ForgottenTopics = wire.Resize(req.ForgottenTopics, n)
	for i := range req.ForgottenTopics {
		t := &req.ForgottenTopics[i]
		if v >= 13 {
			t.Topic, t.TopicID = "", w.UUID()
		} else {
			t.Topic, t.TopicID = w.Str(t.Topic), [16]byte{}
		}
		t.Partitions = wire.Resize(t.Partitions, w.Count(4))
		for j := range t.Partitions {
			t.Partitions[j] = w.Int32()
		}
		w.SkipTags()
	}
	return nil
}
