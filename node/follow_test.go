package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node/follow"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// following is a source, and a cluster that is to follow it.
type following struct {
	t            *testing.T
	ctx          context.Context //nolint:containedctx // the test's time
	source, here *Node
	// bootstrap is an address that outlasts restarts of the source, or empty.
	bootstrap string
}

var fewShards = []string{"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3"}

func inMemory(t *testing.T, lines ...string) *Node {
	t.Helper()
	return startNode(t, Options{Store: memstore.New(), FS: vfs.NewMem()}, slices.Concat([]string{"log.dirs=/data"}, fewShards, lines)...)
}

func newFollowing(t *testing.T, ofSource ...string) *following {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return &following{t: t, ctx: ctx, source: inMemory(t, ofSource...), here: inMemory(t)}
}

func (f *following) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *following) client(n *Node, opts ...kgo.Opt) *kgo.Client {
	f.t.Helper()
	return newClient(f.t, append(opts, kgo.SeedBrokers(n.Addr("")), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))...)
}

func (f *following) admin(n *Node) *kadm.Client { return kadm.NewClient(f.client(n)) }

func (f *following) create(n *Node, topic string, configs map[string]*string) {
	f.t.Helper()
	_, err := f.admin(n).CreateTopic(f.ctx, 1, -1, configs, topic)
	f.must(err)
}

func (f *following) write(n *Node, topic string, values ...string) {
	f.t.Helper()
	c := f.client(n)
	for _, v := range values {
		f.must(c.ProduceSync(f.ctx, &kgo.Record{Topic: topic, Key: []byte(v), Value: []byte(v)}).FirstErr())
	}
}

func (f *following) add(r follow.AddRequest) *follow.Survey {
	f.t.Helper()
	r.Name, r.Servers = "old", []string{cmp.Or(f.bootstrap, f.source.Addr(""))}
	survey, err := f.here.Follow().Add(f.ctx, r)
	f.must(err)
	return survey
}

// until polls: the status is put together on request, and has no event.
func (f *following) until(what string, done func(*follow.Status) bool) {
	f.t.Helper()
	for {
		st, err := f.here.Follow().Status(f.ctx)
		if err != nil {
			f.t.Fatalf("%s: %v; %+v", what, err, st)
		}
		if st != nil && done(st) {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func (f *following) reaches(topic string, end int64) {
	f.t.Helper()
	f.until(fmt.Sprint(topic, " reaches ", end), func(*follow.Status) bool {
		p, err := f.here.partitions.Partition(topic, 0)
		return err == nil && p.Snapshot().HighWatermark == end
	})
}

func (f *following) troubled(topic, words string) {
	f.t.Helper()
	f.until("trouble: "+words, func(st *follow.Status) bool {
		return slices.ContainsFunc(st.Troubles, func(t follow.Trouble) bool { return t.Topic == topic && strings.Contains(t.What, words) })
	})
}

// lookNow has the duty look at the source at once, as it does after each change of the link.
func (f *following) lookNow() {
	f.t.Helper()
	f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Rate: new(f.here.controller.Image().Link().Rate + 1<<30)}))
}

func (f *following) switchOver(r follow.SwitchRequest) *follow.SwitchResult {
	f.t.Helper()
	result, err := f.here.Follow().Switch(f.ctx, "old", r)
	f.must(err)
	return result
}

// switchExpires wants a switch to give up, and to name the words as the reason. The reason is what the switch has waited for last.
func (f *following) switchExpires(words string) {
	f.t.Helper()
	r := f.switchOver(follow.SwitchRequest{Wait: true, PatienceMs: 2000})
	if r.Switched || !r.GaveUp || f.here.controller.Image().Link().State != metadata.LinkShadow || !strings.Contains(r.Refusal, words) {
		f.t.Fatalf("want %q: %+v", words, r)
	}
}

func (f *following) mustSwitch() {
	f.t.Helper()
	if result := f.switchOver(follow.SwitchRequest{Wait: true}); !result.Switched {
		f.t.Fatalf("no switch: %+v", result)
	}
}

func (f *following) reads(topic string, want ...string) {
	f.t.Helper()
	if got := consume(f.t, f.here.Addr(""), topic, len(want)); !slices.Equal(got, want) {
		f.t.Fatalf("%s has %q, want %q", topic, got, want)
	}
}

func TestFollowAndSwitch(t *testing.T) { simulated(t, testFollowAndSwitch) }

