package node

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/follow"
)

// copied waits until some brokers have all that the source has, of the topics that the link follows.
func (f *following) copied(brokers ...*Node) {
	f.t.Helper()
	follows := f.here.controller.Image().Link().Reserves()
	f.lookNow()
	for _, t := range f.source.controller.Image().Topics() {
		for i := range int32(len(t.Partitions)) {
			there, err := f.source.partitions.Partition(t.Name, i)
			f.must(err)
			f.until(fmt.Sprint(t.Name, "-", i, " is copied"), func(*follow.Status) bool {
				return !follows(t.Name) || slices.ContainsFunc(append(brokers, f.here), func(n *Node) bool {
					p, err := n.partitions.Partition(t.Name, i)
					return err == nil && p.Snapshot().IsLeader && p.Snapshot().HighWatermark == there.Snapshot().LogEnd && n.handler.Cluster.Image().Topic(t.Name) != nil
				})
			})
		}
	}
	awaitLoaded(f.here)
}

func (f *following) scribe(n *Node) *scribe { return newScribe(f.t, n.Addr(""), "") }

// commit commits an offset of a-0 without being a member.
func (s *scribe) commit(group string, offset int64) string {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation = group, -1
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "a", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
	return errName(s.ask(req, 8).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}

func (f *following) busySource(lines ...string) *scribe {
	f.source = inMemory(f.t, lines...)
	s := f.scribe(f.source)
	s.topics("a")
	awaitLoaded(f.source)
	return s
}

func TestEarlyClientsWaitAndTransactionsGoOn(t *testing.T) {
	simulated(t, testEarlyClientsWaitAndTransactionsGoOn)
}

func testEarlyClientsWaitAndTransactionsGoOn(t *testing.T) {
	f := newFollowing(t)
	source, here := f.busySource(), f.scribe(f.here)
	id := "x"
	p := source.init(5, id, 600_000, nobody)
	source.produce(12, &id, p, 0, true, "a:0")
	source.commitOffset(5, id, p, "g", -1, "a:1")
	source.commit("g", 1)
	idempotent := func() int64 {
		return here.ask(kmsg.NewPtrInitProducerIDRequest(), 4).(*kmsg.InitProducerIDResponse).ProducerID
	}
	idempotent() // takes a block of low ids
	f.add(follow.AddRequest{})
	f.copied()

	here.fetchOffset("g", "a:0", false)
	here.last("fetch offset stable false: NONE 1")
	here.describe(id)
	here.last(`describe "x": NONE Ongoing P0/0 timeout 600000 started [__consumer_offsets a-0]`)
	here.produce(12, &id, p, 0, true, "a:1")
	here.last(`produce v12 "x" P0/0 sequence 0: a-1 NOT_ENOUGH_REPLICAS at -1 (Topic 'a' follows the link old, and takes records after the switch.)`)
	metadataOf := func(topic string) string {
		req := &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
		code := here.ask(req, 9).(*kmsg.MetadataResponse).Topics[0].ErrorCode
		return fmt.Sprint(errName(code), " ", f.here.controller.Image().Topic(topic) != nil)
	}
	const waits = "COORDINATOR_LOAD_IN_PROGRESS"
	for what, c := range map[string][2]string{
		"commit":          {here.commit("g", 0), waits},
		"trial commit":    {here.commit("here-g", 0), "NONE"},
		"stable offsets":  {errName(here.ask(&kmsg.OffsetFetchRequest{Group: "g", RequireStable: true}, 7).(*kmsg.OffsetFetchResponse).ErrorCode), waits},
		"end":             {errName(here.ask(&kmsg.EndTxnRequest{TransactionalID: id, ProducerID: p.id}, 5).(*kmsg.EndTxnResponse).ErrorCode), waits},
		"join":            {errName(here.ask(&kmsg.JoinGroupRequest{Group: "g"}, 9).(*kmsg.JoinGroupResponse).ErrorCode), waits},
		"share fetch":     {errName(here.ask(&kmsg.ShareFetchRequest{GroupID: new("s"), MemberID: new("m")}, 1).(*kmsg.ShareFetchResponse).ErrorCode), waits},
		"new topic":       {metadataOf("soon"), "LEADER_NOT_AVAILABLE false"},
		"new trial topic": {metadataOf("here-t"), "UNKNOWN_TOPIC_OR_PARTITION true"},
	} {
		if c[0] != c[1] {
			t.Errorf("%s: %s, want %s", what, c[0], c[1])
		}
	}
	if got := idempotent(); got < f.here.controller.Image().FirstProducerID() {
		t.Errorf("producer id %d may be the source's", got)
	}
	own, err := f.here.cutover.Own(f.ctx)
	if got := fmt.Sprint(own, err); got != "{[g] [x] 1} <nil>" {
		t.Errorf("the coordinators have %s", got)
	}

	f.mustSwitch()
	here.produce(12, &id, p, 1, true, "a:0")
	here.end(5, id, p, true)
	here.describe(id)
	here.fetchOffset("g", "a:1", true)
	here.last("fetch offset stable true: NONE 42")
	here.fetchBounds("a:0")
	here.last("fetch a:0 isolation 1: NONE high watermark 3 last stable 3 aborted [] batches [0:data P0/0 1:data P0/0 2:commit P0/1]")
}

func TestRequestsWaitForASwitchThatIsUnderWay(t *testing.T) {
	simulated(t, testRequestsWaitForASwitchThatIsUnderWay)
}

func testRequestsWaitForASwitchThatIsUnderWay(t *testing.T) {
	f := newFollowing(t)
	f.busySource().commit("g", 0)
	f.add(follow.AddRequest{})
	f.copied()
	switched := make(chan error, 1)
	go func() {
		_, err := f.here.Follow().Switch(f.ctx, "old", follow.SwitchRequest{Wait: true})
		switched <- err
	}()
	f.must(f.here.controller.Await(f.ctx, func(img *metadata.Image) bool { return img.Link().State != metadata.LinkShadow }))
	producer, member := f.scribe(f.here), f.scribe(f.here)
	committed := make(chan string)
	go func() { committed <- member.commit("g", 0) }()
	producer.produce(11, nil, producerID{5, 0}, 0, false, "a:0")
	got := <-committed + producer.text()
	f.must(<-switched)
	if strings.Count(got, "NONE") != 2 {
		t.Errorf("answers: %s", got)
	}
}

// cutUnevenly leaves at a source what logs have that were cut at unrelated moments.
func cutUnevenly(f *following) {
	s := f.busySource("transaction.partition.verification.enable=false")
	begin := func(id string, version int16) producerID {
		p := s.init(5, id, 600_000, nobody)
		if version < 12 {
			s.add(3, id, p, "a:0", "a:1")
		}
		s.produce(version, &id, p, 0, true, "a:0", "a:1")
		return p
	}
	s.commitOffset(5, "ongoing", begin("ongoing", 12), "aborted", -1, "a:0") // P0
	p := begin("marked", 12)                                                 // P1
	s.commitOffset(5, "marked", p, "committed", -1, "a:0")
	s.markers(1, p.plus(1), true, 0, 0, "a:1")
	p = begin("marked-v1", 11)   // P2
	time.Sleep(time.Millisecond) // a marker of the same millisecond proves nothing
	s.markers(1, p, true, 0, 0, "a:1")
	// The coordinator has decided one transaction, and the partition has begun the next.
	p = begin("behind", 11)                                           // P3
	q := begin("decided", 12)                                         // P4
	s.produce(11, new("unknown"), producerID{999, 0}, 0, true, "a:0") // P5
	f.source.markers.Close()
	s.end(5, "decided", q, true)
	s.end(3, "behind", p, true)
	s.markers(1, p, true, 0, 0, "a:0", "a:1")
	s.produce(11, new("behind"), p, 1, true, "a:0")
}

func (f *following) switchNow(aborted, lowered int) {
	f.t.Helper()
	result := f.switchOver(follow.SwitchRequest{Now: true})
	if s := f.here.controller.Image().Link().Switch; !result.Switched || s.Aborted != aborted || s.Lowered != lowered {
		f.t.Fatalf("%+v, %+v", result, s)
	}
}

func TestSwitchNowSettlesAsTheSourceDecided(t *testing.T) {
	simulated(t, testSwitchNowSettlesAsTheSourceDecided)
}

func testSwitchNowSettlesAsTheSourceDecided(t *testing.T) {
	f := newFollowing(t)
	cutUnevenly(f)
	f.add(follow.AddRequest{})
	f.copied()
	f.switchNow(3, 1)
	f.settledAsDecided()
}

// settledAsDecided checks what has become of cutUnevenly.
func (f *following) settledAsDecided() {
	t := f.t
	s := f.scribe(f.here)
	s.fetchBounds("a:0")
	for _, want := range []string{"watermark 14 last stable 14", "abort P0/1", "commit P1/1", "commit P2/0", "commit P3/0", "abort P3/1", "commit P4/1", "abort P5/1"} {
		if got := s.lines[1]; !strings.Contains(got, want) {
			t.Errorf("no %q in %s", want, got)
		}
	}
	s.fetchOffset("aborted", "a:0", true)
	s.last("fetch offset stable true: NONE -1")
	s.fetchOffset("committed", "a:0", true)
	s.last("fetch offset stable true: NONE 8")
	for id, want := range map[string]string{
		"ongoing": "CompleteAbort P0/32767", "marked": "CompleteCommit P1/1", "marked-v1": "CompleteCommit P2/0",
		"behind": "CompleteAbort P3/32767", "decided": "CompleteCommit P4/1",
	} {
		s.describe(id)
		s.last(fmt.Sprintf("describe %q: NONE %s timeout 600000 started []", id, want))
	}
	s.end(5, "ongoing", producerID{s.pids[0], 1}, true)
	s.last(`end v5 "ongoing" P0/1 commit true: PRODUCER_FENCED -1/-1`)
	s.produce(12, new("ongoing"), s.init(5, "ongoing", 60_000, nobody), 0, true, "a:0")
	s.last(`produce v12 "ongoing" P6/0 sequence 0: a-0 NONE at 14`)
}

func TestSettlingReachesAllBrokers(t *testing.T) {
	t.Parallel()
	for groups, want := range map[metadata.LinkGroups][2]int{metadata.GroupsByLog: {3, 2}, metadata.GroupsByOffsets: {6, 1}, metadata.GroupsNone: {6, 0}} {
		runSimulated(t, string(groups), func(t *testing.T) {
			c := newCluster(t, 3, fewShards...)
			c.start("broker,controller", 1, 2, 3)
			c.await(1, "all serve", serving(3))
			f := &following{t: t, ctx: t.Context(), here: c.nodes[1]}
			cutUnevenly(f)
			f.scribe(f.source).commit("ahead", 99)
			f.add(follow.AddRequest{Groups: groups})
			brokers := slices.Collect(maps.Values(c.nodes))
			f.copied(brokers...)
			if groups == metadata.GroupsByOffsets {
				f.until("offsets come", func(*follow.Status) bool {
					own, _ := f.here.cutover.Own(f.ctx)
					return slices.Contains(own.Groups, "ahead")
				})
			}
			f.switchNow(want[0], want[1])
			for _, topic := range f.here.controller.Image().Topics() {
				for i, part := range topic.Partitions {
					p, err := c.nodes[part.Leader].partitions.Partition(topic.Name, int32(i))
					f.must(err)
					if s := p.Snapshot(); s.LastStable != s.LogEnd {
						t.Errorf("%s-%d hangs: %+v", topic.Name, i, s)
					}
				}
			}
		})
	}
}

func TestCopiedOffsets(t *testing.T) { simulated(t, testCopiedOffsets) }

func testCopiedOffsets(t *testing.T) {
	f := newFollowing(t)
	f.busySource()
	f.write(f.source, "a", "1", "2", "3")
	f.create(f.here, "own", nil)
	f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets, Topics: "a"})
	f.copied()
	f.must(f.source.Close(f.ctx)) // The link would delete the groups below if the source could confirm that it lacks them.
	at := func(offset int64) []follow.GroupOffsets {
		offsets := []follow.Offset{{Topic: "a", Offset: offset}, {Topic: "own", Offset: 1}, {Topic: "a", Partition: 7}}
		return []follow.GroupOffsets{{Group: "g", Offsets: offsets}, {Group: "s", Share: true, Offsets: offsets}}
	}
	written := func(groups []follow.GroupOffsets) (records int64) {
		f.until("offsets are copied", func(*follow.Status) bool { return f.here.cutover.CopyOffsets(f.ctx, groups) == nil })
		for i := range f.here.controller.Image().Topic(metadata.OffsetsTopic).Partitions {
			p, err := f.here.partitions.Partition(metadata.OffsetsTopic, int32(i))
			f.must(err)
			records += p.Snapshot().LogEnd
		}
		return records
	}
	if first, again := written(at(2)), written(at(2)); first != again {
		t.Errorf("the same offsets took %d more records", again-first)
	}
	s := f.scribe(f.here)
	s.fetchOffset("g", "a:0", false)
	s.last("fetch offset stable false: NONE 2")
	s.fetchOffset("g", "own:0", false)
	s.last("fetch offset stable false: NONE -1")
	if got := s.commit("g", 0); got != kerr.CoordinatorLoadInProgress.Message {
		t.Errorf("a commit before the switch: %s", got)
	}
	img := f.here.controller.Image()
	expired, err := runtime.Read(f.ctx, f.here.groups, img.ShardIn(img.Topic(metadata.OffsetsTopic), "g"), func(s *group.Shard, _ time.Time, ticket runtime.Ticket) runtime.Result {
		timers := s.Loaded(time.Now()).Timers
		count := len(s.Timeout(time.Now().AddDate(1, 0, 0), timers[len(timers)-1].Key).Records)
		return runtime.Result{Replies: []runtime.Reply{{Ticket: ticket, Response: count}}}
	})
	if expired != 0 || err != nil {
		t.Errorf("%v records expire while the link waits, %v", expired, err)
	}
	written(at(9))
	f.switchNow(0, 2)
	s.fetchOffset("g", "a:0", true)
	s.last("fetch offset stable true: NONE 3")
	sum, err := f.here.shares.Persister.Summary(f.ctx, share.Key{Group: "s", Topic: f.here.controller.Image().Topic("a").ID})
	if err != nil || sum.Start != 3 {
		t.Errorf("the share group is at %+v, %v", sum, err)
	}
	if err := f.here.cutover.CopyOffsets(f.ctx, at(1)); err == nil {
		t.Error("offsets were copied after the switch")
	}
}

