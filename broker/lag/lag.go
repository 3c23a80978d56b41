// Package lag measures how long the first record that a consumer group has not read has been waiting.
//
// The group coordinator knows the offset, and the partition's leader has the record. The leader looks
// up the record's timestamp and sends only the timestamp. The package keeps no state.
package lag

import (
	"context"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// Position is the offset that a group reads next.
type Position struct {
	Topic     string `json:"t"`
	Partition int32  `json:"p"`
	Offset    int64  `json:"o"`
}

// Positions yields a group's committed offsets, which are given by topic and partition.
func Positions(committed map[string]map[int32]int64) iter.Seq[Position] {
	return func(yield func(Position) bool) {
		for topic, offsets := range committed {
			for partition, offset := range offsets {
				if offset >= 0 && !yield(Position{topic, partition, offset}) {
					return
				}
			}
		}
	}
}

// EndOf is a position that asks only where the partition ends.
func EndOf(topic string, partition int32) Position { return Position{topic, partition, math.MaxInt64} }

// Unread is what a leader says about a position.
type Unread struct {
	// End is where the partition ends for consumers: the high watermark, or the due offset of a topic with a delay.
	End int64 `json:"end"`
	// Waiting is the number of offsets after End that wait for their delay.
	Waiting int64 `json:"waiting,omitempty"`
	// Start is the log start offset. It is set only for EndOf.
	Start int64 `json:"start,omitempty"`
	// TopicID is set only for EndOf.
	TopicID string `json:"topicId,omitempty"`
	// Timestamp is that of the first record from the position on. It is nil if there is no record, and
	// negative if the time is not known. In a topic with a delay, it is the time at which the record became due.
	Timestamp *int64 `json:"at,omitempty"`
	// AtOpenTransaction says that a read_committed consumer waits for an open transaction: no committed record lies between the position
	// and the last stable offset.
	AtOpenTransaction bool `json:"atOpenTransaction,omitempty"`
}

// Age is not ok for a record without a time stamp.
func (u Unread) Age(now time.Time) (age time.Duration, ok bool) {
	if u.Timestamp == nil {
		return 0, true
	}
	return max(0, now.Sub(time.UnixMilli(*u.Timestamp))), *u.Timestamp >= 0
}

// Bounds are the results for positions from EndOf.
type Bounds map[Position]Unread

// Of returns the log start offset and the End of a partition. Those of a deleted topic with the same name are not known.
func (b Bounds) Of(t *metadata.Topic, partition int32) (start, end int64, known bool) {
	log, found := b[EndOf(t.Name, partition)]
	return log.Start, log.End, found && log.TopicID == metadata.FormatID(t.ID)
}

// StartOf is the position of a group without an offset. Its offset is 0 if the partition's leader has not responded.
func (b Bounds) StartOf(topic string, partition int32) Position {
	return Position{topic, partition, b[EndOf(topic, partition)].Start}
}

// Meter looks up positions in the whole cluster.
type Meter struct {
	NodeID     int32
	Image      func() *metadata.Image
	Partitions *replication.Manager
	// Ask has another broker run Answer.
	Ask func(ctx context.Context, leader int32, positions []Position) ([]*Unread, error)
}

// positionsPerRequest is the largest number of positions in one request to a leader.
const positionsPerRequest = 2000

// Measure queries the leaders concurrently, once for each position. Positions for which no leader has
// responded when ctx ends are missing from the result.
func (m Meter) Measure(ctx context.Context, positions []Position) map[Position]Unread {
	type leaderResponse struct {
		to     []Position
		unread []*Unread
	}
	byLeader := m.byLeader(positions)
	// The channel has space for all responses, because a disk that hangs responds after this function has returned.
	responses, open := make(chan leaderResponse, len(byLeader)+len(positions)/positionsPerRequest), 0
	for leader, led := range byLeader {
		requests := slices.Collect(slices.Chunk(led, positionsPerRequest))
		open += len(requests)
		go func() {
			for _, q := range requests {
				responses <- leaderResponse{q, m.ask(ctx, leader, q)}
			}
		}()
	}
	found := map[Position]Unread{}
	for range open {
		select {
		case a := <-responses:
			for i, u := range a.unread {
				if u != nil {
					found[a.to[i]] = *u
				}
			}
		case <-ctx.Done():
			return found
		}
	}
	return found
}

func (m Meter) byLeader(positions []Position) map[int32][]Position {
	img, seen, byLeader := m.Image(), map[Position]bool{}, map[int32][]Position{}
	for _, p := range positions {
		if leader, _ := img.Topic(p.Topic).LeaderOf(p.Partition); leader >= 0 && !seen[p] {
			seen[p], byLeader[leader] = true, append(byLeader[leader], p)
		}
	}
	return byLeader
}

func (m Meter) ask(ctx context.Context, leader int32, positions []Position) []*Unread {
	if leader == m.NodeID {
		return m.Answer(ctx, positions)
	}
	if unread, err := m.Ask(ctx, leader, positions); err == nil && len(unread) == len(positions) {
		return unread
	}
	return nil
}
