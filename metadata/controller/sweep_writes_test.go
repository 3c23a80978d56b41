package controller

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
)

func TestFailoverWritesEachPartitionOnceWithoutComparingIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &link{Store: memstore.New()}
		c, second := start(t, Options{Store: store, NodeID: 1}), start(t, Options{Store: store.Store, NodeID: 2})
		const transactions = 3
		partitions := transactions * (store.Limits().Ops - metadata.DecreeCompares)
		if r := c.CreateTopics(testContext(t), []metadata.NewTopic{{Name: "t", Partitions: int32(partitions), ReplicationFactor: 2}}, false); r[0].Err != nil {
			t.Fatal(r)
		}
		var txns, compares atomic.Int64
		store.set(func(txn metadata.Txn) error {
			if len(txn.Then) > 0 && strings.HasPrefix(txn.Then[0].Key, "parts/") {
				txns.Add(1)
				compares.Add(int64(len(txn.If)))
			}
			return nil
		}, nil)
		if err := second.Close(); err != nil {
			t.Fatal(err)
		}
		eventually(t, c, "the failover", func(img *metadata.Image) bool {
			return img.Broker(2).Fenced && len(metadata.Sweep(img, &metadata.Env{})) == 0
		})
		if txns.Load() != transactions || compares.Load() != transactions*metadata.DecreeCompares {
			t.Errorf("%d transactions with %d comparisons for %d partitions", txns.Load(), compares.Load(), partitions)
		}
	})
}

// A sweep of an outdated image must not overwrite a partition, whether or not the controller knows of its later write.
func TestOutdatedSweepWritesNothing(t *testing.T) {
	for name, responseLost := range map[string]bool{"known write": false, "lost response": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := memstore.New()
				c := start(t, Options{Store: store, NodeID: 1})
				create(t, c, "t", 1)
				synctest.Wait()
				img, before := c.Image(), c.lastFencedWrite
				kvs, _, err := store.Get(t.Context(), "parts/")
				if err != nil {
					t.Fatal(err)
				}
				rewrite := func() []metadata.Change {
					return []metadata.Change{{Op: metadata.Op{Kind: metadata.OpPut, Key: kvs[0].Key, Value: kvs[0].Value}, Expect: kvs[0].ModRevision}}
				}
				// The writer has the election of c, but no decision loop.
				writer := &Controller{opts: c.opts, ctx: c.ctx, newest: c.newest, session: session{fence: img.ControllerFence()}, lastFencedWrite: before}
				if _, err := writer.commitAll(img, rewrite()); err != nil {
					t.Fatal(err)
				}
				if responseLost {
					writer.lastFencedWrite = before
				}
				if _, err := writer.commitAll(img, rewrite()); !errors.Is(err, errConflict) {
					t.Errorf("the second write on the same image: %v", err)
				}
			})
		})
	}
}
