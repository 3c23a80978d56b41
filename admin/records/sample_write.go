package records

import (
	"errors"
	"slices"
)

// The reasons for which it is unknown where a key belongs.
var (
	ErrNoHashFits   = errors.New("no known partitioner explains the partitions of its newest keys")
	ErrKeysUnread   = errors.New("its newest keys cannot be read now")
	ErrKeyIsInDoubt = errors.New("the keys that were read from it leave more than one partition for this key")
)

// WritePlacement says where the keys of a write go.
type WritePlacement struct {
	*Partitioner
	sample *KeySample
	// rivals are the partitioners that may have put a key into the unread part of a compacted topic. Other topics have none.
	rivals []*Partitioner
}

// Doubt says why the sample shows no partitioner, if the reason is not merely that the topic has few keys.
func (s *KeySample) Doubt() error {
	switch {
	case len(s.fitting()) == 0:
		return ErrNoHashFits
	case s.places == 0 && !s.complete:
		return ErrKeysUnread
	}
	return nil
}

// ForWrite takes the likeliest partitioner, or among few keys the one that an import shows. A compacted topic is not written
// on a guess, because a key would keep its old value in another partition for ever. imported is nil unless the input names partitions.
func (s *KeySample) ForWrite(isCompacted bool, imported func() *ImportSample) (WritePlacement, error) {
	w := WritePlacement{Partitioner: Java, sample: s}
	if err := s.Doubt(); err != nil && isCompacted {
		return w, err
	} else if err != nil {
		return w, nil //nolint:nilerr // without compaction, no old value stays behind, so Java's hash will do
	}
	proven, fitting := s.proven(), s.fitting()
	w.Partitioner = s.likeliest(fitting)
	if proven == nil && s.whole && imported != nil {
		if shown := imported().Partitioner(s.partitions); slices.Contains(fitting, shown) {
			w.Partitioner = shown
		}
	}
	// Beside a proven hash, a stray record decides only if it is known to be its key's only value.
	if proven == nil || isCompacted && s.whole {
		w.Partitioner = s.keepingSeen(w.Partitioner)
	}
	if isCompacted && !s.whole {
		w.rivals = fitting
	}
	return w, nil
}

// Check rejects a key that may have its old value in another partition of a compacted topic.
func (w WritePlacement) Check(key []byte) error {
	if w.rivals == nil || !showsHash(key, w.sample.partitions) {
		return nil
	}
	partition, _ := w.Of(key, w.sample.partitions)
	seen := w.sample.seen[string(key)]
	disagrees := func(p *Partitioner) bool { return !p.puts(key, partition, w.sample.partitions) }
	if !slices.Contains(seen, partition) && (len(seen) > 0 || slices.ContainsFunc(w.rivals, disagrees)) {
		return ErrKeyIsInDoubt
	}
	return nil
}
