package rest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/web/registry"
)

// A topic that was imported, or created under an older release, may have several partitions. Their records have no common order,
// so they cannot be merged. Partition 0 is the registry. The other partitions keep their ids, and serve what consumers need.

type partitionRequest struct {
	Partition int32 `json:"partition"`
	// Call only reads. Without one, the reply's body is a registry.Used.
	Call *call `json:"call,omitempty"`
}

var errWouldWrite = errors.New("the request would write to " + Topic)

func (s *calls) partitions() int32 {
	if t := s.Image().Topic(Topic); t != nil {
		return int32(len(t.Partitions))
	}
	return 0
}

// apply runs a change on partition 0. Only a change that writes depends on the other partitions.
func (s *calls) apply(ctx context.Context, f change) (any, error) {
	n := s.partitions()
	if n <= 1 {
		return s.Shards.Call(ctx, 0, f.handler())
	}
	if v, err := s.Shards.Call(ctx, 0, f.readOnly(errWouldWrite).handler()); !errors.Is(err, errWouldWrite) {
		return v, err
	}
	used := make([]registry.Used, n-1)
	for i := range used {
		r, err := s.askPartition(ctx, &partitionRequest{Partition: int32(i + 1)})
		if err != nil {
			return nil, err
		}
		if err := json.Unmarshal(r.Body, &used[i]); err != nil {
			return nil, err
		}
	}
	return s.Shards.Call(ctx, 0, change(func(state *registry.State) (any, []registry.Record, error) {
		state.Elsewhere = used
		return f(state)
	}).handler())
}

// findInOtherPartitions repeats a call for which partition 0 has found nothing.
func (s *calls) findInOtherPartitions(ctx context.Context, c *call, notFound reply) (reply, error) {
	var unknown error
	for p := int32(1); p < s.partitions() && c.readsOneSchema(); p++ {
		switch r, err := s.askPartition(ctx, &partitionRequest{p, c}); {
		case errors.Is(err, kerr.InvalidRequest): // an older release, which serves only partition 0
		case err != nil:
			unknown = err
		case r.Status != http.StatusNotFound:
			return r, nil
		}
	}
	return notFound, unknown
}

// readsOneSchema reports whether a call names a schema by its id or guid, or by its version number as a reference does.
func (c *call) readsOneSchema() bool {
	_, path, _ := splitContext(c.Path)
	route, names, _ := find(c.Method, path)
	if route == nil || c.Method != http.MethodGet || len(names) == 0 {
		return false
	}
	number, err := (&request{names: names}).number()
	return path[0] == "schemas" || path[0] == "subjects" && err == nil && number > 0
}

func (s *calls) askPartition(ctx context.Context, q *partitionRequest) (reply, error) {
	leader, _ := s.Image().Topic(Topic).LeaderOf(q.Partition)
	ctx, stop := rpc.WhilePolled(ctx, func() bool {
		now, _ := s.Image().Topic(Topic).LeaderOf(q.Partition)
		return now == leader
	})
	defer stop()
	out, err := forwardCall.Ask(ctx, s.router, leader, envelope{Other: q})
	if err == nil && out.Results == nil {
		err = rpc.ErrNoResponse
	}
	if err != nil {
		return reply{}, fmt.Errorf("partition %d of %s, on broker %d: %w", q.Partition, Topic, leader, err)
	}
	return *out.Results, nil
}

func (s *calls) answerFromPartition(ctx context.Context, q *partitionRequest) (reply, error) {
	run := func(ctx context.Context, f change) (any, error) {
		return runtime.Read(ctx, s.Shards, q.Partition, f.afterRestore(s.Image().SchemaIDs()).readOnly(errWouldWrite).handler())
	}
	if q.Call != nil {
		return finish(s.api.answer(ctx, q.Call, run))
	}
	return finish(run(ctx, func(state *registry.State) (any, []registry.Record, error) { return state.Used(), nil, nil }))
}
