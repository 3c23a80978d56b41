package kraft

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/metadata"
)

// Inheritance is the state in the form in which a cluster of gregor takes it over. Its cluster id and features are the caller's
// to fill in.
func (s *State) Inheritance() (*metadata.Inheritance, error) {
	if err := s.CheckFeatures(); err != nil {
		return nil, err
	}
	h := &metadata.Inheritance{
		Configs: s.Configs, Quotas: s.Quotas, Scram: s.Scram, NextProducerID: s.NextProducerID,
	}
	for _, t := range s.Topics {
		topic := &metadata.Topic{Name: t.Name, ID: t.ID, Partitions: make([]*metadata.Partition, len(t.Partitions))}
		for n, p := range t.Partitions {
			if int(n) >= len(topic.Partitions) {
				return nil, fmt.Errorf("topic %s has a partition %d, but only %d partitions", t.Name, n, len(t.Partitions))
			}
			topic.Partitions[n] = p
		}
		h.Topics = append(h.Topics, topic)
	}
	slices.SortFunc(h.Topics, func(a, b *metadata.Topic) int { return strings.Compare(a.Name, b.Name) })
	for _, b := range s.Brokers {
		h.Brokers = append(h.Brokers, metadata.Heir(b))
	}
	slices.SortFunc(h.Brokers, func(a, b metadata.Heir) int { return cmp.Compare(a.ID, b.ID) })
	h.Tokens = slices.SortedFunc(maps.Values(s.Tokens), func(a, b *metadata.Token) int { return strings.Compare(a.ID, b.ID) })
	h.ACLs = slices.SortedFunc(maps.Values(s.ACLs), metadata.ACL.Compare)
	return h, nil
}
