package rest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/web/registry"
)

// A topic that was imported, or created under an older release, may have several partitions. Their records have no common order,
// so they cannot be merged. Partition 0 is the registry. The other partitions keep their ids, and serve what consumers need.

// partitionRequest asks for a snapshot of a partition, unless the partition still ends at EndOffset.
type partitionRequest struct {
	Partition int32 `json:"partition"`
	EndOffset int64 `json:"endOffset"`
}

type snapshot struct {
	EndOffset int64             `json:"endOffset"`
	Records   []registry.Record `json:"records,omitempty"`
}

type partitionID struct {
	topic     metadata.ID
	partition int32
}

// partitionCopy is immutable.
type partitionCopy struct {
	endOffset int64
	state     *registry.State
}

// otherPartitions returns up-to-date copies of all partitions but 0. With an error, some are older or missing.
func (s *calls) otherPartitions(ctx context.Context) ([]*registry.State, error) {
	t := s.Image().Topic(Topic)
	if t == nil || len(t.Partitions) <= 1 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, patience/4) // leaves time to respond without a partition
	defer cancel()
	states, errs := make([]*registry.State, len(t.Partitions)-1), make([]error, len(t.Partitions)-1)
	var all sync.WaitGroup
	for i := range states {
		all.Go(func() { states[i], errs[i] = s.updateCopy(ctx, partitionID{t.ID, int32(i + 1)}) })
	}
	all.Wait()
	return states, errors.Join(errs...)
}

func (s *calls) updateCopy(ctx context.Context, id partitionID) (*registry.State, error) {
	stored, _ := s.copies.LoadOrStore(id, partitionCopy{state: registry.NewState()})
	known := stored.(partitionCopy)
	r, err := s.askPartition(ctx, &partitionRequest{id.partition, known.endOffset})
	if err != nil {
		return known.state, err
	}
	var now snapshot
	if err := json.Unmarshal(r.Body, &now); err != nil || now.EndOffset == known.endOffset {
		return known.state, err
	}
	state := registry.NewState()
	for _, record := range now.Records {
		state.Replay(record)
	}
	s.copies.Store(id, partitionCopy{now.EndOffset, state})
	return state, nil
}

// withPartitions lets the change see the other partitions. It cannot write if they are outdated.
func (c change) withPartitions(others []*registry.State, outdated error) change {
	if outdated != nil {
		c = c.readOnly(outdated)
	}
	return func(s *registry.State) (any, []registry.Record, error) {
		s.SetOtherPartitions(others)
		return c(s)
	}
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
	take := change(func(state *registry.State) (any, []registry.Record, error) {
		out := snapshot{EndOffset: state.EndOffset}
		if out.EndOffset != q.EndOffset {
			out.Records = state.Snapshot()
		}
		return out, nil, nil
	})
	return finish(runtime.Read(ctx, s.Shards, q.Partition, take.afterRestore(s.Image().SchemaIDs()).handler()))
}
