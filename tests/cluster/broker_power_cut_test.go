package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// A power cut of all replicas tears transactions only with write.caching.
func TestTransactionsSurviveAPowerCut(t *testing.T) {
	if testing.Short() {
		t.Skip("restarts two clusters several times") // too slow under the race detector
	}
	for name, settings := range quickCases(map[string][]string{
		"default settings": nil,
		"flush.messages":   {"log.write.caching=true", "log.flush.interval.messages=1"},
	}, "default settings") {
		t.Run(name, func(t *testing.T) {
			withBank(t, settings, func(t *testing.T, b *bank) {
				for seed := range testutil.Size[uint64](1, 3) {
					if harm := b.cutPowerUnderLoad(seed); harm != (transferHarm{}) {
						t.Fatalf("after power cut %d: %+v", seed, harm)
					}
				}
			})
		})
	}
	t.Run("write.caching", func(t *testing.T) {
		testutil.OnlyInFull(t, "cuts the power until a transaction is torn")
		withBank(t, []string{"log.write.caching=true"}, func(t *testing.T, b *bank) {
			for seed := range uint64(30) {
				if b.cutPowerUnderLoad(seed).torn > 0 {
					return
				}
			}
			t.Error("no transaction was torn with the setting, so these power cuts prove nothing")
		})
	})
}

// Any replica may lead after the power cut, so each must have synced the purge.
func TestPurgeSurvivesAPowerCut(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("wages", 1, 3)
		for cut := range testutil.Size[int64](1, 5) {
			c.AwaitISR("wages", 3)
			c.Produce("wages", "purged", "kept")
			start := 2*cut + 1
			purged, err := kadm.NewClient(c.Client()).DeleteRecords(t.Context(), kadm.Offsets{"wages": {0: {Topic: "wages", At: start}}})
			if err = errors.Join(err, purged.Error()); err != nil {
				t.Fatal(err)
			}
			c.CutPower(uint64(cut))
			c.StartTogether([]int32{1, 2, 3})
			c.AwaitISR("wages", 3)
			starts, err := kadm.NewClient(c.Client()).ListStartOffsets(t.Context(), "wages")
			if got := starts["wages"][0]; err != nil || got.Offset != start {
				t.Fatalf("after power cut %d, the log starts at %+v, want %d: %v", cut, got, start, err)
			}
		}
	})
}

// The controller may replace a leader that has lost power by a follower that has lost power too. Its own restart must not end the wait.
func TestFormerLeaderIsAwaitedAfterAPowerCut(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	clustertest.Run(t, clustertest.Options{Nodes: 3, Voters: 1, SeparateRoles: true}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopicOn("wages", [][]int32{{2, 3}})
		c.Produce("wages", "paid")
		partition := func(img *metadata.Image) *metadata.Partition { return img.Topic("wages").Partitions[0] }
		c.Kill(2)
		c.Await("a new leader", func(img *metadata.Image) bool { return partition(img).Leader != 2 })
		c.Kill(3) // before it has reported a sync
		c.Stop(1)
		c.StartTogether([]int32{1, 3})
		time.Sleep(10 * time.Minute) // no timeout may end the wait
		if p := partition(c.Image()); p.Leader != metadata.NoLeader {
			t.Fatalf("the partition has not waited for its former leader: %+v", p)
		}
		c.Start(2)
		if got := c.Read("wages", 1); got[0] != "paid" {
			t.Errorf("read %q", got)
		}
		c.AwaitISR("wages", 2)
		leader := partition(c.Image()).Leader
		c.Stop(leader)
		c.Await("the successor's report", func(img *metadata.Image) bool {
			return partition(img).Leader != leader && len(partition(img).FormerLeaders) == 0
		})
	})
}

// bank writes each transfer to the topics debit and credit in one transaction.
type bank struct {
	*clustertest.Cluster
	t *testing.T
	// The transfers whose commit was requested, and those whose commit was acknowledged.
	requested, acknowledged sync.Map
}

type transferHarm struct{ torn, lost, abortedButVisible int }

func withBank(t *testing.T, settings []string, test func(*testing.T, *bank)) {
	settings = append(settings, "transaction.state.log.num.partitions=3")
	clustertest.Run(t, clustertest.Options{Nodes: 3, Settings: settings}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("debit", 1, 3)
		c.CreateTopic("credit", 1, 3)
		test(t, &bank{t: t, Cluster: c})
	})
}

func (b *bank) cutPowerUnderLoad(seed uint64) transferHarm {
	ctx, stop := context.WithTimeout(b.t.Context(), 5*time.Minute)
	defer stop()
	var busy, producers sync.WaitGroup
	// A client of Kafka 3.9 uses transaction version 1.
	for i, versions := range []*kversion.Versions{kversion.V3_9_0(), kversion.V3_9_0(), kversion.Stable(), kversion.Stable()} {
		client := b.Client(kgo.TransactionalID(fmt.Sprint("bank-", i)), kgo.MaxVersions(versions), kgo.TransactionTimeout(20*time.Second))
		context.AfterFunc(ctx, client.Close)
		busy.Add(1)
		producers.Go(func() {
			const beforeTheCut = 20
			for n := 0; ; n++ {
				if n == beforeTheCut {
					busy.Done()
				}
				if err := b.transfer(ctx, client, fmt.Sprint(seed, i, n), n%4 > 0); err != nil {
					if n < beforeTheCut {
						b.t.Errorf("producer %d, transfer %d: %v", i, n, err)
						busy.Done()
					}
					return
				}
				time.Sleep(10 * time.Millisecond) // The simulated clock advances only while all producers wait.
			}
		})
	}
	busy.Wait()
	b.CutPower(seed)
	stop()
	producers.Wait()
	b.StartTogether([]int32{1, 2, 3})
	return b.audit()
}

func (b *bank) transfer(ctx context.Context, client *kgo.Client, name string, commit bool) error {
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	for _, topic := range []string{"debit", "credit"} {
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(name)}).FirstErr(); err != nil {
			return err
		}
	}
	if !commit {
		return client.EndTransaction(ctx, kgo.TryAbort)
	}
	b.requested.Store(name, true)
	if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	b.acknowledged.Store(name, true)
	return nil
}

func (b *bank) audit() (harm transferHarm) {
	debit, credit := b.readCommitted("debit"), b.readCommitted("credit")
	for _, transfers := range []map[string]int{debit, credit} {
		for name := range transfers {
			if debit[name] != 1 || credit[name] != 1 {
				harm.torn++
			}
			if _, ok := b.requested.Load(name); !ok {
				harm.abortedButVisible++
			}
		}
	}
	for key := range b.acknowledged.Range {
		if name := fmt.Sprint(key); debit[name]+credit[name] == 0 {
			harm.lost++
		}
	}
	return harm
}

// readCommitted counts the transfers before a new, empty record. A consumer gets that record only if no transaction hangs.
func (b *bank) readCommitted(topic string) map[string]int {
	ctx, cancel := context.WithTimeout(b.t.Context(), 5*time.Minute)
	defer cancel()
	client := b.Client(kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	end, err := client.ProduceSync(ctx, &kgo.Record{Topic: topic}).First()
	if err != nil {
		b.t.Fatal(err)
	}
	client.AddConsumeTopics(topic)
	transfers := map[string]int{}
	for ctx.Err() == nil {
		for _, r := range client.PollFetches(ctx).Records() {
			if r.Offset == end.Offset {
				return transfers
			}
			if len(r.Value) > 0 {
				transfers[string(r.Value)]++
			}
		}
	}
	b.t.Fatalf("a read_committed consumer of %s hangs before offset %d", topic, end.Offset)
	return nil
}
