package cluster

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/transcript"
)

// copied waits until some brokers have all that the source has, of the topics that the link follows.
func (f *following) copied(brokers ...*clustertest.Node) {
	f.t.Helper()
	follows := f.here.Image().Link().Reserves()
	f.lookNow()
	for _, t := range f.source.Image().Topics() {
		for i := range int32(len(t.Partitions)) {
			there, err := f.source.Partitions.Partition(t.Name, i)
			f.must(err)
			f.until(fmt.Sprint(t.Name, "-", i, " is copied"), func(*follow.Status) bool {
				return !follows(t.Name) || slices.ContainsFunc(append(brokers, f.here), func(n *clustertest.Node) bool {
					p, err := n.Partitions.Partition(t.Name, i)
					return err == nil && p.Snapshot().IsLeader && p.Snapshot().HighWatermark == there.Snapshot().LogEnd && n.Handler.Cluster.Image().Topic(t.Name) != nil
				})
			})
		}
	}
	f.here.AwaitLoaded()
}

// commitOffset commits an offset of a-0 without being a member.
func commitOffset(s *transcript.Client, group string, offset int64) string {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation = group, -1
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "a", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
	return transcript.ErrName(s.Ask(req, 8).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}

func (f *following) busySource(lines ...string) *transcript.Client {
	f.source = inMemory(f.t, f.cluster, lines...)
	s := clustertest.NewTranscript(f.t, f.source)
	s.Topics("a")
	f.source.AwaitLoaded()
	return s
}

func TestEarlyClientsWaitAndTransactionsGoOn(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		f := newFollowing(t, cluster)
		source, here := f.busySource(), clustertest.NewTranscript(f.t, f.here)
		id := "x"
		p := source.Init(5, id, 600_000, transcript.Nobody)
		source.Produce(12, &id, p, 0, true, "a:0")
		source.CommitOffset(5, id, p, "g", -1, "a:1")
		commitOffset(source, "g", 1)
		idempotent := func() int64 {
			return here.Ask(kmsg.NewPtrInitProducerIDRequest(), 4).(*kmsg.InitProducerIDResponse).ProducerID
		}
		idempotent() // takes a block of low ids
		f.add(follow.AddRequest{})
		f.copied()

		here.FetchOffset("g", "a:0", false)
		here.Last("fetch offset stable false: NONE 1")
		here.Describe(id)
		here.Last(`describe "x": NONE Ongoing P0/0 timeout 600000 started [__consumer_offsets a-0]`)
		here.Produce(12, &id, p, 0, true, "a:1")
		here.Last(`produce v12 "x" P0/0 sequence 0: a-1 NOT_ENOUGH_REPLICAS at -1 (Topic 'a' follows the link old, and takes records after the switch.)`)
		metadataOf := func(topic string) string {
			req := &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
			code := here.Ask(req, 9).(*kmsg.MetadataResponse).Topics[0].ErrorCode
			return fmt.Sprint(transcript.ErrName(code), " ", f.here.Image().Topic(topic) != nil)
		}
		const waits = "COORDINATOR_LOAD_IN_PROGRESS"
		for what, c := range map[string][2]string{
			"commit":          {commitOffset(here, "g", 0), waits},
			"trial commit":    {commitOffset(here, "here-g", 0), "NONE"},
			"stable offsets":  {transcript.ErrName(here.Ask(&kmsg.OffsetFetchRequest{Group: "g", RequireStable: true}, 7).(*kmsg.OffsetFetchResponse).ErrorCode), waits},
			"end":             {transcript.ErrName(here.Ask(&kmsg.EndTxnRequest{TransactionalID: id, ProducerID: p.ID}, 5).(*kmsg.EndTxnResponse).ErrorCode), waits},
			"join":            {transcript.ErrName(here.Ask(&kmsg.JoinGroupRequest{Group: "g"}, 9).(*kmsg.JoinGroupResponse).ErrorCode), waits},
			"share fetch":     {transcript.ErrName(here.Ask(&kmsg.ShareFetchRequest{GroupID: new("s"), MemberID: new("m")}, 1).(*kmsg.ShareFetchResponse).ErrorCode), waits},
			"new topic":       {metadataOf("soon"), "LEADER_NOT_AVAILABLE false"},
			"new trial topic": {metadataOf("here-t"), "UNKNOWN_TOPIC_OR_PARTITION true"},
		} {
			if c[0] != c[1] {
				t.Errorf("%s: %s, want %s", what, c[0], c[1])
			}
		}
		if got := idempotent(); got < f.here.Image().FirstProducerID() {
			t.Errorf("producer id %d may be the source's", got)
		}
		own, err := cutoverOf(f.here).Own(f.ctx)
		if got := fmt.Sprint(own, err); got != "{[g] [x] 1} <nil>" {
			t.Errorf("the coordinators have %s", got)
		}

		f.mustSwitch()
		here.Produce(12, &id, p, 1, true, "a:0")
		here.End(5, id, p, true)
		here.Describe(id)
		here.FetchOffset("g", "a:1", true)
		here.Last("fetch offset stable true: NONE 42")
		here.FetchBounds("a:0")
		here.Last("fetch a:0 isolation 1: NONE high watermark 3 last stable 3 aborted [] batches [0:data P0/0 1:data P0/0 2:commit P0/1]")
	})
}

