package reconcile

import (
	"context"
	"testing"

	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/internal/tests/tiertest"
	"github.com/gregor-broker/gregor/metadata"
)

// Partition 1 has left the broker since it was observed.
func TestMissingTrailIsNotAnEmptyOne(t *testing.T) {
	b := tiertest.New(t, tiertest.Options{})
	r := New(Options{
		Calls: rpc.New(1, nil), Image: b.Image, Partitions: b.Partitions,
		Await: func(context.Context, func(*metadata.Image) bool) error { return nil },
	})
	questions := map[int32]partitionsQuestion{1: {Cuts: map[string]map[int32]int64{tiertest.Topic: {0: noCut, 1: noCut}}}}
	for _, c := range []struct {
		open               int32
		someMissing, fails bool
	}{{0, false, true}, {1, true, true}, {0, true, false}} {
		e := &txn.Evidence{Open: []txn.Open{{Partition: txn.TopicPartition{Topic: tiertest.Topic, Partition: c.open}}}}
		if err := r.collectTrails(t.Context(), questions, e, c.someMissing); (err != nil) != c.fails {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
