package cluster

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
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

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

func TestCancelSwitch(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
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
		f.source.CreateTopic("later", 1, -1)
		f.source.Produce("later", "b")
		f.copied()
		if state := f.here.Image().Link().State; state != metadata.LinkShadow {
			t.Fatalf("the link is %s after the source has become quiet", state)
		}
		f.mustSwitch()
		if _, err := f.here.Follow().Switch(f.ctx, "old", follow.SwitchRequest{Cancel: true}); !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("cancelling a finished switch: %v", err)
		}
	})
}

func TestSwitchNowReplacesAWaitingSwitch(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		f.begins(f.source, "till", "orders", "a")
		f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
		first := f.stuckSwitch()
		if r := f.switchOver(follow.SwitchRequest{Now: true}); !r.Switched || !r.Switch.Now || r.Switch.Aborted != 1 {
			t.Fatalf("%+v", r)
		}
		if r := <-first; !r.Switched {
			t.Errorf("the replaced switch: %+v", r)
		}
	})
}

// The source is so slow that the last comparison ends after the patience.
func TestAbortingSwitchOutlastsItsPatience(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const patience = 10 * time.Second
		f := newFollowing(t, c)
		var far atomic.Pointer[clustertest.Node]
		var delayed atomic.Bool
		address := f.relay(func() string { return far.Load().Addr("") }, func() {
			if l := f.here.Image().Link(); l != nil && l.State == metadata.LinkFrozen {
				delayed.Store(true)
				// The delay is the fault under test: the source responds only after the timeout of the cutover.
				time.Sleep(time.Until(time.UnixMilli(l.Switch.AskedMs).Add(patience + time.Second)))
			}
		})
		f.source = inMemory(t, c, "advertised.listeners=PLAINTEXT://"+address)
		far.Store(f.source)
		f.source.CreateTopic("orders", 1, -1)
		f.begins(f.source, "till", "orders", "a")
		f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
		f.copied()
		if r := f.switchOver(follow.SwitchRequest{Wait: true, PatienceMs: patience.Milliseconds()}); !r.Switched || r.Switch.Aborted != 1 || !delayed.Load() {
			t.Fatalf("%+v; delayed: %v", r, delayed.Load())
		}
	})
}

// A link is paused to keep a mistake at the source away.
func TestSwitchNowDoesNotResume(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a", "b")
		f.slipIn(0) // a key that is too short makes the switch fail
		f.add(follow.AddRequest{})
		f.reaches("orders", 2)
		f.until("the key is met", func(st *follow.Status) bool {
			f.lookNow()
			return slices.ContainsFunc(st.Troubles, func(t follow.Trouble) bool {
				return t.Topic == metadata.OffsetsTopic && strings.Contains(t.What, "key")
			})
		})
		f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
		_, err := f.admin(f.source).DeleteRecords(f.ctx, kadm.Offsets{"orders": {0: {Topic: "orders", At: 2}}})
		f.must(err)
		if r := f.switchOver(follow.SwitchRequest{Now: true}); r.Switched || !f.here.Image().Link().Paused {
			t.Fatalf("the link copies again after %+v", r)
		}
		if err := f.here.Follow().Remove(f.ctx, "old", false); !errors.Is(err, kerr.PolicyViolation) {
			t.Fatalf("removing the last copy of two records: %v", err)
		}
		f.here.WantValues("orders", "a", "b")
	})
}

// slipIn appends a record to the source's groups that its coordinator does not read.
func (f *following) slipIn(key ...byte) {
	f.t.Helper()
	f.must(f.source.Handler.EnsureCoordinatorTopic(f.ctx, metadata.OffsetsTopic))
	p, err := f.source.Partitions.Partition(metadata.OffsetsTopic, 0)
	f.must(err)
	batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli()}, []protocol.Record{{Key: key, Value: []byte{0, 0}}})
	_, err = p.Append(batch, replication.AppendOptions{Acks: 1, Version: 13, Origin: storage.Client, AllowInternal: true, Now: time.Now()})
	f.must(err)
}