func TestRequestsWaitForASwitchThatIsUnderWay(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		commitOffset(f.busySource(), "g", 0)
		f.add(follow.AddRequest{})
		f.copied()
		switched := make(chan error, 1)
		go func() {
			_, err := f.here.Follow().Switch(f.ctx, "old", follow.SwitchRequest{Wait: true})
			switched <- err
		}()
		f.must(f.here.Controller.Await(f.ctx, func(img *metadata.Image) bool { return img.Link().State != metadata.LinkShadow }))
		producer, member := clustertest.NewTranscript(f.t, f.here), clustertest.NewTranscript(f.t, f.here)
		committed := make(chan string)
		go func() { committed <- commitOffset(member, "g", 0) }()
		producer.Produce(11, nil, transcript.ProducerID{ID: 5, Epoch: 0}, 0, false, "a:0")
		got := <-committed + producer.Text()
		f.must(<-switched)
		if strings.Count(got, "NONE") != 2 {
			t.Errorf("answers: %s", got)
		}
	})
}

// cutUnevenly leaves at a source what logs have that were cut at unrelated moments.
func cutUnevenly(f *following) {
	s := f.busySource("transaction.partition.verification.enable=false")
	begin := func(id string, version int16) transcript.ProducerID {
		p := s.Init(5, id, 600_000, transcript.Nobody)
		if version < 12 {
			s.Add(3, id, p, "a:0", "a:1")
		}
		s.Produce(version, &id, p, 0, true, "a:0", "a:1")
		return p
	}
	s.CommitOffset(5, "ongoing", begin("ongoing", 12), "aborted", -1, "a:0") // P0
	p := begin("marked", 12)                                                 // P1
	s.CommitOffset(5, "marked", p, "committed", -1, "a:0")
	s.Markers(1, p.Plus(1), true, 0, 0, "a:1")
	p = begin("marked-v1", 11)   // P2
	time.Sleep(time.Millisecond) // a marker of the same millisecond proves nothing
	s.Markers(1, p, true, 0, 0, "a:1")
	// The coordinator has decided one transaction, and the partition has begun the next.
	p = begin("behind", 11)                                                                 // P3
	q := begin("decided", 12)                                                               // P4
	s.Produce(11, new("unknown"), transcript.ProducerID{ID: 999, Epoch: 0}, 0, true, "a:0") // P5
	f.source.Markers.Close()
	s.End(5, "decided", q, true)
	s.End(3, "behind", p, true)
	s.Markers(1, p, true, 0, 0, "a:0", "a:1")
	s.Produce(11, new("behind"), p, 1, true, "a:0")
}

func (f *following) switchNow(aborted, lowered int) {
	f.t.Helper()
	result := f.switchOver(follow.SwitchRequest{Now: true})
	if s := f.here.Image().Link().Switch; !result.Switched || s.Aborted != aborted || s.Lowered != lowered {
		f.t.Fatalf("%+v, %+v", result, s)
	}
}

