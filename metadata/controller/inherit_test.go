package controller

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
)

// legacyOf is what a controller has that got as far as end: that many topics.
func legacyOf(t *testing.T, node, epoch int32, end int) *Legacy {
	t.Helper()
	h := &metadata.Inheritance{ClusterID: "MkU3OEVBNTcwNTJENDM2Qg"}
	for n := range end {
		h.Topics = append(h.Topics, &metadata.Topic{
			Name: fmt.Sprintf("t%d", n), ID: metadata.ID{byte(n >> 8), byte(n), 1}, Partitions: []*metadata.Partition{{Leader: epoch, Replicas: []int32{1}}},
		})
	}
	ops, err := h.Ops(1)
	if err != nil {
		t.Fatal(err)
	}
	return &Legacy{Ops: ops, Claim: metadata.Claim{Node: node, Epoch: epoch, End: int64(end), Voters: []int32{1, 2, 3}}}
}

func inheritedImage(t *testing.T, store metadata.Store) *metadata.Image {
	t.Helper()
	kvs, revision, err := store.Get(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	for _, kv := range kvs {
		if len(kv.Key) > len(metadata.InheritPrefix) && kv.Key[:len(metadata.InheritPrefix)] == metadata.InheritPrefix {
			t.Errorf("%s is left", kv.Key)
		}
	}
	img, err := metadata.FromKVs(kvs, revision)
	if err != nil {
		t.Fatal(err)
	}
	return img
}

// Controllers that start together take over what the best of them has, and all of it, whoever comes first.
func TestInheritChoosesOneState(t *testing.T) {
	store := memstore.New()
	defer store.Close()
	var wg sync.WaitGroup
	for _, l := range []*Legacy{legacyOf(t, 1, 4, 2000), legacyOf(t, 2, 4, 2500), legacyOf(t, 3, 4, 2500)} {
		wg.Go(func() {
			if err := Inherit(t.Context(), store, l, zerolog.Nop()); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	img := inheritedImage(t, store)
	if n := img.TopicCount(); n != 2500 {
		t.Errorf("%d topics", n)
	}
	// Who comes later finds a cluster, and changes nothing.
	if err := Inherit(t.Context(), store, legacyOf(t, 1, 9, 3000), zerolog.Nop()); err != nil {
		t.Error(err)
	}
	if again := inheritedImage(t, store); again.Revision != img.Revision {
		t.Errorf("revision %d, was %d", again.Revision, img.Revision)
	}
}

// A minority waits. What counts once a majority is there is what the later epoch has, and it waits for who has that.
func TestInheritWaitsForAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		behind, ahead := legacyOf(t, 1, 4, 30), legacyOf(t, 2, 5, 20)
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if err := Inherit(ctx, store, behind, zerolog.Nop()); err == nil {
			t.Fatal("one of three controllers made a cluster")
		}
		if _, err := store.Txn(t.Context(), metadata.Stake(ahead.Claim)); err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 1)
		go func() { done <- Inherit(t.Context(), store, behind, zerolog.Nop()) }()
		if err := Inherit(t.Context(), store, ahead, zerolog.Nop()); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if n := inheritedImage(t, store).TopicCount(); n != 20 {
			t.Errorf("%d topics, want 20", n)
		}
	})
}
