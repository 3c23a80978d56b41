package liveness

import "testing"

func TestConduct(t *testing.T) {
	for name, c := range map[string]struct {
		view selfView
		want Conduct
	}{
		"well":                            {},
		"the controller is silent":        {selfView{missesController: true}, Conduct{}},
		"nobody could declare it failed":  {selfView{missesController: true, hearsNoNode: true}, Conduct{}},
		"the store is down":               {selfView{sessionLost: true}, Conduct{Confirm, Serve}},
		"wakes from a long pause":         {selfView{mayBeFailed: true}, Conduct{Confirm, Serve}},
		"neither store nor controller":    {selfView{sessionLost: true, missesController: true}, Conduct{Confirm, CloseSearching}},
		"cut off with other nodes":        {selfView{sessionLost: true, mayBeFailed: true}, Conduct{Confirm, CloseSearching}},
		"cut off alone":                   {selfView{mayBeFailed: true, hearsNoNode: true}, Conduct{Reject, CloseWaiting}},
		"commits nothing":                 {selfView{mayBeFailed: true, standstill: session, longestStandstill: session}, Conduct{Reject, CloseWaiting}},
		"one partition commits again":     {selfView{mayBeFailed: true, longestStandstill: session}, Conduct{Reject, Serve}},
		"fenced a moment ago":             {selfView{mayBeFailed: true, fencedBeats: catchUpBeats - 1}, Conduct{Confirm, Serve}},
		"fenced, with outdated metadata":  {selfView{mayBeFailed: true, fencedBeats: catchUpBeats}, Conduct{Confirm, CloseAll}},
		"fenced, and then left alone":     {selfView{mayBeFailed: true, fencedBeats: catchUpBeats, hearsNoNode: true}, Conduct{Reject, CloseWaiting}},
		"stalled, with outdated metadata": {selfView{stalledBeats: catchUpBeats}, Conduct{Acknowledge, CloseAll}},
	} {
		c.view.timing = defaults
		if got := c.view.isolationPolicy(); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
	off := selfView{timing: timing{session: session}, sessionLost: true, mayBeFailed: true}
	if got := off.isolationPolicy(); got != (Conduct{Confirm, Serve}) {
		t.Errorf("without heartbeats: %+v", got)
	}
}
