package controller

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
)

// replaced is a store whose reads and writes a test can turn to another store. Its watches stay with
// the first one, and so fall silent.
type replaced struct {
	*memstore.Store
	by atomic.Pointer[memstore.Store]
}

func (s *replaced) current() *memstore.Store {
	if by := s.by.Load(); by != nil {
		return by
	}
	return s.Store
}

func (s *replaced) Get(ctx context.Context, prefix string) ([]metadata.KV, int64, error) {
	return s.current().Get(ctx, prefix)
}

func (s *replaced) Txn(ctx context.Context, txn metadata.Txn) (metadata.TxnResult, error) {
	return s.current().Txn(ctx, txn)
}

func commitOps(t *testing.T, s metadata.Store, ops ...metadata.Op) {
	t.Helper()
	for _, txn := range metadata.Batches(ops, s.Limits()) {
		if _, err := s.Txn(t.Context(), txn); err != nil {
			t.Fatal(err)
		}
	}
}

// snapshotOf copies the keys of a store into a new one, whose revision is raised by bump.
func snapshotOf(t *testing.T, s metadata.Store, bump int) *memstore.Store {
	t.Helper()
	copied := memstore.New()
	for _, kv := range mustList(t, s) {
		commitOps(t, copied, metadata.Op{Key: kv.Key, Value: kv.Value})
	}
	for range bump {
		commitOps(t, copied, metadata.Op{Key: "unknown"})
	}
	return copied
}

func mustList(t *testing.T, s metadata.Store) []metadata.KV {
	t.Helper()
	kvs, _, err := s.Get(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	return kvs
}

func expectWentBack(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, ErrWentBack) || !strings.Contains(err.Error(), "gregor metadata restore") {
		t.Errorf("got %v", err)
	}
}

func TestRunningNodeStopsWhenTheMetadataGoesBack(t *testing.T) {
	for name, goBack := range map[string]func(t *testing.T, store *replaced, snapshot *memstore.Store){
		"restored with a higher revision": func(_ *testing.T, store *replaced, snapshot *memstore.Store) { store.by.Store(snapshot) },
		"empty":                           func(_ *testing.T, store *replaced, _ *memstore.Store) { store.by.Store(memstore.New()) },
		"another cluster": func(t *testing.T, store *replaced, _ *memstore.Store) {
			other := memstore.New()
			if _, err := Form(t.Context(), other, "", nil, 0); err != nil {
				t.Fatal(err)
			}
			store.by.Store(other)
		},
		"all keys deleted in the watch": func(t *testing.T, store *replaced, _ *memstore.Store) {
			commitOps(t, store, metadata.Op{Kind: metadata.OpDelete, Key: "topics/newer"}, metadata.Op{Kind: metadata.OpDelete, Key: metadata.ClusterKey})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store, failed := &replaced{Store: memstore.New()}, make(chan error, 2)
				c := start(t, Options{Store: store, Fail: func(err error) { failed <- err }})
				snapshot := snapshotOf(t, store, 100)
				create(t, c, "newer", 1)
				goBack(t, store, snapshot)
				select {
				case err := <-failed:
					expectWentBack(t, err)
				case <-time.After(5 * time.Second):
					t.Fatal("the node goes on")
				}
				if c.Image().Topic("newer") == nil {
					t.Error("the subscribers were told that the topic is deleted")
				}
			})
		})
	}
}

func TestProducerIDsAreNotGivenTwiceAfterARollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, failed := &replaced{Store: memstore.New()}, make(chan error, 2)
		c := start(t, Options{Store: store, Fail: func(err error) { failed <- err }})
		snapshot := snapshotOf(t, store, 100)
		if _, _, err := c.AllocateProducerIDs(t.Context()); err != nil {
			t.Fatal(err)
		}
		store.by.Store(snapshot)
		if first, _, err := c.AllocateProducerIDs(t.Context()); err == nil {
			t.Fatalf("got the block at %d again", first)
		}
		expectWentBack(t, <-failed)
	})
}

// slowStamp is a stamp whose sync takes time.
type slowStamp struct {
	sync   time.Duration
	number atomic.Int64
}

func stampOf(number int64) *slowStamp {
	s := &slowStamp{}
	s.number.Store(number)
	return s
}

func (s *slowStamp) MetadataWrite() int64 { return s.number.Load() }

func (s *slowStamp) RaiseMetadataWrite(number int64) {
	time.AfterFunc(s.sync, func() { s.number.Store(max(s.number.Load(), number)) })
}

func (s *slowStamp) AwaitMetadataWrite(ctx context.Context, number int64) error {
	for s.number.Load() < number && ctx.Err() == nil {
		_ = backoff.Sleep(ctx, time.Millisecond)
	}
	return ctx.Err()
}

// The stamp is read when the call returns, as a kill at that moment would leave it.
func TestStartRefusesAStoreBehindTheStamp(t *testing.T) {
	for name, use := range map[string]func(*testing.T, *Controller){
		"topic": func(t *testing.T, c *Controller) { create(t, c, "t", 1) },
		"producer ids": func(t *testing.T, c *Controller) {
			if _, _, err := c.AllocateProducerIDs(t.Context()); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stamp, store := &slowStamp{sync: 10 * time.Millisecond}, memstore.New()
				c := start(t, Options{Store: store, Stamp: stamp})
				time.Sleep(time.Second)
				snapshot := snapshotOf(t, store, 100)
				use(t, c)
				stamped := stampOf(stamp.MetadataWrite())
				again, err := New(Options{Store: snapshot, NodeID: 1, Exclusive: true, Stamp: stamped})
				if err != nil {
					t.Fatal(err)
				}
				defer again.Close()
				expectWentBack(t, again.Start(testContext(t)))
				start(t, Options{Store: store, NodeID: 2, Stamp: stamped})
			})
		})
	}
}