func TestOwnTransactionEndsThoughItAddedAShadow(t *testing.T) {
	simulated(t, testOwnTransactionEndsThoughItAddedAShadow)
}

func testOwnTransactionEndsThoughItAddedAShadow(t *testing.T) {
	f := newFollowing(t)
	f.busySource()
	s := f.scribe(f.here)
	s.topics("own")
	before := s.init(5, "x", 60_000, nobody)
	f.add(follow.AddRequest{Groups: metadata.GroupsNone})
	f.copied()
	p := s.init(5, "x", 60_000, nobody)
	if p.id == before.id {
		t.Errorf("a new producer has the id %d, which may be the source's", p.id)
	}
	s.add(3, "x", p, "a:0", "own:0")
	s.end(3, "x", p, false)
	s.describe("x")
	s.last(`describe "x": NONE CompleteAbort P1/0 timeout 60000 started []`)
}

func TestCoordinatorsTopicsComeAndGo(t *testing.T) { simulated(t, testCoordinatorsTopicsComeAndGo) }

func testCoordinatorsTopicsComeAndGo(t *testing.T) {
	f := newFollowing(t)
	f.busySource().commit("g", 1)
	s := f.scribe(f.here)
	for range 2 {
		s.topics("a")
		awaitLoaded(f.here)
		p := s.init(5, "x", 60_000, nobody)
		s.produce(12, new("x"), p, 0, true, "a:0")
		s.end(5, "x", p, true)
		if s.describe("x"); !strings.Contains(s.lines[len(s.lines)-1], "CompleteCommit") {
			t.Fatal(s.text())
		}
		if got := s.commit("g", 7); got != "NONE" {
			t.Fatalf("a commit without a link: %s", got)
		}
		_, err := f.admin(f.here).DeleteTopic(f.ctx, "a")
		f.must(err)
		at := deletion{revision: f.here.controller.Image().Revision, image: f.here.controller.Image}
		f.add(follow.AddRequest{ReplaceGroups: true})
		f.copied()
		s.fetchOffset("g", "a:0", false)
		s.last("fetch offset stable false: NONE 1")
		told := func(at deletion) []int32 {
			var shards runtime.Caller[*group.Shard] = witnesses[*group.Shard]{f.here.groups, metadata.OffsetsTopic, at}
			return slices.Collect(maps.Keys(shards.Partitions()))
		}
		now := deletion{revision: f.here.controller.Image().Revision, asleep: true, image: at.image}
		if got := fmt.Sprint(told(at), told(now)); got != "[] [3]" {
			t.Errorf("the shards that hear of a deletion before the link, and during it: %s", got)
		}
		f.must(f.here.Follow().Remove(f.ctx, "old", false))
	}
}

func TestRegistryFollows(t *testing.T) { simulated(t, testRegistryFollows) }

func testRegistryFollows(t *testing.T) {
	f := &following{t: t, ctx: t.Context(), source: inMemory(t, withRegistry), here: inMemory(t, withRegistry)}
	register := func(n *Node, subject string, status int, part string) {
		t.Helper()
		wantRegistry(t, n, http.MethodPost, "/subjects/"+subject+"/versions", map[string]string{"schema": `"string"`}, status, part)
	}
	f.add(follow.AddRequest{})
	register(f.here, "early", http.StatusUnprocessableEntity, "link old")
	register(f.source, "s", http.StatusOK, `"id":1`)
	f.copied()
	register(f.here, "s", http.StatusOK, `"id":1`)
	register(f.here, "other", http.StatusUnprocessableEntity, "link old")
	f.mustSwitch()
	register(f.here, "other", http.StatusOK, `"id":1`)
}
