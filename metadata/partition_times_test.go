package metadata_test

import (
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

func TestATopicKnowsWhenItsPartitionsWereAdded(t *testing.T) {
	s := withoutFactor(t, 1)
	topic := s.createWith(1)
	for _, growth := range []struct{ ms, count int64 }{{1000, 3}, {2000, 4}} {
		s.env.Now = func() time.Time { return time.UnixMilli(growth.ms) }
		topic = s.decide(metadata.CreatePartitions(s.img, s.env, []metadata.NewPartitions{{Topic: "t", Count: int32(growth.count)}}, false))
	}
	if !topic.BeganEmpty {
		t.Error("the topic has forgotten that it began empty")
	}
	for ms, want := range map[int64]int32{0: 1, 999: 1, 1000: 3, 1999: 3, 2000: 4} {
		for p := range int32(4) {
			if got := s.img.AddedAfter(topic, p, ms); got != (p >= want) {
				t.Errorf("partition %d was added after %d: %v", p, ms, got)
			}
		}
	}
}