// Nothing can be mended at a source that is dead.
func TestSwitchNowLeavesBehindWhatCannotGoOn(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a")
		groups := []string{"here-try", "clerks", "accountants", "night-shift", "warehouse-east"}
		for _, g := range groups {
			f.must(f.admin(f.source).CommitAllOffsets(f.ctx, g, kadm.Offsets{"orders": {0: {Topic: "orders", At: 1, LeaderEpoch: -1}}}))
		}
		f.slipIn(0, 99)
		f.add(follow.AddRequest{})
		f.copied()
		f.lookNow()
		f.troubled(metadata.OffsetsTopic, "here-try")
		f.troubled(metadata.OffsetsTopic, "type 99")
		if r := f.switchOver(follow.SwitchRequest{Wait: true, PatienceMs: 2000}); r.Switched {
			t.Fatalf("%+v", r)
		}
		f.source.Stop()
		if r := f.switchOver(follow.SwitchRequest{Now: true}); !r.Switched {
			t.Fatalf("%+v", r)
		}
		for _, g := range groups[1:] {
			offsets, err := f.admin(f.here).FetchOffsets(f.ctx, g)
			if o, _ := offsets.Lookup("orders", 0); err != nil || o.At != 1 {
				t.Errorf("group %s is at %d: %v", g, o.At, err)
			}
		}
	})
}

// lateCluster returns an older image once, as if the metadata changed right after that call.
type lateCluster struct {
	follow.Cluster
	older atomic.Pointer[metadata.Image]
}

func (c *lateCluster) Image() *metadata.Image {
	return cmp.Or(c.older.Swap(nil), c.Cluster.Image())
}

func TestNoSwitchBeforeTheSourceWasWatchedForAMinute(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "just now")
		f.add(follow.AddRequest{})
		f.until("the cutover is refused because nothing is known", func(*follow.Status) bool {
			r := f.switchOver(follow.SwitchRequest{})
			if r.Switched || r.GaveUp {
				t.Fatalf("%+v", r)
			}
			return strings.Contains(r.Refusal, "unknown whether the source was written to") && r.RetryAfterMs > 0 && r.RetryAfterMs <= 60_001
		})
	})
}

// The link creates its shadows after a switch has read the metadata, and before the brokers report to that switch.
func TestSwitchChecksShadowsThatAppearMeanwhile(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.add(follow.AddRequest{})
		f.until("the link has looked", func(st *follow.Status) bool { return len(st.Parts) > 0 })
		cluster := &lateCluster{Cluster: f.here.Controller}
		cluster.older.Store(f.here.Image())
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "just now")
		f.reaches("orders", 1)
		asked := follow.New(follow.Options{
			NodeID: f.here.ID() + 1, Cluster: cluster, Now: time.Now,
			Ask: func(ctx context.Context, _ int32, q follow.Question) (follow.Answer, error) {
				return f.here.Follow().Answer(ctx, q), nil
			},
		})
		if r, err := asked.Switch(f.ctx, "old", follow.SwitchRequest{}); err != nil || r.Switched {
			t.Fatalf("%+v, %v", r, err)
		}
	})
}

func TestFollowAndSwitch(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c, "log.retention.hours=-1")
		f.source.CreateTopic("orders", 1, -1, "max.message.bytes=2000000")
		f.source.Produce("orders", "a", "b", "c")
		// One of these groups is in another shard by Kafka's rule than by gregor's.
		groups := []string{"clerks", "accountants", "night-shift", "warehouse-east"}
		for _, g := range groups {
			f.must(f.admin(f.source).CommitAllOffsets(f.ctx, g, kadm.Offsets{"orders": {0: {Topic: "orders", At: 2, LeaderEpoch: -1}}}))
		}
		queue := metadata.ConfigResource{Type: metadata.ConfigGroup, Name: "queue"}
		f.must(f.source.Controller.AlterConfigs(f.ctx, []metadata.ConfigAlteration{{
			Resource: queue, Ops: []metadata.ConfigOp{{Key: "share.auto.offset.reset", Value: new("earliest")}},
		}}, false)[0].Err)
		if s := f.add(follow.AddRequest{}); s.Groups != metadata.GroupsByLog || s.Topics != 1 || s.Cluster != f.source.ClusterID() {
			t.Fatalf("%+v", s)
		}
		f.reaches("orders", 3)
		f.here.WantValues("orders", "a", "b", "c")
		there, here := f.source.Image().Topic("orders"), f.here.Image().Topic("orders")
		if here.ID != there.ID || here.Configs["retention.ms"] != "-1" || here.Configs["max.message.bytes"] != "2000000" || here.Partitions[0].LeaderEpoch < 1000 {
			t.Fatalf("the shadow is %+v in epoch %d", here, here.Partitions[0].LeaderEpoch)
		}

		f.source.Produce("orders", "d")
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
		if got := f.here.Image().Config(queue); len(got) != 1 || got["share.auto.offset.reset"] != "earliest" {
			t.Errorf("the group's settings are %v", got)
		}
		f.here.WantValues("orders", "a", "b", "c", "d", "early")
		for _, g := range groups {
			offsets, err := f.admin(f.here).FetchOffsets(f.ctx, g)
			if o, _ := offsets.Lookup("orders", 0); err != nil || o.At != 2 {
				t.Errorf("group %s is at %d: %v", g, o.At, err)
			}
		}

		f.source.Produce("orders", "stray")
		for i, write := range []bool{false, true, false} {
			strays, err := f.here.Follow().Strays(f.ctx, "old", follow.StraysRequest{Write: write})
			f.must(err)
			if want := []int{1, 1, 0}[i]; len(strays.Records) != want || want == 1 && string(strays.Records[0].Value) != "stray" || (strays.Written == 1) != write {
				t.Fatalf("call %d: %+v", i, strays)
			}
		}
		f.must(f.here.Follow().Remove(f.ctx, "old", false))
		f.here.WantValues("orders", "a", "b", "c", "d", "early", "stray")
	})
}

