package records

import "slices"

// ImportSample has the first keys of an import, with the partitions that they had in their source. It chooses the partitioner of a topic
// that shows none, so that the source's producers find their keys there.
type ImportSample struct{ partitionOf map[string]int32 }

const (
	enoughImportedKeys = 100
	// keysForAnyCount rules out that a hash fits some number of partitions by chance, which has a probability of up to a half for each key.
	keysForAnyCount = 20
)

// Add takes a record's key, and the partition that the input names, which may be negative. It reports whether more keys would help.
func (s *ImportSample) Add(key []byte, partition int32) (wantsMore bool) {
	if len(key) > 0 && partition >= 0 {
		if s.partitionOf == nil {
			s.partitionOf = map[string]int32{}
		}
		s.partitionOf[string(key)] = partition
	}
	return len(s.partitionOf) < enoughImportedKeys
}

// Partitioner returns the partitioner that the keys show, or Java's if they show none. The input does not say how many partitions its
// source has, so the target's number is tried first.
func (s *ImportSample) Partitioner(targetPartitions int32) *Partitioner {
	sameCount := SampleOfNewTopic(targetPartitions)
	var highest int32
	for key, partition := range s.partitionOf {
		sameCount.add([]byte(key), partition)
		highest = max(highest, partition)
	}
	all := defaultPartitioners()
	switch i := slices.IndexFunc(all, s.fitsSomeCount); {
	case sameCount.proven() != nil:
	case i >= 0 && len(s.partitionOf) >= keysForAnyCount:
		return all[i]
	case highest == 0: // the source may have a single partition
		return Java
	}
	return sameCount.likeliest(sameCount.fitting())
}

// fitsSomeCount uses that the source's number of partitions divides the difference between each key's hash and its partition.
func (s *ImportSample) fitsSomeCount(p *Partitioner) bool {
	var divisor, highest int64
	for key, partition := range s.partitionOf {
		difference := int64(p.hash([]byte(key))) - int64(partition)
		if highest = max(highest, int64(partition)); difference < 0 {
			return false
		}
		for difference != 0 {
			divisor, difference = difference, divisor%difference
		}
	}
	return divisor > max(highest, 1) // every hash fits one partition
}
