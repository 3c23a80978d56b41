package metadata

import (
	"maps"
	"slices"
)

// A replica keeps a rank only with evidence that it is on a disk with which its broker last served. Either all log directories
// have the stamp of that epoch, or the registration names the replica as found in a directory that has the stamp. So a replica
// that is missing, or whose directory is unknown, loses its rank as soon as one stamp is outdated.

// maxStampedBytes keeps a registration well below the size limit of a transaction. Replicas that do not fit lose their rank.
const maxStampedBytes = 256 << 10

// foreign says whether a broker waits for its registration to be granted with a replica on a disk that missed the last epoch in
// which the broker served. The proof of a clean shutdown counts as a stamp.
func (i *Image) foreign(id int32, partition PartitionID) bool {
	s := i.brokerState(id)
	if !i.lossy(id) || s.reg.Stamp >= s.served {
		return false
	}
	_, stamped := slices.BinarySearch(s.reg.Stamped[textID(partition.Topic)], partition.Partition)
	return !stamped
}

// stampedReplicas returns regRecord.Stamped for the broker's next registration.
func (s *brokerState) stampedReplicas(r Registration) Replicas {
	if r.Stamp >= s.served {
		return nil
	}
	const topicBytes, partitionBytes = 32, 8
	stamped, size := Replicas{}, 0
	for _, epoch := range slices.Sorted(maps.Keys(r.LaterStamps)) {
		if epoch < s.served || epoch > s.epoch { // this metadata has not granted a later epoch
			continue
		}
		for _, p := range r.LaterStamps[epoch] {
			if size += partitionBytes; stamped[p.Topic] == nil {
				size += topicBytes
			}
			if size <= maxStampedBytes {
				stamped[p.Topic] = append(stamped[p.Topic], p.Partition)
			}
		}
	}
	for topic := range stamped {
		slices.Sort(stamped[topic])
	}
	return stamped
}