func TestRestoreContinuesAboveEveryStamp(t *testing.T) {
	old := memstore.New()
	c := start(t, Options{Store: old})
	const stamped = 1 << 40
	for _, now := range []time.Time{time.Now(), time.Unix(0, 0)} {
		store := memstore.New()
		_, ops, err := metadata.RestorationFrom(metadata.RestoreSource{}, mustList(t, old), c.Image().Revision, 1, nil, now)
		commitOps(t, store, ops...)
		pending, readErr := metadata.ReadRestore(mustList(t, store))
		if now.Unix() == 0 { // with a right clock, nodes that take no part are covered too
			err = errors.Join(err, ContinueAboveStamp(t.Context(), store, pending, stamped))
		}
		img, imageErr := metadata.FromKVs(mustList(t, store), 0)
		if err := errors.Join(err, readErr, imageErr); err != nil || img.DecreeCount() <= stamped {
			t.Errorf("at %v: decree %d, %v", now, img.DecreeCount(), err)
		}
	}
}

func TestImportContinuesAboveEarlierStamps(t *testing.T) {
	store := memstore.New()
	ops, err := (&metadata.Inheritance{ClusterID: metadata.FormatID(newID())}).Ops(1)
	legacy := &Legacy{Claim: metadata.Claim{Node: 1, Voters: []int32{1}}, Ops: ops}
	if err := errors.Join(err, Inherit(testContext(t), store, legacy, zerolog.Nop())); err != nil {
		t.Fatal(err)
	}
	start(t, Options{Store: store, Stamp: stampOf(time.Now().Add(-time.Minute).UnixMicro())})
}

func TestMetadataDoesNotWaitForAStalledStamp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, Options{Store: memstore.New(), Stamp: &slowStamp{sync: time.Hour}})
		create(t, c, "t", 1)
		if _, _, err := c.AllocateProducerIDs(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

func TestLaggingWatchStopsNoNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLagging()
		a := start(t, Options{Store: store.Store, NodeID: 1})
		b := start(t, Options{Store: store, NodeID: 2, Fail: func(err error) { t.Error(err) }})
		store.lag(true)
		create(t, a, "t", 1)
		time.Sleep(time.Minute)
		store.lag(false)
		eventually(t, b, "the topic", func(img *metadata.Image) bool { return img.Topic("t") != nil })
	})
}

func TestEachDecreeHasTheNextNumber(t *testing.T) {
	l := &link{Store: memstore.New()}
	c := start(t, Options{Store: l})
	var decrees atomic.Int64
	before := c.Image().WriteNumber()
	l.set(nil, func(txn metadata.Txn) error {
		if hasKey(txn, metadata.DecreeKey) {
			decrees.Add(1)
		}
		return nil
	})
	create(t, c, "big", int32(3*l.Limits().Ops))
	if got := c.Image().WriteNumber() - before; got != decrees.Load() || got < 3 {
		t.Errorf("%d decrees raised the number by %d", decrees.Load(), got)
	}
}

// shared is a store whose revision other applications raise by foreign.
type shared struct {
	metadata.Store
	foreign atomic.Int64
}

func (s *shared) Get(ctx context.Context, prefix string) ([]metadata.KV, int64, error) {
	kvs, revision, err := s.Store.Get(ctx, prefix)
	return kvs, revision + s.foreign.Load(), err
}

func TestResponsesNameNoRevisionOfAnotherTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &shared{Store: memstore.New()}
		a := start(t, Options{Store: store, NodeID: 1})
		b := start(t, Options{Store: store, NodeID: 2, Call: func(ctx context.Context, _ int32, message []byte) ([]byte, error) {
			return a.Answer(ctx, message), nil
		}})
		create(t, b, "t", 1)
		synctest.Wait()
		store.foreign.Store(1000)
		listed, err := a.relist()
		if err != nil {
			t.Fatal(err)
		}
		a.learn(listed)
		r := b.CreateTopics(testContext(t), []metadata.NewTopic{{Name: "t", Partitions: 1, ReplicationFactor: 1}}, false)
		if !errors.Is(r[0].Err, kerr.TopicAlreadyExists) {
			t.Error(r[0].Err)
		}
	})
}

func TestFullStoreIsNoticedToHaveRoomWithoutAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &link{Store: memstore.New()}
		c := start(t, Options{Store: l})
		before := fmt.Sprint(mustList(t, l))
		l.set(func(metadata.Txn) error { return metadata.ErrNoSpace }, nil)
		_, _, err := c.AllocateProducerIDs(t.Context())
		if time.Sleep(time.Minute); err == nil || !c.StoreFull() {
			t.Fatalf("not full: %v", err)
		}
		l.set(nil, nil)
		if time.Sleep(5 * time.Second); c.StoreFull() {
			t.Error("still full")
		}
		if after := fmt.Sprint(mustList(t, l)); after != before {
			t.Errorf("the probe has written: %s", after)
		}
	})
}
