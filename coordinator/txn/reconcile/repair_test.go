package reconcile

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/tiertest"
)

// Partition 1 has left the broker since it was observed.
func TestMissingTrailIsNotAnEmptyOne(t *testing.T) {
	b := tiertest.New(t, tiertest.Options{})
	r := New(Options{
		Calls: rpc.New(1, nil), Image: b.Image, Partitions: b.Partitions,
		Await: func(context.Context, func(*metadata.Image) bool) error { return nil },
	})
	questions := map[int32]partitionsRequest{1: {Cuts: map[string]map[int32]int64{tiertest.Topic: {0: endOfLog, 1: endOfLog}}}}
	for _, c := range []struct {
		open               int32
		someMissing, fails bool
	}{{0, false, true}, {1, true, true}, {0, true, false}} {
		e := &txn.Evidence{Open: []txn.Open{{Partition: txn.TopicPartition{Topic: tiertest.Topic, Partition: c.open}}}}
		if err := r.collectLastMarkers(t.Context(), questions, e, c.someMissing); (err != nil) != c.fails {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// The partition's leader is broker 1, which never responds.
func TestRepairWaitsOnceForASilentBroker(t *testing.T) {
	img := tiertest.New(t, tiertest.Options{}).Image()
	synctest.Test(t, func(t *testing.T) {
		r := New(Options{Calls: rpc.New(2, func(ctx context.Context, _ int32, _ []byte) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})})
		began := time.Now()
		if e, err := r.collect(t.Context(), img, []int64{7}, nil); err != nil || !e.unreached || time.Since(began) != callTimeout {
			t.Errorf("after %v of simulated time: %+v, %v", time.Since(began), e, err)
		}
	})
}
