package metadata

import (
	"encoding/binary"
	"testing"
)

func TestOnlyAReplicaOnACurrentDiskKeepsItsRank(t *testing.T) {
	replica, sibling := PartitionID{ID{1}, 2}, PartitionID{ID{1}, 7}
	for name, c := range map[string]struct {
		stamp   int64
		later   map[int64][]PartitionID
		foreign bool
	}{
		"all disks are current":       {stamp: ServedEpoch},
		"its disk is current":         {later: map[int64][]PartitionID{ServedEpoch: {sibling, replica}}},
		"a broker of version 0.4.0":   {foreign: true},
		"it is missing or outdated":   {later: map[int64][]PartitionID{ServedEpoch: {sibling}}, foreign: true},
		"another disk is even older":  {later: map[int64][]PartitionID{ServedEpoch - 1: {replica}}, foreign: true},
		"a stamp of another store":    {later: map[int64][]PartitionID{ServedEpoch + 1: {replica}}, foreign: true},
		"the log is of another topic": {later: map[int64][]PartitionID{ServedEpoch: {{ID{2}, 2}}}, foreign: true},
	} {
		if got := IsForeign(Registration{Stamp: c.stamp, LaterStamps: c.later}, replica); got != c.foreign {
			t.Errorf("%s: foreign is %v", name, got)
		}
	}
}

func TestStampedReplicasFitTheRegistration(t *testing.T) {
	for _, perTopic := range []int{1, 100_000} {
		replicas := make([]PartitionID, 100_000)
		for i := range replicas {
			binary.BigEndian.PutUint32(replicas[i].Topic[:], uint32(1+i/perTopic))
			replicas[i].Partition = int32(maxPartitions - 1 - i%perTopic)
		}
		s := brokerState{epoch: 1, served: 1}
		stamped := s.stampedReplicas(Registration{LaterStamps: map[int64][]PartitionID{1: replicas}})
		if size := len(encode(stamped.record())); size > maxStampedBytes || size < maxStampedBytes/2 {
			t.Errorf("%d partitions in a topic: the registration has %d bytes", perTopic, size)
		}
	}
}
