package metadata

import "slices"

// Growth says that a topic's partitions from one number on were added at a Unix time.
type Growth struct {
	From int32 `json:"from"`
	Ms   int64 `json:"ms"`
}

// AddedAfter returns the first partition that was added after a Unix time, or the number of partitions if none is known to be.
func (t *Topic) AddedAfter(ms int64) int32 {
	if i := slices.IndexFunc(t.Growth, func(g Growth) bool { return g.Ms > ms }); i >= 0 {
		return t.Growth[i].From
	}
	return int32(len(t.Partitions))
}

// grown returns a copy of the topic that has noted the addition of partitions.
func (t *Topic) grown(now Clock) *Topic {
	next := *t
	next.Growth = append(slices.Clip(t.Growth), Growth{From: int32(len(t.Partitions)), Ms: now.read().UnixMilli()})
	return &next
}

// Grown returns the topics that the delta has given more partitions.
func (d *Delta) Grown() (grown []TopicDelta) {
	for _, t := range d.Topics {
		if t.Old != nil && t.New != nil && len(t.New.Partitions) > len(t.Old.Partitions) {
			grown = append(grown, t)
		}
	}
	return grown
}
