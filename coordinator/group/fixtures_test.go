package group

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
)

// responseTo applies a result, and returns the response to the last ticket.
func responseTo[T any](w *world, r runtime.Result) T {
	w.t.Helper()
	w.apply(r)
	response, ok := w.replies[w.tickets].(T)
	if !ok {
		w.t.Fatalf("the response is %#v, want a %T", w.replies[w.tickets], response)
	}
	return response
}

func wantEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %+v, want %+v", what, got, want)
	}
}

// wantPrinted compares a value as fmt prints it.
func wantPrinted(t *testing.T, what string, got any, want string) {
	t.Helper()
	wantEqual(t, what, fmt.Sprint(got), want)
}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func wantCode(t *testing.T, what string, got int16, want error) {
	t.Helper()
	wantError(t, what, kerr.ErrorForCode(got), want)
}

// worldWithTopics has the topics t and u, with two partitions each, and no initial rebalance delay.
func worldWithTopics(t *testing.T) *world {
	w := newWorld(t)
	w.img, w.cfg.InitialRebalanceDelay = testTopics(t, 1, map[string]int{"t": 2, "u": 2}), 0
	return w
}

// soleMember is the only member of the stable group g, and reads the topic t.
type soleMember struct {
	id    string
	epoch int32
	leave func()
}

// form makes g a group of one of watchedKinds.
func (w *world) form(kind string) soleMember {
	w.t.Helper()
	switch kind {
	case "classic":
		id, join := w.member(offers("range", subscriptionToT()))
		generation := w.joined(join).Generation
		w.sync(id, generation, map[string]string{id: assignmentOfT(0, 1)})
		return soleMember{id, generation, func() { w.leave(id) }}
	case "consumer":
		c := &modernConsumer{client: newClient("a", "t")}
		settle(w, c.client)
		return soleMember{c.id, c.epoch, func() { c.leave(w) }}
	case "share":
		return soleMember{"a", w.shareBeat("a", 0, false, "t").MemberEpoch, func() { w.shareBeat("a", epochLeave, false) }}
	}
	c := newThread("a", "p")
	c.mustBeat(w)
	return soleMember{c.id, c.epoch, func() { c.stop(w, epochLeave, false) }}
}

// forKinds runs a subtest on a stable group of each kind.
func forKinds(t *testing.T, kinds []string, test func(t *testing.T, w *world, kind string, m soleMember)) {
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			w := worldWithTopics(t)
			test(t, w, kind, w.form(kind))
		})
	}
}

// recordChanges collects what the shard reports from now on.
func (w *world) recordChanges() *[]Change {
	changes := &[]Change{}
	w.cfg.ReportChanges = true
	w.onEffect = func(effect any) { *changes = append(*changes, effect.(Change)) }
	return changes
}

// keepAlive lets time pass while members of a classic group send heartbeats, and nothing else.
func (w *world) keepAlive(d time.Duration, members ...string) {
	for end := w.now.Add(d); w.now.Before(end); w.advance(5 * time.Second) {
		for _, id := range members {
			w.heartbeat(id, w.s.classic("g").generation)
		}
	}
}

func joinVersion(v int16) joinOpt { return func(r *kmsg.JoinGroupRequest) { r.Version = v } }

// subscriptionToT is the metadata of a consumer of the classic protocol that owns some partitions of t.
func subscriptionToT(owned ...int32) string {
	m := kmsg.ConsumerMemberMetadata{Version: 3, Topics: []string{"t"}, Rack: new("rack")}
	m.OwnedPartitions = []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "t", Partitions: owned}}
	return string(m.AppendTo(nil))
}

func assignmentOfT(partitions ...int32) string {
	a := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: partitions}}}
	return string(a.AppendTo(nil))
}

type (
	consumerRequest = kmsg.ConsumerGroupHeartbeatRequest
	streamsRequest  = kmsg.StreamsGroupHeartbeatRequest
)

// consumerJoin is the first heartbeat of a consumer of the topic t.
func consumerJoin(id string, changes ...func(*consumerRequest)) *consumerRequest {
	r := &consumerRequest{
		Version: 1, Group: "g", MemberID: id, RebalanceTimeoutMillis: 60_000,
		SubscribedTopicNames: []string{"t"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
	for _, change := range changes {
		change(r)
	}
	return r
}

// streamsJoin is the first heartbeat of a thread of wordCount.
func streamsJoin(id string, changes ...func(*streamsRequest)) *streamsRequest {
	r := &streamsRequest{Version: 1, Group: "g", MemberID: id, RebalanceTimeoutMillis: 60_000, ProcessID: &id, Topology: wordCount()}
	for _, change := range changes {
		change(r)
	}
	return r
}

// streamsUpdate is a later heartbeat, which says nothing but its changes.
func streamsUpdate(id string, epoch int32, changes ...func(*streamsRequest)) *streamsRequest {
	r := &streamsRequest{Version: 1, Group: "g", MemberID: id, MemberEpoch: epoch, RebalanceTimeoutMillis: -1}
	for _, change := range changes {
		change(r)
	}
	return r
}

// imageOf makes an image of what storedKey and storedTopicKeys return.
func imageOf(t *testing.T, revision int64, keys ...[]metadata.KV) *metadata.Image {
	t.Helper()
	img, err := metadata.FromKVs(slices.Concat(keys...), revision)
	if err != nil {
		t.Fatal(err)
	}
	return img
}

func storedKey(key, format string, args ...any) []metadata.KV {
	return []metadata.KV{{Key: key, Value: fmt.Appendf(nil, format, args...), CreateRevision: 1, ModRevision: 1}}
}

// storedTopicKeys is a topic with further JSON fields. Partition p is on broker p+1.
func storedTopicKeys(name string, partitions int, fields string) []metadata.KV {
	id, version := metadata.FormatID(testID(name)), 1
	if fields != "" {
		version = 2
	}
	var keys []metadata.KV
	for p := range partitions {
		keys = append(keys, storedKey(fmt.Sprintf("parts/%s/%d", id, p), `{"v":1,"replicas":[%d]}`, p+1)...)
	}
	return append(keys, storedKey("topics/"+name, `{"v":%d,"id":%q,"partitions":%d%s}`, version, id, partitions, fields)...)
}
