package records

import (
	"cmp"
	"math"
	"slices"
)

// KeySample compares keys that a topic has with the default partitioners of the client libraries, which hash differently.
type KeySample struct {
	partitions int32
	// seen has the partitions of each key, and places counts them all. So a busy key weighs no more than a quiet one.
	seen   map[string][]int32
	places int
	// misses counts the places that a partitioner does not explain.
	misses map[*Partitioner]int
	// complete says that the newest keys were read from all partitions that SampleKeys wanted, and whole that the topic has no other keys.
	complete, whole bool
}

const (
	// placesPerStray is how rare the records must be that somebody has placed by hand, or with another library.
	placesPerStray = 20
	// negligibleChance needs 10 keys in 2 partitions, 7 in 3, 4 in 6, and 2 in 32.
	negligibleChance = 1.0 / 1000
	// smallChance needs 5 keys in 2 partitions, 3 in 3, and 2 in 5. fairChance needs 2 keys, or more if one of them is a stray.
	smallChance, fairChance = 1.0 / 20, 0.3
)

// SampleOfNewTopic is the sample of a topic without records.
func SampleOfNewTopic(partitions int32) *KeySample {
	return &KeySample{partitions: partitions, seen: map[string][]int32{}, misses: map[*Partitioner]int{}, complete: true, whole: true}
}

// UnreadSample is the sample of a topic about which nothing is known.
func UnreadSample() *KeySample { return &KeySample{} }

func (s *KeySample) add(key []byte, partition int32) {
	if !showsHash(key, s.partitions) || slices.Contains(s.seen[string(key)], partition) {
		return
	}
	s.seen[string(key)] = append(s.seen[string(key)], partition)
	s.places++
	for _, p := range defaultPartitioners() {
		if !p.puts(key, partition, s.partitions) {
			s.misses[p]++
		}
	}
}

// showsHash leaves out the empty key, because libraries differ in whether they hash it.
func showsHash(key []byte, partitions int32) bool { return len(key) > 0 && partitions > 1 }

// fitting returns the partitioners that explain nearly all places: the best first, and among equals the most common.
func (s *KeySample) fitting() []*Partitioner {
	all := slices.DeleteFunc(defaultPartitioners(), func(p *Partitioner) bool { return s.misses[p] > max(1, s.places/placesPerStray) })
	slices.SortStableFunc(all, func(a, b *Partitioner) int { return cmp.Compare(s.misses[a], s.misses[b]) })
	return all
}

// chance is the probability that an unrelated hash explains as many places as p.
func (s *KeySample) chance(p *Partitioner) float64 {
	// Such a hash hits a place with a probability of 1/partitions, and any of the places may be the ones that it misses.
	logChance := -float64(s.places-s.misses[p]) * math.Log(float64(max(s.partitions, 1)))
	for i := range s.misses[p] {
		logChance += math.Log(float64(s.places-i) / float64(i+1))
	}
	return math.Exp(logChance)
}

// proven returns the partitioner that fits best, or nil if an unrelated hash could well do the same by chance.
func (s *KeySample) proven() *Partitioner {
	if fitting := s.fitting(); len(fitting) > 0 && s.chance(fitting[0]) < negligibleChance {
		return fitting[0]
	}
	return nil
}

// likeliest is how writes, imports and copies choose among fitting partitioners. They take the best unless it may be so by chance, and
// else Java's. A single key may have been placed by hand, and so may the one key that Java's hash misses if it fits.
func (s *KeySample) likeliest(fitting []*Partitioner) *Partitioner {
	limit := fairChance
	if slices.Contains(fitting, Java) {
		limit = smallChance
	}
	if len(fitting) > 0 && s.places > 1 && s.chance(fitting[0]) < limit {
		return fitting[0]
	}
	return Java
}

// isUndecided reports whether more keys could tell the partitioners apart.
func (s *KeySample) isUndecided() bool {
	fitting := s.fitting()
	return len(fitting) > 1 || len(fitting) == 1 && s.proven() == nil
}

// keepingSeen returns p, except that a key stays where it was seen if p would put it elsewhere.
func (s *KeySample) keepingSeen(p *Partitioner) *Partitioner {
	strays := map[string]uint32{}
	for key, partitions := range s.seen {
		if s.isStray(p, []byte(key)) {
			strays[key] = uint32(partitions[0])
		}
	}
	if len(strays) == 0 {
		return p
	}
	return &Partitioner{Name: p.Name, hashes: p.hashes, hash: func(key []byte) uint32 {
		if partition, isStray := strays[string(key)]; isStray {
			return partition
		}
		return p.hash(key)
	}}
}

// isStray reports whether a key was seen, but never in the partition that p gives it.
func (s *KeySample) isStray(p *Partitioner, key []byte) bool {
	seen := s.seen[string(key)]
	return len(seen) > 0 && !slices.ContainsFunc(seen, func(partition int32) bool { return p.puts(key, partition, s.partitions) })
}
