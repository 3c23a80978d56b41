package judge

import "testing"

func stored(end int64, batches ...Span) Stored { return Stored{Batches: batches, End: end} }

func TestAgreedFindsWhereAReplicaLeavesTheCommittedRecords(t *testing.T) {
	leader := stored(12, Span{0, 4, 0}, Span{4, 6, 0}, Span{6, 10, 2}, Span{10, 12, 2})
	var c Committed
	c.Extend(leader, 4)
	c.Extend(leader, 10)
	for name, tc := range map[string]struct {
		replica Stored
		want    int64
	}{
		"the leader":                 {leader, 10},
		"behind":                     {stored(4, Span{0, 4, 0}), 4},
		"another leader's tail":      {stored(11, Span{0, 6, 0}, Span{6, 8, 1}, Span{8, 11, 1}), 6},
		"an old leader that went on": {stored(10, Span{0, 6, 0}, Span{6, 10, 0}), 6},
		"compacted":                  {stored(10, Span{4, 6, 0}), 10},
		"expired":                    {stored(10), 10},
		"emptied":                    {stored(0), 0},
	} {
		if got := c.Agreed(tc.replica, 100); got != tc.want {
			t.Errorf("%s: got %d, want %d", name, got, tc.want)
		}
	}
}

func TestOffsetsAreCommittedAgainAfterALoss(t *testing.T) {
	first, second := stored(10, Span{0, 4, 0}, Span{4, 10, 0}), stored(8, Span{0, 4, 0}, Span{4, 8, 1})
	var c Committed
	c.Extend(first, 10)
	c.Lose(4)
	c.Extend(second, 8)
	if a, b := c.Agreed(first, 100), c.Agreed(second, 100); a != 4 || b != 8 {
		t.Errorf("the lost log agrees up to %d, and the new one up to %d", a, b)
	}
}

func TestLossBeginsWhereAnElectedLogDiffersBelowTheStart(t *testing.T) {
	var c Committed
	c.Extend(stored(10, Span{0, 4, 0}, Span{4, 10, 1}), 10)
	c.Start = 8
	elected := stored(6, Span{0, 4, 0}, Span{4, 6, 0})
	if asFollower, asLeader := c.Agreed(elected, 100), c.AgreedBelowStart(elected, 100); asFollower != 6 || asLeader != 4 {
		t.Errorf("the log agrees up to %d as a follower, and up to %d as the leader", asFollower, asLeader)
	}
}

func TestOnlyLostOffsetsMayGetOtherRecords(t *testing.T) {
	var l Log
	records := []*Record{{}, {}, {}}
	for _, r := range records {
		l.Send(r)
	}
	wantVerdict(t, "first", l.Place(records[0], 0, second(0)), "")
	wantVerdict(t, "second", l.Place(records[1], 1, second(0)), "")
	l.Lose(1)
	wantVerdict(t, "a kept offset", l.Place(records[2], 0, second(1)), "P1")
	wantVerdict(t, "a lost offset", l.Place(records[2], 1, second(1)), "")
	wantVerdict(t, "a lost record again", l.Place(records[1], 2, second(1)), "")
	wantVerdict(t, "a kept record again", l.Place(records[0], 3, second(1)), "P2")
}

func TestFirstBatchOfAnEpochStays(t *testing.T) {
	var c Committed
	c.Extend(Stored{Batches: []Span{{0, 2, 0}, {2, 3, 1}, {3, 4, 1}}}, 4)
	wantVerdict(t, "the first batch", c.EpochsBegin(Stored{Batches: []Span{{2, 3, 1}}}, 0), "")
	wantVerdict(t, "a later batch", c.EpochsBegin(Stored{Batches: []Span{{3, 4, 1}}}, 0), "C2:")
	wantVerdict(t, "below the log start", c.EpochsBegin(Stored{Batches: []Span{{3, 4, 1}}}, 3), "")
}