func TestSwitchNowSettlesAsTheSourceDecided(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		cutUnevenly(f)
		f.add(follow.AddRequest{})
		f.copied()
		f.switchNow(3, 1)
		f.settledAsDecided()
	})
}

// settledAsDecided checks what has become of cutUnevenly.
func (f *following) settledAsDecided() {
	t := f.t
	s := clustertest.NewTranscript(f.t, f.here)
	s.FetchBounds("a:0")
	for _, want := range []string{"watermark 14 last stable 14", "abort P0/1", "commit P1/1", "commit P2/0", "commit P3/0", "abort P3/1", "commit P4/1", "abort P5/1"} {
		if got := s.Lines[1]; !strings.Contains(got, want) {
			t.Errorf("no %q in %s", want, got)
		}
	}
	s.FetchOffset("aborted", "a:0", true)
	s.Last("fetch offset stable true: NONE -1")
	s.FetchOffset("committed", "a:0", true)
	s.Last("fetch offset stable true: NONE 8")
	for id, want := range map[string]string{
		"ongoing": "CompleteAbort P0/32767", "marked": "CompleteCommit P1/1", "marked-v1": "CompleteCommit P2/0",
		"behind": "CompleteAbort P3/32767", "decided": "CompleteCommit P4/1",
	} {
		s.Describe(id)
		s.Last(fmt.Sprintf("describe %q: NONE %s timeout 600000 started []", id, want))
	}
	s.End(5, "ongoing", transcript.ProducerID{ID: s.ProducerIDs[0], Epoch: 1}, true)
	s.Last(`end v5 "ongoing" P0/1 commit true: PRODUCER_FENCED -1/-1`)
	s.Produce(12, new("ongoing"), s.Init(5, "ongoing", 60_000, transcript.Nobody), 0, true, "a:0")
	s.Last(`produce v12 "ongoing" P6/0 sequence 0: a-0 NONE at 14`)
}

func TestSettlingReachesAllBrokers(t *testing.T) {
	t.Parallel()
	modes := map[metadata.LinkGroups][2]int{metadata.GroupsByLog: {3, 2}, metadata.GroupsByOffsets: {6, 1}, metadata.GroupsNone: {6, 0}}
	for groups, want := range quickCases(modes, metadata.GroupsByLog) {
		clustertest.RunCase(t, string(groups), clustertest.Options{Nodes: 3, Voters: 3, Settings: fewShards}, func(t *testing.T, c *clustertest.Cluster) {
			f := &following{cluster: c, t: t, ctx: t.Context(), here: c.Node(1)}
			cutUnevenly(f)
			commitOffset(clustertest.NewTranscript(f.t, f.source), "ahead", 99)
			f.add(follow.AddRequest{Groups: groups})
			brokers := slices.Collect(maps.Values(c.Nodes()))
			f.copied(brokers...)
			if groups == metadata.GroupsByOffsets {
				f.until("offsets come", func(*follow.Status) bool {
					own, _ := cutoverOf(f.here).Own(f.ctx)
					return slices.Contains(own.Groups, "ahead")
				})
			}
			f.switchNow(want[0], want[1])
			for _, topic := range f.here.Image().Topics() {
				for i, part := range topic.Partitions {
					p, err := c.Node(part.Leader).Partitions.Partition(topic.Name, int32(i))
					f.must(err)
					if s := p.Snapshot(); s.LastStable != s.LogEnd {
						t.Errorf("%s-%d hangs: %+v", topic.Name, i, s)
					}
				}
			}
		})
	}
}

