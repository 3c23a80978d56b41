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
	// keepsKeys says that a key whose bytes stay the same belongs in the partition with the same number.
	keepsKeys bool
	// found is nil until a key needs a hash.
	found *Partitioner
}

// NewCopyPlacement takes complete samples, and goes on adding keys to them.
func NewCopyPlacement(source, target *KeySample) *CopyPlacement {
	areBothUnknown := len(source.fitting)+len(target.fitting) == 0
	return &CopyPlacement{source: source, target: target, keepsKeys: source.partitions == target.partitions && (!target.hasKeys || areBothUnknown)}
}

// Partitioner takes a key and its partition in the source, and returns nil if the record keeps its partition. keyChanges says that the
// key gets another schema id.
func (c *CopyPlacement) Partitioner(key []byte, partition int32, keyChanges bool) (*Partitioner, error) {
	// If no hash explains the source, no hash is better for a key with a new id.
	if c.keepsKeys && (!keyChanges || len(c.source.fitting) == 0) {
		return nil, nil
	}
	if len(c.target.fitting) == 0 {
		return nil, ErrNoHashFits
	}
	// The sample has only the newest keys, and older ones may be from before the source got more partitions.
	if c.source.Add(key, partition); len(c.source.fitting) == 0 {
		return nil, ErrSourceIsMixed
	}
	if c.found == nil {
		return c.choose(key, partition, keyChanges)
	}
	return c.found, nil
}

// choose takes the target's partitioner, or among several the one that also explains the source. It returns nil as long as all of them
// leave the record in its partition.
func (c *CopyPlacement) choose(key []byte, partition int32, keyChanges bool) (*Partitioner, error) {
	candidates := slices.DeleteFunc(slices.Clone(c.target.fitting), func(p *Partitioner) bool { return !slices.Contains(c.source.fitting, p) })
	if len(candidates) > 1 && !keyChanges && c.source.partitions == c.target.partitions {
		c.target.Add(key, partition)
		return nil, nil
	}
	if len(candidates) == 0 {
		candidates = c.target.fitting
	}
	if len(candidates) > 1 && c.target.partitions > 1 {
		return nil, ErrSeveralHashesFit
	}
	c.found = candidates[0]
	return c.found, nil
}
