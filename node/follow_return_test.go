package node

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/follow"
)

// These tests give a switch up, cancel it, and repeat the commands.

// relay listens at an address of its own. It connects each client to the address that to returns, and calls
// before ahead of each piece of a request.
func (f *following) relay(to func() string, before func()) string {
	l, network := listenTCP(f.t), networkOf(f.t)
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			server, err := network.DialContext(f.ctx, "tcp", to())
			if err != nil {
				_ = client.Close()
				continue
			}
			go func() {
				defer client.Close()
				_, _ = io.Copy(client, server)
			}()
			go func() {
				defer server.Close()
				buf := make([]byte, 64<<10)
				for n, err := client.Read(buf); err == nil; n, err = client.Read(buf) {
					before()
					_, _ = server.Write(buf[:n])
				}
			}()
		}
	}()
	return l.Addr().String()
}

func (f *following) commit(n *Node, group, topic string, offset int64) {
	f.t.Helper()
	f.must(f.admin(n).CommitAllOffsets(f.ctx, group, kadm.Offsets{topic: {0: {Topic: topic, At: offset, LeaderEpoch: -1}}}))
}

// committedAt is a group's offset here in the first partition of a topic, or -1.
func (f *following) committedAt(group, topic string) int64 {
	f.t.Helper()
	offsets, err := f.admin(f.here).FetchOffsets(f.ctx, group)
	f.must(err)
	if o, found := offsets.Lookup(topic, 0); found {
		return o.At
	}
	return -1
}

// stuckSwitch begins a switch that waits for an open transaction for nearly an hour. The channel gets its result.
func (f *following) stuckSwitch() <-chan *follow.SwitchResult {
	result := make(chan *follow.SwitchResult, 1)
	go func() {
		r, err := f.here.Follow().Switch(f.ctx, "old", follow.SwitchRequest{Wait: true, PatienceMs: time.Hour.Milliseconds()})
		if err != nil {
			r = &follow.SwitchResult{Refusal: err.Error()}
		}
		result <- r
	}()
	f.until("the switch waits", func(st *follow.Status) bool { return strings.Contains(st.Awaited, "a transaction is open") })
	return result
}

func TestCancelSwitch(t *testing.T) { simulated(t, testCancelSwitch) }

func testCancelSwitch(t *testing.T) {
	f := newFollowing(t)
	f.create(f.source, "orders", nil)
	open := f.begins(f.source, "till", "orders", "a")
	f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
	first := f.stuckSwitch()
	if err := f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}); err == nil || !strings.Contains(err.Error(), "--cancel") {
		t.Errorf("a pause during the switch: %v", err)
	}
	for range 2 {
		if r := f.switchOver(follow.SwitchRequest{Cancel: true}); r.Switched || !r.GaveUp {
			t.Fatalf("cancelling: %+v", r)
		}
	}
	if r := <-first; r.Switched || !r.GaveUp || !strings.Contains(r.Refusal, "cancelled") {
		t.Fatalf("the cancelled switch: %+v", r)
	}
	f.must(open.EndTransaction(f.ctx, kgo.TryCommit))
	f.create(f.source, "later", nil)
	f.write(f.source, "later", "b")
	f.copied()
	if state := f.here.controller.Image().Link().State; state != metadata.LinkShadow {
		t.Fatalf("the link is %s after the source has become quiet", state)
	}
	f.mustSwitch()
	if _, err := f.here.Follow().Switch(f.ctx, "old", follow.SwitchRequest{Cancel: true}); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("cancelling a finished switch: %v", err)
	}
}

func TestSwitchNowReplacesAWaitingSwitch(t *testing.T) {
	simulated(t, testSwitchNowReplacesAWaitingSwitch)
}

func testSwitchNowReplacesAWaitingSwitch(t *testing.T) {
	f := newFollowing(t)
	f.create(f.source, "orders", nil)
	f.begins(f.source, "till", "orders", "a")
	f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
	first := f.stuckSwitch()
	if r := f.switchOver(follow.SwitchRequest{Now: true}); !r.Switched || !r.Switch.Now || r.Switch.Aborted != 1 {
		t.Fatalf("%+v", r)
	}
	if r := <-first; !r.Switched {
		t.Errorf("the replaced switch: %+v", r)
	}
}

// The cluster has two brokers, because a client that any broker gives metadata would stay.
func TestClientsReturnToTheSourceAfterAFailedSwitch(t *testing.T) {
	t.Parallel()
	for name, hasGroups := range map[string]bool{"the source has groups": true, "the source has no group yet": false} {
		runSimulated(t, name, func(t *testing.T) {
			clientsReturnToTheSource(t, hasGroups)
		})
	}
}

