package balancer

import (
	"cmp"
	"slices"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
)

// slackPercent is how far a running move may pass the limit at which it could start. A copy takes a little more room than its
// records, and a broker takes directories with nearly the same room for equal. Without slack, a move would start and be cancelled in turns.
const slackPercent = 2

// hasSpaceToStart reports whether a broker can take some more bytes, which include what running moves have yet to copy to
// it. The broker puts a new replica into the directory with the most free space, and the running moves may all be in that
// directory.
func (s *brokerReports) hasSpaceToStart(img *metadata.Image, broker int32, bytes int64, reason balance.Reason, highPercent int) bool {
	b := s.space(img, broker, highPercent)
	if b.Capacity == 0 {
		return true
	}
	onOneDisk := b.LargestRoom
	if reason == balance.ForDrain {
		onOneDisk = b.DrainRoom
	}
	return bytes <= onOneDisk && float64(b.Used+bytes) <= float64(b.Capacity)*float64(b.LimitPercent(reason))/100
}

// limitReason returns the reason whose limit applies to the targets of a move. A move that heals one replica and drains another has the
// reason of healing, and the planner may have used the drain's limit for it. So it does for balance.Partition.Internal. t is nil if the
// topic is gone.
func limitReason(img *metadata.Image, t *metadata.Topic, reason balance.Reason, leaving []int32) balance.Reason {
	if reason == balance.ForFactor && t != nil && isInternal(t) || slices.ContainsFunc(leaving, func(id int32) bool { return isDraining(img, id) }) {
		return balance.ForDrain
	}
	return reason
}

// diskID is a log directory, by its index in the Disks of a Report.
type diskID struct {
	broker int32
	index  int
}

// diskOf returns the directory that a move is filling, if the broker has said so or has only one.
func (s *brokerReports) diskOf(r replicaID) (_ diskID, known bool) {
	disks := s.reports[r.broker].Disks
	index, known := s.joiningDisks[r]
	if len(disks) == 1 {
		index, known = 0, true
	}
	return diskID{r.broker, index}, known && index >= 0 && index < len(disks) && disks[index].Capacity > 0
}

// overfilled returns the replicas that moves are adding and that no longer fit their directories. Moves that are nearest to their
// ends get the room first.
func overfilled(h *history, s *brokerReports, highPercent int) map[replicaID]bool {
	var filling []replicaID
	for _, id := range h.moveIDs() {
		_, part := partitionOf(h.img, id)
		for _, broker := range h.moves[id].joining {
			// A log that was not in the broker's last report may be older than the free space in that report.
			if _, seen := s.joining[replicaID{id, broker}]; seen && part != nil && !slices.Contains(part.ISR, broker) {
				filling = append(filling, replicaID{id, broker})
			}
		}
	}
	left := func(r replicaID) int64 { return h.moves[r.PartitionID].bytesLeftAt(r.broker) }
	slices.SortStableFunc(filling, func(a, b replicaID) int { return cmp.Compare(left(a), left(b)) })
	over, promised := map[replicaID]bool{}, map[diskID]int64{}
	for _, r := range filling {
		id, known := s.diskOf(r)
		if !known {
			continue
		}
		disk := s.disks(r.broker)[id.index]
		move := h.moves[r.PartitionID]
		limit := disk.limit(s.highPercent(h.img, r.broker, highPercent), limitReason(h.img, h.img.TopicByID(r.Topic), move.reason, move.leaving))
		if over[r] = promised[id]+left(r) > disk.freeBytesBelow(limit+slackPercent); !over[r] {
			promised[id] += left(r)
		}
	}
	return over
}
