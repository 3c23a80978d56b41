package group

import (
	"fmt"
	"maps"
	goruntime "runtime"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

func TestOffsetTableIsASortedMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var table offsetTable
		model := map[topicPartition]offset{}
		for step := range int64(100) {
			tp := topicPartition{Topic: rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "topic"), Partition: rapid.Int32Range(-1, 4).Draw(t, "partition")}
			want, existed := model[tp]
			if got, found := table.get(tp); got != want || found != existed {
				t.Fatalf("%v is %+v, want %+v", tp, got, want)
			}
			if rapid.Bool().Draw(t, "removes") {
				table.remove(tp)
				delete(model, tp)
			} else {
				variant := rapid.SampledFrom([]byte{0, 0, 0, 0, 1, 2}).Draw(t, "details")
				committedAt := []int64{1_800_000_000_000 + step, 1<<32 - 50 + step, -1}[variant]
				model[tp] = offset{rapid.Int64().Draw(t, "offset"), int32(step), fmt.Sprint(variant), committedAt, int64(variant), [16]byte{variant}}
				if table.put(tp, model[tp]) == existed {
					t.Fatalf("put is wrong about whether %v is new", tp)
				}
			}
			var order []topicPartition
			for tp := range table.all {
				order = append(order, tp)
			}
			if got := maps.Collect(table.all); !maps.Equal(got, model) || table.count != len(model) || !slices.Equal(order, inOrder(slices.Clone(order))) {
				t.Fatalf("%d offsets %v in the order %v, want %v", table.count, got, order, model)
			}
		}
	})
}

// Of all committed offsets, the one whose record is last in the log counts, whatever the order of the markers.
func TestLastRecordWinsAmongTransactions(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(t)
		want, held := int64(-1), map[int64]int64{}
		for next := range int64(30) {
			producer := rapid.Int64Range(1, 3).Draw(rt, "producer")
			switch action := rapid.SampledFrom([]string{"hold", "commit", "abort", "plain"}).Draw(rt, "action"); action {
			case "plain":
				w.commit("", -1, next)
				want = next
			case "hold":
				r := txnCommitOf(next)
				r.ProducerID = producer
				w.apply(w.s.TxnOffsetCommit(w.now, w.ticket(), r))
				held[producer] = next
			default:
				w.apply(w.s.EndTransaction(w.now, w.ticket(), runtime.Marker{Producer: runtime.Producer{ID: producer}, Commit: action == "commit"}))
				if o, open := held[producer]; open && action == "commit" {
					want = max(want, o)
				}
				delete(held, producer)
			}
			if got, _ := w.fetch(false); got != want {
				rt.Fatalf("the offset is %d, want %d", got, want)
			}
		}
	})
}

func liveBytes() int {
	var stats goruntime.MemStats
	goruntime.GC()
	goruntime.GC()
	goruntime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// The gate of broker/census closes in time only for groups that take much less than their weight, which is 1,060 bytes with
// one offset, 2,270 with 12 and 7,550 with 60.
func TestAbandonedGroupsTakeLittleMemory(t *testing.T) {
	const groups = 500
	visits := map[string]func(w *world, id string){
		"no member": func(*world, string) {},
		"classic": func(w *world, id string) {
			w.member(func(r *kmsg.JoinGroupRequest) { r.Group = id })
		},
		"consumer": func(w *world, id string) {
			req := &kmsg.ConsumerGroupHeartbeatRequest{
				Version: 1, Group: id, MemberID: "m", SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
			}
			w.apply(w.s.ConsumerGroupHeartbeat(w.now, w.ticket(), req, Sender{}))
		},
	}
	for _, tc := range []struct {
		visit         string
		offsets, most int
	}{
		{"no member", 1, 600},
		{"no member", 12, 900},
		{"no member", 60, 1900},
		{"classic", 60, 1900},
		{"consumer", 1, 900},
		{"consumer", 60, 2200},
	} {
		w := newWorld(t)
		w.img = testTopics(t, 1, map[string]int{"t": tc.offsets})
		commit := commitOf(tc.offsets)
		for i := range groups {
			commit.Group = fmt.Sprintf("report-%036d", i)
			w.apply(w.s.OffsetCommit(w.now, w.ticket(), commit, Sender{}))
			visits[tc.visit](w, commit.Group)
			w.advance(time.Minute) // the member's session ends
		}
		for _, when := range []string{"running", "loaded"} {
			if got := maps.Collect(w.s.OffsetCounts()); len(got) != groups || got[commit.Group] != tc.offsets || !w.s.groups[commit.Group].isEmpty() {
				t.Fatalf("%+v, %s: %d groups", tc, when, len(got))
			}
			with := liveBytes()
			w.s = nil
			each := (with - liveBytes()) / groups
			t.Logf("%+v, %s: %d bytes", tc, when, each)
			if each > tc.most {
				t.Errorf("%+v, %s: a group takes %d bytes", tc, when, each)
			}
			w.load()
		}
	}
}

type testGate struct{ closed bool }

func (g *testGate) AdmitsGroup(string) bool { return !g.closed }
func (g *testGate) NoteOffset()             {}

func TestClosedGateRejectsOnlyNewGroups(t *testing.T) {
	for name, create := range map[string]func(*world) int16{
		"commit": func(w *world) int16 { return code(w.commit("", -1, 5)) },
		"transactional commit": func(w *world) int16 {
			w.apply(w.s.TxnOffsetCommit(w.now, w.ticket(), txnCommitOf(5)))
			return w.replies[w.tickets].(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		},
		"classic":  func(w *world) int16 { return w.joined(w.join("")).ErrorCode },
		"consumer": func(w *world) int16 { return code(newClient("m", "t").heartbeat(w)) },
		"share":    func(w *world) int16 { return w.shareBeat("m", 0, false, "t").ErrorCode },
		"streams":  func(w *world) int16 { return code(newThread("m", "p").heartbeat(w)) },
	} {
		t.Run(name, func(t *testing.T) {
			w, gate := newWorld(t), &testGate{closed: true}
			w.cfg.Gate = gate
			if got := create(w); got != kerr.PolicyViolation.Code || len(w.log)+len(w.s.groups) > 0 {
				t.Fatalf("%v, with %d records and %d groups", kerr.ErrorForCode(got), len(w.log), len(w.s.groups))
			}
			gate.closed = false
			admitted := create(w)
			gate.closed = true
			w.load()
			if got := create(w); got != admitted || len(w.s.groups) != 1 {
				t.Errorf("the existing group got %v, want %v", kerr.ErrorForCode(got), kerr.ErrorForCode(admitted))
			}
		})
	}
}
