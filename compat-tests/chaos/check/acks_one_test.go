package check

import (
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/compat-tests/chaos/history"
)

const acknowledger = 1

func withAcksOne(send history.Op) history.Op {
	send.Broker, send.Mops[0].Send.AcksOne = acknowledger, true
	return send
}

func TestLossWithAcksOneNeedsTwoFailures(t *testing.T) {
	k := history.Key{Topic: "t"}
	failing := func(broker int32, from, to int64) history.Op {
		return history.Op{F: history.Failing, Type: history.OK, Broker: broker, Invoked: from * second, Returned: to * second}
	}
	lateFollower, failedLeader := failing(2, 15, 22), failing(acknowledger, 23, 30)
	for name, c := range map[string]struct {
		failures []history.Op
		acksAll  bool
		excused  bool
	}{
		"nothing failed":                         {},
		"only the leader failed":                 {failures: []history.Op{failedLeader}},
		"the leader failed twice":                {failures: []history.Op{failing(acknowledger, 15, 22), failedLeader}},
		"only followers failed":                  {failures: []history.Op{lateFollower, failing(3, 23, 30)}},
		"the follower had caught up at the send": {failures: []history.Op{failing(2, 5, 10), failing(acknowledger, 14, 30)}},
		"the follower caught up after the send":  {failures: []history.Op{lateFollower, failing(acknowledger, 28, 30)}},
		"the leader had failed before the send":  {failures: []history.Op{lateFollower, failing(acknowledger, 10, 12)}},
		"both failed at once":                    {failures: []history.Op{failing(2, 21, 30), failing(acknowledger, 21, 30)}},
		"both failed, with acks=all":             {failures: []history.Op{lateFollower, failedLeader}, acksAll: true},
		"a follower was late, the leader failed": {failures: []history.Op{lateFollower, failedLeader}, excused: true},
	} {
		t.Run(name, func(t *testing.T) {
			lost := sendAt(k, 1, 0, 20, 21)
			if lost.Process = 3; !c.acksAll {
				lost = withAcksOne(lost)
			}
			// The next leader gives the offset to another record.
			ops := history.Sorted(append([]history.Op{lost, sendAt(k, 2, 0, 31, 32), pollAt(k, 2, 0, 40, 41)}, c.failures...))
			o := Options{Final: true, Replicas: []Replica{{Broker: 2, Logs: map[history.Key]Log{k: {InSync: true, Batches: []Batch{{PID: -1, Values: []int64{2}}}}}}}}
			want := []string{"P1", "P4", "P20"}
			if c.excused {
				want = nil
			}
			if r := Run(ops, o); !slices.Equal(properties(r), want) {
				t.Errorf("want %q:\n%s", want, r.Summary())
			}
		})
	}
}

func TestRetriesWithAcksOne(t *testing.T) {
	k := history.Key{Topic: "t"}
	sends := func() []history.Op { return []history.Op{sendAt(k, 1, 1, 0, 1), sendAt(k, 2, 2, 1, 2)} }
	polls := []history.Op{pollAt(k, 2, 0, 3, 4), pollAt(k, 1, 1, 4, 5), pollAt(k, 2, 2, 5, 6)}

	ops := append(sends(), polls...)
	if got := properties(Run(history.Sorted(ops), Options{Final: true})); !slices.Equal(got, []string{"P2", "P12"}) {
		t.Errorf("an idempotent producer breaks %q", got)
	}
	ops = append(sends(), polls...)
	ops[0], ops[1] = withAcksOne(ops[0]), withAcksOne(ops[1])
	wantClean(t, history.Sorted(ops), Options{Final: true})
}
