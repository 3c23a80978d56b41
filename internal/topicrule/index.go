package topicrule

import (
	"slices"
	"strings"
)

// Index finds a topic's rules without trying the rules that name other topics, of which gregor topic protect adds thousands.
type Index struct {
	byTopic      map[string]Set
	withWildcard Set
}

// NewIndex indexes rules.
func NewIndex(rules Set) Index {
	index := Index{byTopic: map[string]Set{}}
	for _, r := range rules {
		if slices.ContainsFunc(r.topics, func(pattern string) bool { return strings.Contains(pattern, "*") }) {
			index.withWildcard = append(index.withWildcard, r)
			continue
		}
		for _, topic := range r.topics {
			index.byTopic[topic] = append(index.byTopic[topic], r)
		}
	}
	return index
}

// For returns the rules that apply to a topic.
func (i Index) For(topic string) Set {
	rules := append(i.byTopic[topic].For(topic), i.withWildcard.For(topic)...)
	slices.SortFunc(rules, func(a, b *Rule) int { return strings.Compare(a.Key, b.Key) })
	return slices.Compact(rules) // a rule can name a topic twice
}