func testFollowAndSwitch(t *testing.T) {
	f := newFollowing(t, "log.retention.hours=-1")
	f.create(f.source, "orders", map[string]*string{"max.message.bytes": new("2000000")})
	f.write(f.source, "orders", "a", "b", "c")
	// One of these groups is in another shard by Kafka's rule than by gregor's.
	groups := []string{"clerks", "accountants", "night-shift", "warehouse-east"}
	for _, g := range groups {
		f.must(f.admin(f.source).CommitAllOffsets(f.ctx, g, kadm.Offsets{"orders": {0: {Topic: "orders", At: 2, LeaderEpoch: -1}}}))
	}
	queue := metadata.ConfigResource{Type: metadata.ConfigGroup, Name: "queue"}
	f.must(f.source.controller.AlterConfigs(f.ctx, []metadata.ConfigAlteration{{
		Resource: queue, Ops: []metadata.ConfigOp{{Key: "share.auto.offset.reset", Value: new("earliest")}},
	}}, false)[0].Err)
	if s := f.add(follow.AddRequest{}); s.Groups != metadata.GroupsByLog || s.Topics != 1 || s.Cluster != f.source.ClusterID() {
		t.Fatalf("%+v", s)
	}
	f.reaches("orders", 3)
	f.reads("orders", "a", "b", "c")
	there, here := f.source.controller.Image().Topic("orders"), f.here.controller.Image().Topic("orders")
	if here.ID != there.ID || here.Configs["retention.ms"] != "-1" || here.Configs["max.message.bytes"] != "2000000" || here.Partitions[0].LeaderEpoch < 1000 {
		t.Fatalf("the shadow is %+v in epoch %d", here, here.Partitions[0].LeaderEpoch)
	}

	f.write(f.source, "orders", "d")
	f.reaches("orders", 4)
	if r := f.switchOver(follow.SwitchRequest{}); r.Switched || len(r.Writers) != 1 || r.Writers[0].Topic != "orders" {
		t.Fatalf("a switch beside a writer: %+v", r)
	}
	early := make(chan error, 1)
	f.client(f.here).Produce(f.ctx, &kgo.Record{Topic: "orders", Value: []byte("early")}, func(r *kgo.Record, err error) {
		if err == nil && (r.Offset != 4 || r.ProducerID < 1<<40) {
			err = fmt.Errorf("producer %d wrote at %d", r.ProducerID, r.Offset)
		}
		early <- err
	})
	f.mustSwitch()
	f.must(<-early)
	if got := f.here.controller.Image().Config(queue); len(got) != 1 || got["share.auto.offset.reset"] != "earliest" {
		t.Errorf("the group's settings are %v", got)
	}
	f.reads("orders", "a", "b", "c", "d", "early")
	for _, g := range groups {
		offsets, err := f.admin(f.here).FetchOffsets(f.ctx, g)
		if o, _ := offsets.Lookup("orders", 0); err != nil || o.At != 2 {
			t.Errorf("group %s is at %d: %v", g, o.At, err)
		}
	}

	f.write(f.source, "orders", "stray")
	for i, write := range []bool{false, true, false} {
		strays, err := f.here.Follow().Strays(f.ctx, "old", follow.StraysRequest{Write: write})
		f.must(err)
		if want := []int{1, 1, 0}[i]; len(strays.Records) != want || want == 1 && string(strays.Records[0].Value) != "stray" || (strays.Written == 1) != write {
			t.Fatalf("call %d: %+v", i, strays)
		}
	}
	f.must(f.here.Follow().Remove(f.ctx, "old", false))
	f.reads("orders", "a", "b", "c", "d", "early", "stray")
}

func TestShadowIsChangedOnlyAtTheSource(t *testing.T) {
	simulated(t, testShadowIsChangedOnlyAtTheSource)
}

func testShadowIsChangedOnlyAtTheSource(t *testing.T) {
	f := newFollowing(t)
	f.create(f.source, "orders", nil)
	f.write(f.source, "orders", "a", "b", "c")
	f.add(follow.AddRequest{})
	f.reaches("orders", 3)
	from1 := kadm.Offsets{"orders": {0: {Topic: "orders", At: 1}}}
	change := func(n *Node) []error {
		a := f.admin(n)
		widened, err1 := a.UpdatePartitions(f.ctx, 2, "orders")
		altered, err2 := a.AlterTopicConfigs(f.ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("86400000")}}, "orders")
		emptied, err3 := a.DeleteRecords(f.ctx, from1)
		f.must(errors.Join(err1, err2, err3))
		return []error{widened.Error(), altered[0].Err, emptied.Error()}
	}
	_, deleted := f.admin(f.here).DeleteTopic(f.ctx, "orders")
	for i, err := range append(change(f.here), deleted) {
		if !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("change %d of a shadow: %v", i, err)
		}
	}
	f.must(errors.Join(change(f.source)...))
	f.until("the changes come", func(*follow.Status) bool {
		f.lookNow()
		shadow := f.here.controller.Image().Topic("orders")
		p, _ := f.here.partitions.Partition("orders", 0)
		return len(shadow.Partitions) == 2 && shadow.Configs["retention.ms"] == "86400000" && p.Snapshot().LogStart == 1
	})
}