func TestCopiedOffsets(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.busySource()
		f.source.Produce("a", "1", "2", "3")
		f.here.CreateTopic("own", 1, -1)
		f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets, Topics: "a"})
		f.copied()
		f.must(f.source.Close(f.ctx)) // The link would delete the groups below if the source could confirm that it lacks them.
		at := func(offset int64) []follow.GroupOffsets {
			offsets := []follow.Offset{{Topic: "a", Offset: offset}, {Topic: "own", Offset: 1}, {Topic: "a", Partition: 7}}
			return []follow.GroupOffsets{{Group: "g", Offsets: offsets}, {Group: "s", Share: true, Offsets: offsets}}
		}
		written := func(groups []follow.GroupOffsets) (records int64) {
			f.until("offsets are copied", func(*follow.Status) bool { return cutoverOf(f.here).CopyOffsets(f.ctx, groups, nil) == nil })
			for i := range f.here.Image().Topic(metadata.OffsetsTopic).Partitions {
				p, err := f.here.Partitions.Partition(metadata.OffsetsTopic, int32(i))
				f.must(err)
				records += p.Snapshot().LogEnd
			}
			return records
		}
		if first, again := written(at(2)), written(at(2)); first != again {
			t.Errorf("the same offsets took %d more records", again-first)
		}
		s := clustertest.NewTranscript(f.t, f.here)
		s.FetchOffset("g", "a:0", false)
		s.Last("fetch offset stable false: NONE 2")
		s.FetchOffset("g", "own:0", false)
		s.Last("fetch offset stable false: NONE -1")
		if got := commitOffset(s, "g", 0); got != kerr.CoordinatorLoadInProgress.Message {
			t.Errorf("a commit before the switch: %s", got)
		}
		img := f.here.Image()
		expired, err := runtime.Read(f.ctx, f.here.Groups, img.ShardIn(img.Topic(metadata.OffsetsTopic), "g"), func(s *group.Shard, _ time.Time, ticket runtime.Ticket) runtime.Result {
			timers := s.Loaded(time.Now()).Timers
			count := len(s.Timeout(time.Now().AddDate(1, 0, 0), timers[len(timers)-1].Key).Records)
			return runtime.Result{Replies: []runtime.Reply{{Ticket: ticket, Response: count}}}
		})
		if expired != 0 || err != nil {
			t.Errorf("%v records expire while the link waits, %v", expired, err)
		}
		written(at(9))
		f.switchNow(0, 2)
		s.FetchOffset("g", "a:0", true)
		s.Last("fetch offset stable true: NONE 3")
		sum, err := clustertest.Part[*handler.Shares](f.here, "shares").Persister.Summary(f.ctx, share.Key{Group: "s", Topic: f.here.Image().Topic("a").ID})
		if err != nil || sum.Start != 3 {
			t.Errorf("the share group is at %+v, %v", sum, err)
		}
		if err := cutoverOf(f.here).CopyOffsets(f.ctx, at(1), nil); err == nil {
			t.Error("offsets were copied after the switch")
		}
	})
}

func TestOwnTransactionEndsThoughItAddedAShadow(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.busySource()
		s := clustertest.NewTranscript(f.t, f.here)
		s.Topics("own")
		before := s.Init(5, "x", 60_000, transcript.Nobody)
		f.add(follow.AddRequest{Groups: metadata.GroupsNone})
		f.copied()
		p := s.Init(5, "x", 60_000, transcript.Nobody)
		if p.ID == before.ID {
			t.Errorf("a new producer has the id %d, which may be the source's", p.ID)
		}
		s.Add(3, "x", p, "a:0", "own:0")
		s.End(3, "x", p, false)
		s.Describe("x")
		s.Last(`describe "x": NONE CompleteAbort P1/0 timeout 60000 started []`)
	})
}

func TestCoordinatorsTopicsComeAndGo(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		commitOffset(f.busySource(), "g", 1)
		s := clustertest.NewTranscript(f.t, f.here)
		for range 2 {
			s.Topics("a")
			f.here.AwaitLoaded()
			p := s.Init(5, "x", 60_000, transcript.Nobody)
			s.Produce(12, new("x"), p, 0, true, "a:0")
			s.End(5, "x", p, true)
			if s.Describe("x"); !strings.Contains(s.Lines[len(s.Lines)-1], "CompleteCommit") {
				t.Fatal(s.Text())
			}
			if got := commitOffset(s, "g", 7); got != "NONE" {
				t.Fatalf("a commit without a link: %s", got)
			}
			_, err := f.admin(f.here).DeleteTopic(f.ctx, "a")
			f.must(err)
			f.add(follow.AddRequest{ReplaceGroups: true})
			f.copied()
			s.FetchOffset("g", "a:0", false)
			s.Last("fetch offset stable false: NONE 1")
			f.must(f.here.Follow().Remove(f.ctx, "old", false))
		}
	})
}

