package cli

import (
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestZeroLookupIsUnknown(t *testing.T) {
	var zero Offsets
	for _, l := range []Offsets{zero, lookupOf([]PartitionRow[int64]{{Value: 7}}, nil).DependingOn(zero)} {
		if all, err := l.All(); err == nil || len(all)+len(l.Known()) > 0 || !l.IsUnknown(TopicPartition{}) {
			t.Errorf("%+v has %v and %v", l, all, err)
		}
	}
}

func TestLookupLacksWhatItsPartsLack(t *testing.T) {
	p := func(id int32) TopicPartition { return TopicPartition{Topic: "orders", Partition: id} }
	without := func(missing int32) Offsets {
		var rows []PartitionRow[int64]
		for id := range int32(3) {
			if id != missing {
				rows = append(rows, PartitionRow[int64]{TopicPartition: p(id), Value: 7})
			}
		}
		return lookupOf(rows, map[TopicPartition]error{p(missing): Refusal(kerr.RequestTimedOut.Code, nil)})
	}
	both := without(0).DependingOn(without(2))
	if got := both.Known(); !maps.Equal(got, map[TopicPartition]int64{p(1): 7}) || both.IsUnknown(p(1)) || !both.IsUnknown(p(2)) {
		t.Errorf("%v is known", got)
	}
	const want = "the offsets of orders-0, orders-2 are not known: The request timed out."
	if _, err := both.All(); err == nil || err.Error() != want {
		t.Errorf("the error is %v", err)
	}
}
