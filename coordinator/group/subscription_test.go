package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
)

func pattern(expression string) func(*consumerRequest) {
	return func(r *consumerRequest) { r.SubscribedTopicNames, r.SubscribedTopicRegex = []string{}, &expression }
}

func TestInvalidSubscriptionCreatesNoGroup(t *testing.T) {
	for want, change := range map[string]func(*consumerRequest){
		"SubscribedTopicRegex `[` is not a valid regular expression: missing closing ].": pattern("["),
		"ServerAssignor x is not supported. Supported assignors: uniform, range.":        func(r *consumerRequest) { r.ServerAssignor = new("x") },
		"RackId can't be empty.": func(r *consumerRequest) { r.RackID = new("") },
	} {
		w := worldWithTopics(t)
		wantEqual(t, "the message", orNone(w.beat(consumerJoin("a", change)).ErrorMessage), want)
		wantEqual(t, "groups", len(w.s.groups), 0)
	}
}

func TestCoordinatorChoosesTheMemberIDInVersion0(t *testing.T) {
	w := worldWithTopics(t)
	req := consumerJoin("", func(r *consumerRequest) { r.Version = 0 })
	r := responseTo[*kmsg.ConsumerGroupHeartbeatResponse](w, w.s.ConsumerGroupHeartbeat(w.now, w.ticket(), req, Sender{}))
	if r.ErrorCode != 0 || *r.MemberID == "" {
		t.Errorf("%+v", r)
	}
}

func TestPatternStaysAsLongAsAMemberUsesIt(t *testing.T) {
	w := worldWithTopics(t)
	wantPatterns := func(after, want string) {
		t.Helper()
		w.load()
		wantPrinted(t, "after "+after, sortedKeys(w.s.consumer("g").regexes), want)
	}
	for _, id := range []string{"a", "b", "c"} {
		w.beat(consumerJoin(id, pattern("t.*")))
	}
	w.beat(&consumerRequest{MemberID: "c", MemberEpoch: epochLeave})
	wantPatterns("one of three has left", "[t.*]")
	w.beat(consumerJoin("b", pattern("u.*")))
	wantPatterns("one of two has changed", "[t.* u.*]")
	w.beat(consumerJoin("a", pattern("u.*")))
	wantPatterns("the last has changed", "[u.*]")
	w.beat(&consumerRequest{MemberID: "a", MemberEpoch: epochLeave})
	w.beat(&consumerRequest{MemberID: "b", MemberEpoch: epochLeave})
	wantPatterns("all have left", "[]")
}

func TestOnlyTopicsThatAPatternMatchesStartAnEpoch(t *testing.T) {
	w, a := worldWithTopics(t), newClient("a")
	a.regex = new("t.*")
	settle(w, a)
	epoch := a.epoch
	w.img = testTopics(t, 2, map[string]int{"t": 2, "u": 2, "v": 1})
	settle(w, a)
	wantEqual(t, "the epoch after another topic", a.epoch, epoch)
	w.img = testTopics(t, 3, map[string]int{"t": 3})
	settle(w, a)
	wantEqual(t, "partitions after the topic has grown", count(a.owned), 3)
}

func TestMatchesOfARestrictedClientAreNotRememberedForOthers(t *testing.T) {
	w := worldWithTopics(t)
	sees := func(topic string) bool { return topic == "t" }
	w.apply(w.s.ConsumerGroupHeartbeat(w.now, w.ticket(), consumerJoin("a", pattern(".*")), Sender{Sees: sees}))
	topics, err := w.s.matching(w.img, ".*", nil)
	wantError(t, "matching", err, nil)
	wantPrinted(t, "topics", topics, "[t u]")
}

// Another broker has accepted a pattern and an assignor that this broker does not know.
func TestUnknownPatternAndAssignorFromTheLogKeepTheGroupWorking(t *testing.T) {
	w := worldWithTopics(t)
	w.apply(runtime.Result{Records: []runtime.Record{
		consumerMemberRecord("g", &consumerMember{id: "a", regex: `\y`, assignor: new("custom")}),
		regexRecord("g", `\y`, &resolvedRegex{topics: []string{"t"}}),
	}})
	a := newClient("a")
	a.regex = new(`\y`)
	settle(w, a)
	wantEqual(t, "partitions", count(a.owned), 2)
}

func TestMostRequestedAssignorOrdersStaticMembersByInstanceID(t *testing.T) {
	w := worldWithTopics(t)
	w.beat(consumerJoin("a", func(r *consumerRequest) { r.InstanceID = new("second") }))
	wantEqual(t, "the default assignor", w.describeConsumers().AssignorName, "uniform")
	w.beat(consumerJoin("b", func(r *consumerRequest) { r.InstanceID, r.ServerAssignor = new("first"), new("range") }))
	wantEqual(t, "the requested assignor", w.describeConsumers().AssignorName, "range")
	wantEqual(t, "the target of the first instance", formatAssignment(w.s.consumer("g").target["b"]), "t:0")
}

func TestNewPartitionsGoToConsumersInTheirRacks(t *testing.T) {
	inRacks := func(revision int64, first, second string) *metadata.Image {
		return imageOf(t, revision, storedTopicKeys("t", 2, ""),
			storedKey("brokers/reg/1", `{"v":1,"rack":%q}`, first), storedKey("brokers/epoch/1", `{"v":1}`),
			storedKey("brokers/reg/2", `{"v":1,"rack":%q}`, second), storedKey("brokers/epoch/2", `{"v":1}`))
	}
	w := newWorld(t)
	for _, rack := range []string{"east", "west"} {
		w.beat(consumerJoin(rack, func(r *consumerRequest) { r.RackID = &rack }))
	}
	w.img = inRacks(1, "west", "east")
	w.beat(consumerJoin("east"))
	g := w.s.consumer("g")
	wantEqual(t, "the target in the east", formatAssignment(g.target["east"]), "t:1")
	epoch := g.epoch
	w.img = inRacks(2, "east", "west")
	w.beat(consumerJoin("east"))
	wantEqual(t, "the epoch after the replicas have changed racks", g.epoch, epoch+1)
}

func TestDeletedTopicIsLeftOutOfADescription(t *testing.T) {
	w := worldWithTopics(t)
	w.form("consumer")
	w.img = metadata.Empty()
	d := w.describeConsumers()
	wantCode(t, "the description", d.ErrorCode, nil)
	wantEqual(t, "topics", len(d.Members[0].Assignment.TopicPartitions), 0)
}

func TestPartitionIsNotFreeWhileItsOwnerStillReportsIt(t *testing.T) {
	w, a, b := worldWithTopics(t), newClient("a", "t"), newClient("b", "t")
	settle(w, a)
	for range 3 {
		settle(w, b)
		a.told = false
		wantError(t, "the heartbeat", a.heartbeat(w), nil)
	}
	wantEqual(t, "partitions of the new member", count(b.owned), 0)
	a.epoch++
	wantError(t, "a heartbeat with the new epoch", a.heartbeat(w), kerr.FencedMemberEpoch)
}
