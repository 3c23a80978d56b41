package records

import (
	"errors"
	"slices"
)

// The reasons for which a copy cannot place a key, besides ErrNoHashFits for its target.
var (
	ErrSourceIsMixed    = errors.New("no single partitioner explains the partitions of its keys")
	ErrSeveralHashesFit = errors.New("several partitioners fit the keys of both topics")
)

// CopyPlacement finds the partitioner of a copy, so that a key goes where its other records are, and where its producers will write.
// It has no fallback, because a copy promises that each key stays in one partition, with its records in order.
type CopyPlacement struct {
	source, target *KeySample
	// ofSource explain each key of the source, without exception. ofTarget fit the target, the best first.
	ofSource, ofTarget []*Partitioner
	// keepsKeys says that a key whose bytes stay the same belongs in the partition with the same number.
	keepsKeys bool
	// found is nil until a key needs a hash.
	found *Partitioner
	// best are the partitioners that miss the fewest of the target's keys. If those are few, found may be another.
	best []*Partitioner
}

// NewCopyPlacement takes complete samples.
func NewCopyPlacement(source, target *KeySample) *CopyPlacement {
	c := &CopyPlacement{source: source, target: target, ofTarget: target.fitting()}
	c.ofSource = slices.DeleteFunc(defaultPartitioners(), func(p *Partitioner) bool { return source.misses[p] > 0 })
	c.best = slices.DeleteFunc(slices.Clone(c.ofTarget), func(p *Partitioner) bool { return target.misses[p] > target.misses[c.ofTarget[0]] })
	c.keepsKeys = source.partitions == target.partitions && (target.places == 0 || len(c.ofSource)+len(c.ofTarget) == 0)
	return c
}

// Decision returns the partitioner that the copy has used so far, or else whether it has decided to keep the partitions.
func (c *CopyPlacement) Decision() (_ *Partitioner, keepsPartitions bool) {
	return c.found, c.found == nil && c.keepsKeys
}

// Partitioner takes a key and its partition in the source, and returns nil if the record keeps its partition. keyChanges says that the
// key gets another schema id.
func (c *CopyPlacement) Partitioner(key []byte, partition int32, keyChanges bool) (*Partitioner, error) {
	// If no hash explains the source, no hash is better for a key with a new id.
	if c.keepsKeys && (!keyChanges || len(c.ofSource) == 0) {
		return nil, nil
	}
	if len(c.ofTarget) == 0 {
		return nil, ErrNoHashFits
	}
	// The sample has only the newest keys, and older ones may be from before the source got more partitions.
	if c.ofSource = explaining(c.ofSource, key, partition, c.source.partitions); len(c.ofSource) == 0 {
		return nil, ErrSourceIsMixed
	}
	if c.found == nil {
		if err := c.choose(key, partition, keyChanges); err != nil {
			return nil, err
		}
	}
	if c.found != nil {
		partition, _ = c.found.Of(key, c.target.partitions)
	}
	if c.isDisputed(key, partition) {
		return nil, ErrSeveralHashesFit
	}
	return c.found, nil
}

// isDisputed reports whether the target lacks a key, and none of the best partitioners would put the key into a partition.
func (c *CopyPlacement) isDisputed(key []byte, partition int32) bool {
	agrees := func(p *Partitioner) bool { return p.puts(key, partition, c.target.partitions) }
	return showsHash(key, c.target.partitions) && !slices.ContainsFunc(c.best, agrees) && len(c.target.seen[string(key)]) == 0
}

func explaining(all []*Partitioner, key []byte, partition, partitions int32) []*Partitioner {
	return slices.DeleteFunc(all, func(p *Partitioner) bool { return showsHash(key, partitions) && !p.puts(key, partition, partitions) })
}

// choose takes the target's likeliest partitioner. If another explains the target as well, it prefers those that also explain the source,
// and leaves found nil as long as all of them leave the record in its partition.
func (c *CopyPlacement) choose(key []byte, partition int32, keyChanges bool) error {
	candidates := c.ofTarget
	isTied := func() bool {
		return len(candidates) > 1 && c.target.misses[candidates[0]] == c.target.misses[candidates[1]]
	}
	found := c.target.likeliest(candidates)
	common := slices.DeleteFunc(slices.Clone(candidates), func(p *Partitioner) bool { return !slices.Contains(c.ofSource, p) })
	if len(common) > 0 && (found != candidates[0] || isTied()) {
		if len(common) > 1 && !keyChanges && c.source.partitions == c.target.partitions && !c.target.isStray(common[0], key) {
			c.ofTarget = explaining(c.ofTarget, key, partition, c.target.partitions)
			return nil
		}
		if candidates, found = common, common[0]; len(c.ofSource) > 1 {
			found = c.target.likeliest(common)
		}
	}
	if isTied() && c.target.partitions > 1 {
		return ErrSeveralHashesFit
	}
	if c.found = found; c.target.proven() == nil {
		c.found = c.target.keepingSeen(found)
	}
	return nil
}