func TestRegistryFollows(t *testing.T) { registryFollows(t, follow.AddRequest{}) }

func TestRegistryFollowsALinkThatForwards(t *testing.T) {
	registryFollows(t, follow.AddRequest{Forward: true, AcceptedRisks: openRisks})
}

func registryFollows(t *testing.T, link follow.AddRequest) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const withRegistry = "schema.registry.address=127.0.0.1:0"
		f := &following{cluster: c, t: t, ctx: t.Context(), source: inMemory(t, c, withRegistry), here: inMemory(t, c, withRegistry)}
		register := func(n *clustertest.Node, subject string, status int, part string) {
			t.Helper()
			got, answer := n.Request(http.MethodPost, n.SchemaRegistryURL()+"/subjects/"+subject+"/versions", `{"schema":"\"string\""}`)
			if got != status || !strings.Contains(answer, part) {
				t.Errorf("%s: status %d, %s; want %d with %q", subject, got, answer, status, part)
			}
		}
		f.add(link)
		register(f.here, "early", http.StatusUnprocessableEntity, "link old")
		register(f.source, "s", http.StatusOK, `"id":1`)
		f.copied()
		register(f.here, "s", http.StatusOK, `"id":1`)
		register(f.here, "other", http.StatusUnprocessableEntity, "link old")
		f.mustSwitch()
		register(f.here, "other", http.StatusOK, `"id":1`)
	})
}

func TestCopiedGroupsFollowDeletionsAtTheSource(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		admin := f.admin(f.source)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a")
		for _, group := range []string{"stays", "replays", "emptied", "here-legacy"} {
			f.commit(f.source, group, "orders", 1)
		}
		f.startShareGroup("queue", "orders", 1)
		f.startShareGroup("rewound", "orders", 1)
		f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
		f.blocked("here-legacy")
		if at, start := f.committedAt("replays", "orders"), f.shareStart("rewound", "orders"); at != 1 || start != 1 {
			t.Fatalf("the groups were copied as %d and %d", at, start)
		}
		deleted, err := admin.DeleteGroups(f.ctx, "replays", "here-legacy", "queue")
		f.must(err)
		f.must(deleted.Error())
		f.deleteShareOffsets("rewound", "orders")
		// The link also sees a listed group without offsets if the group is deleted between two requests of the link.
		emptied, err := admin.DeleteOffsets(f.ctx, "emptied", kadm.TopicsSet{"orders": {0: {}}})
		f.must(err)
		f.must(emptied.Error())
		f.mustSwitch()
		listed, err := f.admin(f.here).ListGroups(f.ctx)
		f.must(err)
		if got := listed.Groups(); !slices.Equal(got, []string{"stays"}) {
			t.Errorf("the groups are %q", got)
		}
		if at, start := f.committedAt("replays", "orders"), f.shareStart("rewound", "orders"); at != -1 || start != 0 { // a new queue's start
			t.Errorf("deleted offsets are %d and %d", at, start)
		}
	})
}

func (f *following) startShareGroup(group, topic string, start int64) {
	f.t.Helper()
	resp, err := (&kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: start}},
	}}}).RequestWith(f.ctx, f.client(f.source))
	f.must(err)
	f.must(kerr.ErrorForCode(resp.ErrorCode))
}

func (f *following) deleteShareOffsets(group, topic string) {
	f.t.Helper()
	resp, err := (&kmsg.DeleteShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: topic}}}).RequestWith(f.ctx, f.client(f.source))
	f.must(err)
	f.must(kerr.ErrorForCode(resp.ErrorCode))
}

// shareStart is where a share group starts here in the first partition of a topic, or -1.
func (f *following) shareStart(group, topic string) int64 {
	f.t.Helper()
	resp, err := (&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
		GroupID: group, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: topic, Partitions: []int32{0}}},
	}}}).RequestWith(f.ctx, f.client(f.here))
	f.must(err)
	f.must(kerr.ErrorForCode(resp.Groups[0].ErrorCode))
	return resp.Groups[0].Topics[0].Partitions[0].StartOffset
}
