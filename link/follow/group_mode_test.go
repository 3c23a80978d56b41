package follow

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// An old Kafka cluster has high leader epochs too, and must still be followed by log.
func TestGroupsShowHowManyPartitionsAreInUse(t *testing.T) {
	const partitions = 50
	for _, unsigned := range []bool{false, true} {
		for _, used := range []int32{partitions, partitions - 1, partitions - 2} {
			logs := make([][]byte, partitions)
			commit := func(n int32, group string) {
				key := kmsg.OffsetCommitKey{Version: 1, Group: group, Topic: "orders"}
				logs[n] = protocol.AppendBatch(logs[n], protocol.BatchParams{Codec: protocol.Gzip},
					[]protocol.Record{{Key: []byte{0, 99, 0, 1, 'x'}}, {Key: []byte{0, 1, 0, 9}}, {}, {Key: key.AppendTo(nil)}, {}})
			}
			commit(partitions-1, "here-test")
			for i := range 5 {
				group := fmt.Sprint(i, "-warehouse")
				commit(metadata.HashShard(group, used, unsigned), group)
			}
			groups := make([][]string, partitions)
			for n, log := range logs {
				var err error
				if groups[n], err = groupsIn(log); err != nil {
					t.Fatal(err)
				}
			}
			if got := hashedOverAll(groups); got != (used == partitions) {
				t.Errorf("%d partitions in use, unsigned %v: %v", used, unsigned, got)
			}
		}
	}
}