func clientsReturnToTheSource(t *testing.T, hasGroups bool) {
	f := newFollowing(t)
	c := newCluster(t, 1, fewShards...)
	c.start(bothRoles, 1)
	c.start("broker", 2)
	c.await(1, "all serve", serving(2))
	f.here = c.nodes[1]
	f.create(f.source, "orders", nil)
	f.create(f.source, "results", nil)
	f.create(f.here, "mine", nil)
	f.write(f.source, "orders", "a")
	if hasGroups {
		f.commit(f.source, "billing", "orders", 1)
	}
	f.add(follow.AddRequest{})
	f.copied(c.nodes[2])

	var target atomic.Pointer[Node]
	target.Store(f.here)
	bootstrap := f.relay(func() string { return target.Load().Addr("") }, func() {})
	application := func(id string, opts ...kgo.Opt) *kgo.Client {
		return newClient(t, append(opts, kgo.SeedBrokers(bootstrap), kgo.ClientID(id), kgo.MetadataMinAge(10*time.Millisecond))...)
	}
	acknowledged := make(chan error, 1)
	application("producer").Produce(f.ctx, &kgo.Record{Topic: "results", Value: []byte("moved")}, func(_ *kgo.Record, err error) { acknowledged <- err })
	// An automatic commit during a JoinGroup waits for a mutex of franz-go, and that stops the simulated clock.
	consumer := application("consumer", kgo.ConsumerGroup("clerks"), kgo.ConsumeTopics("orders"), kgo.AutoCommitInterval(time.Hour))
	f.switchOver(follow.SwitchRequest{Cancel: true})

	metadataOf := func(n *Node, clientID, topic string) error {
		req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
		resp, err := f.client(n, kgo.ClientID(clientID), kgo.SoftwareNameAndVersion("apache-kafka-java", "4.4.0")).SeedBrokers()[0].Request(f.ctx, req)
		f.must(err)
		return kerr.ErrorForCode(resp.(*kmsg.MetadataResponse).ErrorCode)
	}
	for id, n := range c.nodes {
		for _, client := range []string{"producer", "consumer"} {
			f.until(fmt.Sprint("broker ", id, " sends the ", client, " back"), func(*follow.Status) bool {
				return errors.Is(metadataOf(n, client, "orders"), kerr.RebootstrapRequired)
			})
		}
		if err := errors.Join(metadataOf(n, "administrator", "orders"), metadataOf(n, "producer", "mine")); err != nil {
			t.Errorf("broker %d rejects a client that is not the source's: %v", id, err)
		}
	}
	if err := f.here.Follow().Remove(f.ctx, "old", false); err == nil || !strings.Contains(err.Error(), "still connected") {
		t.Fatalf("removing the link while clients wait here: %v", err)
	}

	target.Store(f.source)
	f.must(<-acknowledged)
	if got := consume(t, f.source.Addr(""), "results", 1); got[0] != "moved" {
		t.Errorf("the source has %q", got)
	}
	for records := 0; records == 0; { // it has joined its group only at the source
		fetches := consumer.PollFetches(f.ctx)
		f.must(fetches.Err()) // a consumer that is not sent back fails to join after its session timeout
		records = fetches.NumRecords()
	}
	consumer.Close()
	f.mustSwitch()
	if err := metadataOf(f.here, "producer", "orders"); err != nil {
		t.Errorf("after the next switch: %v", err)
	}
}

func TestEveryCommandCanBeRepeated(t *testing.T) {
	t.Parallel()
	for _, groups := range []metadata.LinkGroups{metadata.GroupsByLog, metadata.GroupsByOffsets} {
		runSimulated(t, string(groups), func(t *testing.T) {
			f := newFollowing(t)
			f.create(f.source, "orders", nil)
			f.write(f.source, "orders", "a")
			f.commit(f.source, "billing", "orders", 1)
			service := f.here.Follow()
			add := follow.AddRequest{Name: "old", Servers: []string{f.source.Addr("")}, Groups: groups, ReplaceGroups: true}
			rejectsAdd := func(words string) {
				t.Helper()
				if _, err := service.Add(f.ctx, add); !errors.Is(err, kerr.PolicyViolation) || !strings.Contains(err.Error(), words) {
					t.Fatalf("repeating add: %v", err)
				}
			}
			f.add(add)
			rejectsAdd("can have only one")
			for _, change := range []follow.Change{{Paused: new(true)}, {Paused: new(false)}, {Rate: new(int64(1 << 30))}, {Servers: add.Servers}, {Acknowledge: true}} {
				f.must(errors.Join(service.Change(f.ctx, "old", change), service.Change(f.ctx, "old", change)))
			}
			f.switchOver(follow.SwitchRequest{Cancel: true})
			f.switchOver(follow.SwitchRequest{Cancel: true})
			f.mustSwitch()
			f.write(f.here, "orders", "b")
			f.commit(f.here, "billing", "orders", 2)
			f.write(f.source, "orders", "stray")
			for _, again := range []follow.SwitchRequest{{}, {Wait: true}, {Now: true}} {
				if r := f.switchOver(again); !r.Switched {
					t.Errorf("repeating %+v: %+v", again, r)
				}
			}
			if first, second := f.strays(follow.StraysRequest{Write: true}), f.strays(follow.StraysRequest{Write: true}); first.Written != 1 || second.Written != 0 {
				t.Errorf("strays were written as %+v and %+v", first, second)
			}
			rejectsAdd("can have only one")
			f.must(service.Remove(f.ctx, "old", false))
			if err := service.Remove(f.ctx, "old", true); !errors.Is(err, kerr.ResourceNotFound) {
				t.Errorf("repeating remove: %v", err)
			}
			rejectsAdd("already switched over")
			if groups == metadata.GroupsByOffsets {
				add.Topics = "deleted-at-the-source"
				rejectsAdd("no topic that this cluster lacks")
			}
			if at := f.committedAt("billing", "orders"); at != 2 {
				t.Errorf("the group is at %d", at)
			}
			f.reads("orders", "a", "b", "stray")
		})
	}
}

