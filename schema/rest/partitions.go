package rest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/schema/registry"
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

type partitionCopy struct {
	update sharedTask
	// state is nil before the first snapshot. A State that is stored here never changes.
	state atomic.Pointer[registry.State]
}

const snapshotTimeout = time.Minute

var (
	errNoCopy = errors.New("the registry has not read that partition yet")
	noCopy    = registry.NewState()
)

// otherPartitions returns up-to-date copies of all partitions but 0. With an error, some are older or missing.
func (s *calls) otherPartitions(ctx context.Context) ([]*registry.State, error) {
	t := s.Image().Topic(Topic)
	if t == nil || len(t.Partitions) <= 1 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout/4) // leaves time to respond without a partition
	defer cancel()
	states, errs := make([]*registry.State, len(t.Partitions)-1), make([]error, len(t.Partitions)-1)
	copies, runs := make([]*partitionCopy, len(states)), make([]*taskRun, len(states))
	for i := range copies {
		copies[i] = s.copyOf(partitionID{t.ID, int32(i + 1)})
		runs[i] = copies[i].update.request()
	}
	for i, run := range runs {
		err := run.wait(ctx)
		if states[i] = copies[i].state.Load(); states[i] == nil {
			states[i], err = noCopy, errors.Join(err, errNoCopy)
		}
		if err != nil {
			errs[i] = fmt.Errorf("partition %d of %s: %w", i+1, Topic, err)
		}
	}
	return states, errors.Join(errs...)
}

func (s *calls) copyOf(id partitionID) *partitionCopy {
	c := &partitionCopy{}
	c.update.work = func() error { return s.updateCopy(c, id.partition) }
	stored, _ := s.copies.LoadOrStore(id, c)
	return stored.(*partitionCopy)
}

func (s *calls) updateCopy(c *partitionCopy, partition int32) error {
	ctx, cancel := context.WithTimeout(s.life, snapshotTimeout)
	defer cancel()
	q := &partitionRequest{Partition: partition, EndOffset: -1}
	if known := c.state.Load(); known != nil {
		q.EndOffset = known.EndOffset
	}
	r, err := s.askPartition(ctx, q)
	if err != nil {
		return err
	}
	var now snapshot
	if err := json.Unmarshal(r.Body, &now); err != nil || now.EndOffset == q.EndOffset {
		return err
	}
	state := registry.NewState()
	for _, record := range now.Records {
		state.Replay(record)
	}
	state.EndOffset = now.EndOffset // only now, because responses must not wait for these offsets in partition 0
	c.state.Store(state)
	return nil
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
		return reply{}, fmt.Errorf("broker %d: %w", leader, err)
	}
	return *out.Results, nil
}

func (s *calls) handlePartitionRequest(ctx context.Context, q *partitionRequest) (reply, error) {
	take := change(func(state *registry.State) (any, []registry.Record, error) {
		out := snapshot{EndOffset: state.EndOffset}
		if out.EndOffset != q.EndOffset {
			out.Records = state.Snapshot()
		}
		return out, nil, nil
	})
	return finish(runtime.Read(ctx, s.Shards, q.Partition, take.afterRestore(s.Image().SchemaIDs()).handler()))
}
