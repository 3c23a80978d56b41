package metadata

import "testing"

func TestARestoreDropsTheGapsThatALogDoesNotHave(t *testing.T) {
	gap := Gap{PartitionID: PartitionID{Topic: ID{1}}, From: 10, To: 100, Epoch: 5}
	img, err := Empty().With([]Change{{Op: putGaps("1", []Gap{gap})[0]}})
	if err != nil {
		t.Fatal(err)
	}
	for end, kept := range map[LogEnd]bool{{5, 100}: true, {-1, 200}: true, {5, 99}: false, {4, 200}: false} {
		topics := map[ID]*reportedTopic{gap.Topic: {ends: map[int32]map[int32]ReportedLog{0: {1: {LogEnd: LogEnd{6, 100}}, 2: {LogEnd: end}}}}}
		if ops := dropOutdatedGaps(img, topics, "2"); (len(ops) == 0) != kept {
			t.Errorf("with a log that ends at %v, the writes are %v", end, ops)
		}
	}
	if len(dropOutdatedGaps(img, nil, "2")) != 1 || len(dropOutdatedGaps(img, nil, "1")) != 0 {
		t.Error("the gap of a deleted topic stays, or a repeated reconciliation drops its own gap")
	}
}

func TestAGapFollowsTheHighestLogUnlessAllReplicasHaveSurvived(t *testing.T) {
	log := func(epoch int32, end int64) ReportedLog {
		return ReportedLog{LogEnd: LogEnd{epoch, end}, AtPoint: end == 100, PastPoint: end > 100, SkipTo: end + 1000, Gap: &Gap{From: end, To: end + 1000}}
	}
	type logs = map[int32]ReportedLog
	for name, c := range map[string]struct {
		logs logs
		// from is where the gap begins, or 0.
		from     int64
		survivor bool
	}{
		"all were built":                {logs{1: log(3, 100), 2: log(3, 100)}, 100, false},
		"one has survived":              {logs{1: log(3, 100), 2: log(3, 110)}, 110, true},
		"one is left out":               {logs{2: log(3, 110)}, 110, true},
		"all have survived":             {logs{1: log(3, 120), 2: log(3, 110)}, 0, false},
		"a deposed leader is longer":    {logs{1: log(3, 100), 2: log(3, 100), 3: log(2, 110)}, 100, false},
		"none could be built":           {logs{1: log(3, 80), 2: log(3, 90)}, 90, true},
		"none has a log":                {nil, 0, false},
		"the survivor runs release 0.4": {logs{1: log(3, 100), 2: {LogEnd: LogEnd{3, 110}}}, 0, false},
	} {
		var got Reconciliation
		got.placeGap(PartitionID{}, []int32{1, 2}, c.logs, 7)
		if (len(got.gaps) == 1) != (c.from > 0) || c.from > 0 && got.gaps[0].From != c.from || (len(got.skips) == 1) != c.survivor ||
			c.survivor && (got.skips[0] != SurvivorSkip{After: LogEnd{3, c.from}, To: c.from + 1000, Epoch: 7} || got.gaps[0].Epoch != 7) {
			t.Errorf("%s: the gaps are %+v, and the skips %+v", name, got.gaps, got.skips)
		}
	}
}