func TestDeletedTopicStaysUntilItIsGivenUp(t *testing.T) {
	simulated(t, testDeletedTopicStaysUntilItIsGivenUp)
}

func testDeletedTopicStaysUntilItIsGivenUp(t *testing.T) {
	f := newFollowing(t)
	f.create(f.source, "orders", nil)
	f.write(f.source, "orders", "old")
	f.add(follow.AddRequest{})
	f.reaches("orders", 1)
	_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders")
	f.must(err)
	f.create(f.source, "orders", nil)
	f.write(f.source, "orders", "new", "newer")
	f.lookNow()
	f.troubled("orders", "created again")
	f.reads("orders", "old")
	if err := f.here.Follow().Remove(f.ctx, "old", false); !errors.Is(err, kerr.PolicyViolation) {
		t.Fatalf("removing the last copy: %v", err)
	}
	f.switchExpires("created again")
	_, err = f.admin(f.here).DeleteTopic(f.ctx, "orders")
	f.must(err)
	f.lookNow()
	f.reaches("orders", 2)
	f.reads("orders", "new", "newer")
}

func TestNoSwitchWhileTheSourceIsWritten(t *testing.T) {
	simulated(t, testNoSwitchWhileTheSourceIsWritten)
}

func testNoSwitchWhileTheSourceIsWritten(t *testing.T) {
	f := newFollowing(t)
	// The link's own requests cause the writes, so that the source never seems quiet because a producer is slow. A switch pauses
	// for longer than writeEvery between two questions.
	const writeEvery = 20 * time.Millisecond
	var (
		far     atomic.Pointer[Node]
		mu      sync.Mutex
		writing bool
		last    time.Time
		n       int64
	)
	setWriting := func(on bool) {
		mu.Lock()
		defer mu.Unlock()
		writing = on
	}
	defer setWriting(false)
	address := f.relay(func() string { return far.Load().Addr("") }, func() {
		mu.Lock()
		defer mu.Unlock()
		if !writing || time.Since(last) < writeEvery {
			return
		}
		p, err := far.Load().partitions.Partition("orders", 0)
		if err == nil {
			_, err = p.Append(records(false), replication.AppendOptions{Acks: 1, Version: 13, Origin: storage.Client, Now: time.Now()})
		}
		if err != nil {
			t.Error(err)
		}
		last, n = time.Now(), n+1
	})
	f.source = inMemory(t, "advertised.listeners=PLAINTEXT://"+address)
	far.Store(f.source)
	f.create(f.source, "orders", nil)
	f.add(follow.AddRequest{})
	setWriting(true)
	f.switchExpires("still written to: orders-0")
	setWriting(false)
	f.mustSwitch()
	if cut := f.here.controller.Image().Cuts(); len(cut) != 1 || cut[0].Offset != n {
		t.Fatalf("cuts %v after %d records", cut, n)
	}
}

// A consumer that has read further at the source must neither start over nor be told of a truncation.
func TestConsumerAheadOfAShadowWaits(t *testing.T) { simulated(t, testConsumerAheadOfAShadowWaits) }

func testConsumerAheadOfAShadowWaits(t *testing.T) {
	f := newFollowing(t)
	f.create(f.source, "orders", nil)
	f.write(f.source, "orders", "a")
	f.add(follow.AddRequest{})
	f.reaches("orders", 1)
	f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
	f.write(f.source, "orders", "b", "c", "d")
	at := kgo.NewOffset().At(3).WithEpoch(0)
	c := f.client(f.here, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"orders": {0: at}}), kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{
		Topic: "orders", TopicID: f.here.controller.Image().Topic("orders").ID,
		Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: 3, CurrentLeaderEpoch: -1, PartitionMaxBytes: 1000}},
	}}
	resp, err := c.Broker(int(f.here.ID())).Request(f.ctx, req)
	f.must(err)
	if p := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]; p.ErrorCode != 0 || p.DivergingEpoch.EndOffset >= 0 || p.HighWatermark != 1 {
		t.Fatalf("%+v", p)
	}
	f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(false)}))
	if got := c.PollFetches(f.ctx); got.Err() != nil || string(got.Records()[0].Value) != "d" {
		t.Fatalf("%v, %v", got.Err(), got.Records())
	}
}