func TestNoSwitchWhileTheSourceIsWritten(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		// The link's own requests cause the writes, so that the source never seems quiet because a producer is slow. A switch pauses
		// for longer than writeEvery between two questions.
		const writeEvery = 20 * time.Millisecond
		var (
			far     atomic.Pointer[clustertest.Node]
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
			p, err := far.Load().Partitions.Partition("orders", 0)
			if err == nil {
				_, err = p.Append(oneRecord(), replication.AppendOptions{Acks: 1, Version: 13, Origin: storage.Client, Now: time.Now()})
			}
			if err != nil {
				t.Error(err)
			}
			last, n = time.Now(), n+1
		})
		f.source = inMemory(t, c, "advertised.listeners=PLAINTEXT://"+address)
		far.Store(f.source)
		f.source.CreateTopic("orders", 1, -1)
		f.add(follow.AddRequest{})
		setWriting(true)
		f.switchExpires("still written to: orders-0")
		setWriting(false)
		f.mustSwitch()
		if cut := f.here.Image().Cuts(); len(cut) != 1 || cut[0].Offset != n {
			t.Fatalf("cuts %v after %d records", cut, n)
		}
	})
}

func TestNoSwitchBetweenTheRecordsOfASlowProducer(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		f.add(follow.AddRequest{})
		f.reaches("orders", 0)
		producer := f.client(f.source)
		var writing sync.WaitGroup
		defer writing.Wait()
		writing.Go(func() {
			for range 6 {
				if err := producer.ProduceSync(f.ctx, &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
					t.Error(err)
				}
				time.Sleep(700 * time.Millisecond) // in simulated time; a switch needs a second without writes
			}
		})
		f.switchExpires("still written to: orders-0")
	})
}

func TestSwitchNowNamesWhatMayBeMissing(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a")
		f.must(f.admin(f.source).CommitAllOffsets(f.ctx, "clerks", kadm.Offsets{"orders": {0: {Topic: "orders", At: 1, LeaderEpoch: -1}}}))
		f.add(follow.AddRequest{})
		f.reaches("orders", 1)
		f.source.Stop()
		f.troubled(metadata.OffsetsTopic, "(and 3 more partitions)")
		if r := f.switchOver(follow.SwitchRequest{Now: true}); !r.Switched || len(r.Missing) != 1 || r.Missing[0].Topic != "orders" || r.Missing[0].From != 1 {
			t.Fatalf("%+v", r)
		}
		f.here.Produce("orders", "b")
		f.here.WantValues("orders", "a", "b")
	})
}

// The broker with the duty stops during a switch, and the next one ends it.
func TestSwitchOutlivesTheDuty(t *testing.T) {
	options := clustertest.Options{Nodes: 3, Voters: 3, Settings: append([]string{"default.replication.factor=3", "min.insync.replicas=2"}, fewShards...)}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.here = c.Node(3)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a", "b")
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
		c.Node(3).Await("closing", func(img *metadata.Image) bool { return img.Link().State != metadata.LinkShadow })
		c.Stop(1)
		if r := <-switched; !r.Switched {
			t.Fatalf("%+v", r)
		}
		f.here.Produce("orders", "c")
		c.Start(1)
		c.AwaitISR("orders", 3)
		f.here.WantValues("orders", "a", "b", "c")
	})
}