// The second stage brings records, but no offsets.
func TestMigrationInStages(t *testing.T) { simulated(t, testMigrationInStages) }

func testMigrationInStages(t *testing.T) {
	f := newFollowing(t)
	for _, topic := range []string{"a", "b"} {
		f.create(f.source, topic, nil)
		f.write(f.source, topic, "x")
		f.commit(f.source, "readers-of-"+topic, topic, 1)
	}
	f.add(follow.AddRequest{Topics: "a"})
	f.mustSwitch()
	f.must(f.here.Follow().Remove(f.ctx, "old", false))
	if _, err := f.here.Follow().Add(f.ctx, follow.AddRequest{Name: "old", Servers: []string{f.source.Addr("")}, Topics: "b"}); err == nil || !strings.Contains(err.Error(), "--groups none") {
		t.Fatalf("the second stage with offsets: %v", err)
	}
	f.add(follow.AddRequest{Topics: "b", Groups: metadata.GroupsNone})
	f.mustSwitch()
	f.reads("b", "x")
	if a, b := f.committedAt("readers-of-a", "a"), f.committedAt("readers-of-b", "b"); a != 1 || b != -1 {
		t.Errorf("the groups are at %d and %d", a, b)
	}
}

func TestRemoveDeletesTrialGroupsUnlessGroupsAreLeftAlone(t *testing.T) {
	simulated(t, testRemoveDeletesTrialGroupsUnlessGroupsAreLeftAlone)
}

func testRemoveDeletesTrialGroupsUnlessGroupsAreLeftAlone(t *testing.T) {
	for groups, want := range map[metadata.LinkGroups]int64{metadata.GroupsByOffsets: -1, metadata.GroupsNone: 0} {
		f := newFollowing(t)
		f.create(f.here, "mine", nil)
		f.add(follow.AddRequest{Groups: groups})
		f.commit(f.here, "here-test", "mine", 0)
		f.must(f.here.Follow().Remove(f.ctx, "old", false))
		if at := f.committedAt("here-test", "mine"); at != want {
			t.Errorf("with --groups %s the trial group is at %d", groups, at)
		}
	}
}

// The source is so slow that the last comparison ends after the patience.
func TestAbortingSwitchOutlastsItsPatience(t *testing.T) {
	simulated(t, testAbortingSwitchOutlastsItsPatience)
}

func testAbortingSwitchOutlastsItsPatience(t *testing.T) {
	const patience = 10 * time.Second
	f := newFollowing(t)
	var far atomic.Pointer[Node]
	var delayed atomic.Bool
	address := f.relay(func() string { return far.Load().Addr("") }, func() {
		if l := f.here.controller.Image().Link(); l != nil && l.State == metadata.LinkFrozen {
			delayed.Store(true)
			// The delay is the fault under test: the source responds only after the timeout of the cutover.
			time.Sleep(time.Until(time.UnixMilli(l.Switch.AskedMs).Add(patience + time.Second)))
		}
	})
	f.source = inMemory(t, "advertised.listeners=PLAINTEXT://"+address)
	far.Store(f.source)
	f.create(f.source, "orders", nil)
	f.begins(f.source, "till", "orders", "a")
	f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
	f.copied()
	if r := f.switchOver(follow.SwitchRequest{Wait: true, PatienceMs: patience.Milliseconds()}); !r.Switched || r.Switch.Aborted != 1 || !delayed.Load() {
		t.Fatalf("%+v; delayed: %v", r, delayed.Load())
	}
}
