package records

import (
	"errors"
	"slices"
)

// KeySample compares keys that a topic has with the default partitioners of the client libraries, which hash differently.
type KeySample struct {
	partitions int32
	hasKeys    bool
	fitting    []*Partitioner
	// complete says that the newest keys were read from all partitions that SampleKeys wanted.
	complete bool
}

// SampleOfNewTopic is the sample of a topic without records.
func SampleOfNewTopic(partitions int32) *KeySample {
	return &KeySample{partitions: partitions, fitting: defaultPartitioners(), complete: true}
}

// UnreadSample is the sample of a topic about which nothing is known.
func UnreadSample() *KeySample { return &KeySample{fitting: defaultPartitioners()} }

// Add drops the partitioners that would have put a key into another partition. Libraries differ in whether they hash an empty key.
func (s *KeySample) Add(key []byte, partition int32) {
	if len(key) == 0 || s.partitions == 1 {
		return
	}
	s.hasKeys = true
	s.fitting = slices.DeleteFunc(s.fitting, func(p *Partitioner) bool {
		hashed, _ := p.Of(key, s.partitions)
		return hashed != partition
	})
}

// IsEmpty says that the topic is known to have no keys that show a partitioner.
func (s *KeySample) IsEmpty() bool { return s.complete && !s.hasKeys }

// The reasons for which it is unknown where a key belongs.
var (
	ErrNoHashFits = errors.New("no known partitioner explains the partitions of its newest keys")
	ErrKeysUnread = errors.New("its newest keys cannot be read now")
)

// Partitioner returns the most common partitioner that fits the keys, so that a key goes where its other records are.
func (s *KeySample) Partitioner() (*Partitioner, error) {
	switch {
	case len(s.fitting) == 0:
		return nil, ErrNoHashFits
	case !s.hasKeys && !s.complete:
		return nil, ErrKeysUnread
	}
	return s.fitting[0], nil
}

// ForWrite is Partitioner with Java's as the fallback. A compacted topic has no fallback, because a key would keep its old value in
// another partition for ever.
func (s *KeySample) ForWrite(isCompacted bool) (*Partitioner, error) {
	p, err := s.Partitioner()
	if err != nil && !isCompacted {
		return Java, nil //nolint:nilerr // the fallback
	}
	return p, err
}