func TestOwnGroupsAreNotReplacedUnasked(t *testing.T) {
	simulated(t, testOwnGroupsAreNotReplacedUnasked)
}

func testOwnGroupsAreNotReplacedUnasked(t *testing.T) {
	f := newFollowing(t)
	f.create(f.here, "mine", nil)
	f.must(f.admin(f.here).CommitAllOffsets(f.ctx, "tour", kadm.Offsets{"mine": {0: {Topic: "mine", LeaderEpoch: -1}}}))
	synctest.Wait() // until all partitions of the coordinators have loaded
	_, err := f.here.Follow().Add(f.ctx, follow.AddRequest{Name: "old", Servers: []string{f.source.Addr("")}})
	if !errors.Is(err, kerr.PolicyViolation) || !strings.Contains(err.Error(), "tour") {
		t.Fatal(err)
	}
	_, err = f.here.Follow().Add(f.ctx, follow.AddRequest{Name: "self", Servers: []string{f.here.Addr("")}, ReplaceGroups: true})
	if !errors.Is(err, kerr.PolicyViolation) {
		t.Fatalf("following itself: %v", err)
	}
	f.create(f.source, "orders", nil)
	f.write(f.source, "orders", "a")
	for range 2 { // the second time the shadow has the id of one that was here
		f.add(follow.AddRequest{ReplaceGroups: true})
		f.reaches("orders", 1)
		f.must(f.here.Follow().Remove(f.ctx, "old", false))
		if img := f.here.controller.Image(); img.TopicCount() != 1 || img.Link() != nil {
			t.Fatalf("left: %v, %v", img.Topics(), img.Link())
		}
	}
}

func TestSwitchNowNamesWhatMayBeMissing(t *testing.T) {
	simulated(t, testSwitchNowNamesWhatMayBeMissing)
}

func testSwitchNowNamesWhatMayBeMissing(t *testing.T) {
	f := newFollowing(t)
	f.create(f.source, "orders", nil)
	f.write(f.source, "orders", "a")
	f.must(f.admin(f.source).CommitAllOffsets(f.ctx, "clerks", kadm.Offsets{"orders": {0: {Topic: "orders", At: 1, LeaderEpoch: -1}}}))
	f.add(follow.AddRequest{})
	f.reaches("orders", 1)
	stopNode(t, f.source)
	f.troubled(metadata.OffsetsTopic, "(and 3 more partitions)")
	if r := f.switchOver(follow.SwitchRequest{Now: true}); !r.Switched || len(r.Missing) != 1 || r.Missing[0].Topic != "orders" || r.Missing[0].From != 1 {
		t.Fatalf("%+v", r)
	}
	f.write(f.here, "orders", "b")
	f.reads("orders", "a", "b")
}

// The broker with the duty stops during a switch, and the next one ends it.
func TestSwitchOutlivesTheDuty(t *testing.T) { simulated(t, testSwitchOutlivesTheDuty) }

func testSwitchOutlivesTheDuty(t *testing.T) {
	f := newFollowing(t)
	c := newCluster(t, 3, append([]string{"default.replication.factor=3", "min.insync.replicas=2"}, fewShards...)...)
	c.start("broker,controller", 1, 2, 3)
	c.await(3, "all serve", serving(3))
	f.here = c.nodes[3]
	f.create(f.source, "orders", nil)
	f.write(f.source, "orders", "a", "b")
	f.add(follow.AddRequest{})
	f.reaches("orders", 2)
	switched := make(chan *follow.SwitchResult, 1)
	go func() {
		r, err := f.here.Follow().Switch(f.ctx, "old", follow.SwitchRequest{Wait: true, PatienceMs: 60_000})
		if err != nil {
			r = &follow.SwitchResult{Refusal: err.Error()}
		}
		switched <- r
	}()
	c.await(3, "closing", func(img *metadata.Image) bool { return img.Link().State != metadata.LinkShadow })
	c.stop(1)
	if r := <-switched; !r.Switched {
		t.Fatalf("%+v", r)
	}
	f.write(f.here, "orders", "c")
	c.start("broker,controller", 1)
	c.await(3, "in sync", func(img *metadata.Image) bool { return len(img.Topic("orders").Partitions[0].ISR) == 3 })
	f.reads("orders", "a", "b", "c")
}
