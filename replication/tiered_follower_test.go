package replication

import (
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

func TestAFollowerAdoptsALogStartOnlyAsFarAsItsTierKeyAllows(t *testing.T) {
	p := ledBy1(t, 1, 2)
	if _, err := p.assign(assignment{leader: 2, leaderEpoch: 9, partitionEpoch: 9, replicas: []int32{1, 2}, isr: []int32{1, 2}}); err != nil {
		t.Fatal(err)
	}
	expect := func(start int64, err error) {
		t.Helper()
		if got := p.log.Load().LogStartOffset(); got != start || err != nil {
			t.Errorf("the log starts at %d, want %d: %v", got, start, err)
		}
	}
	b := batchOf(10, "v")
	protocol.Batch(b).SetLeaderEpoch(9)
	expect(0, p.setTier(&metadata.Tier{Tiered: true, End: 2}))
	expect(2, p.take(9, 0, &Fetched{Records: b, HighWatermark: 10, LogStart: 8}))
	expect(2, p.setTier(&metadata.Tier{Tiered: true, End: 8, Damaged: true}))
	expect(4, p.setTier(&metadata.Tier{Tiered: true, End: 8, LostStart: 4, LostEnd: 8}))
	expect(8, p.setTier(&metadata.Tier{Tiered: true, End: 9}))
}
