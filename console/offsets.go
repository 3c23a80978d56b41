package console

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
)

// partition names one.
type partition struct {
	Topic string
	ID    int32
}

// span is from where to where a partition has records.
type span struct{ Start, End int64 }

// Count is how many records there are at most: compaction leaves gaps.
func (s span) Count() int64 { return s.End - s.Start }

// Last is the offset of the last record, if there is one.
func (s span) Last() int64 { return s.End - 1 }

// The special times of ListOffsets.
const (
	atEnd   = -1
	atStart = -2
	// atLocalStart is the first offset on disk. The records of a tiered topic before it are in the bucket.
	atLocalStart = -4
)

const listOffsetsVersion = 8

// offsetsAt asks the leaders for the offsets of partitions at times. Those that nobody can
// tell are missing from the answer.
func (v *visit) offsetsAt(times map[partition]int64) map[partition]int64 {
	found := make(map[partition]int64, len(times))
	v.list(times, func(p partition, offset, _ int64) { found[p] = offset })
	return found
}

// timesOf asks for the times of records that ListOffsets finds; empty partitions have none.
func (v *visit) timesOf(times map[partition]int64) map[partition]int64 {
	found := make(map[partition]int64, len(times))
	v.list(times, func(p partition, offset, at int64) {
		if offset >= 0 {
			found[p] = at
		}
	})
	return found
}

// list is what both ask.
func (v *visit) list(times map[partition]int64, take func(p partition, offset, at int64)) {
	requests := map[int32]*kmsg.ListOffsetsRequest{}
	topics := map[int32]map[string]int{} // where in its request a topic is
	var leaders []int32
	for p, at := range times {
		leader, epoch := v.img.Topic(p.Topic).LeaderOf(p.ID)
		if leader < 0 {
			continue
		}
		req := requests[leader]
		if req == nil {
			req = kmsg.NewPtrListOffsetsRequest()
			req.Version = listOffsetsVersion
			requests[leader], topics[leader] = req, map[string]int{}
			leaders = append(leaders, leader)
		}
		i, ok := topics[leader][p.Topic]
		if !ok {
			t := kmsg.NewListOffsetsRequestTopic()
			t.Topic = p.Topic
			i = len(req.Topics)
			req.Topics, topics[leader][p.Topic] = append(req.Topics, t), i
		}
		one := kmsg.NewListOffsetsRequestTopicPartition()
		one.Partition, one.Timestamp, one.CurrentLeaderEpoch = p.ID, at, epoch
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, one)
	}
	askAll(v, leaders, func(id int32) kmsg.Request { return requests[id] }, func(_ int32, resp *kmsg.ListOffsetsResponse) {
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err := failed(p.ErrorCode, nil); err != nil {
					v.notice("Offsets of %s-%d are unknown: %s", t.Topic, p.Partition, v.readReason(partition{t.Topic, p.Partition}, err))
					continue
				}
				take(partition{t.Topic, p.Partition}, p.Offset, p.Timestamp)
			}
		}
	})
}

// spans asks for the offsets of whole partitions.
func (v *visit) spans(all []partition) map[partition]span {
	times := make(map[partition]int64, len(all))
	for _, p := range all {
		times[p] = atStart
	}
	starts := v.offsetsAt(times)
	for _, p := range all {
		times[p] = atEnd
	}
	ends := v.offsetsAt(times)
	found := make(map[partition]span, len(all))
	for p, end := range ends {
		if start, ok := starts[p]; ok {
			found[p] = span{start, max(start, end)}
		}
	}
	return found
}

func partitionsOf(topics ...*metadata.Topic) []partition {
	var all []partition
	for _, t := range topics {
		for id := range t.Partitions {
			all = append(all, partition{t.Name, int32(id)})
		}
	}
	return all
}

const logDirsVersion = 4

// sizes are the bytes of partitions at their leaders. A viewer who may not describe the
// cluster gets none, and ok is false.
func (v *visit) sizes(topics ...*metadata.Topic) (found map[partition]int64, ok bool) {
	requests := map[int32]*kmsg.DescribeLogDirsRequest{}
	var brokers []int32
	for _, t := range topics {
		for id, p := range t.Partitions {
			req := requests[p.Leader]
			if p.Leader < 0 {
				continue
			}
			if req == nil {
				req = kmsg.NewPtrDescribeLogDirsRequest()
				req.Version = logDirsVersion
				requests[p.Leader] = req
				brokers = append(brokers, p.Leader)
			}
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != t.Name {
				one := kmsg.NewDescribeLogDirsRequestTopic()
				one.Topic = t.Name
				req.Topics = append(req.Topics, one)
			}
			last := &req.Topics[len(req.Topics)-1]
			last.Partitions = append(last.Partitions, int32(id))
		}
	}
	found, ok = map[partition]int64{}, true
	askAll(v, brokers, func(id int32) kmsg.Request { return requests[id] }, func(_ int32, resp *kmsg.DescribeLogDirsResponse) {
		ok = ok && resp.ErrorCode == 0
		for _, dir := range resp.Dirs {
			for _, t := range dir.Topics {
				for _, p := range t.Partitions {
					if !p.IsFuture {
						found[partition{t.Topic, p.Partition}] = p.Size
					}
				}
			}
		}
	})
	return found, ok
}
