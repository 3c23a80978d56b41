package source

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

func TestOnlyTheKnownLeaderCanTruncateAMirror(t *testing.T) {
	id, s := metadata.PartitionID{Topic: metadata.ID{1}}, &Source{}
	s.view.Store(&View{ByID: map[metadata.ID]*Topic{id.Topic: {Partitions: []Partition{{Leader: 1, LeaderEpoch: 5}}}}})
	for name, tc := range map[string]struct {
		broker, lastEpoch int32
		believed          bool
	}{
		"the leader":                     {1, 5, true},
		"the leader of a later epoch":    {1, 3, true},
		"the leader of an outdated view": {1, 6, false},
		"a broker that no longer leads":  {2, 5, false},
	} {
		for _, got := range []replication.Fetched{{PartitionID: id, Diverging: &replication.EpochEnd{}}, {PartitionID: id, Err: kerr.OffsetOutOfRange}} {
			l := &leader{source: s, broker: tc.broker}
			l.askEpoch(id, tc.lastEpoch)
			l.distrustFollower(&got)
			if rejected := got.Diverging == nil && errors.Is(got.Err, kerr.NotLeaderForPartition); rejected == tc.believed {
				t.Errorf("%s: %+v", name, got)
			}
		}
	}
}
