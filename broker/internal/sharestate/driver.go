// Package sharestate creates, resets and deletes the states of a share group's partitions.
//
// The share coordinator owns a state and its epoch. The group coordinator records which states the
// group wants, and a partition's leader works on a copy. A [Driver] runs on the broker of the group
// coordinator and keeps the three in agreement:
//
//   - Every request to the share coordinator is conditional: create a state if it does not exist,
//     reset the state of this epoch, delete the state unless the group has asked for it since. So a
//     request that arrives late destroys nothing.
//   - No state of a topic is created while the topic's deletion is pending. The next request that needs
//     the topic finishes the deletion first.
//   - A reset or a deletion succeeds only after the leader has dropped its copy.
//
// A Driver keeps no state of its own. Any number of requests may use it for the same group at once.
package sharestate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/coordinator/share/persister"
	"github.com/gregor-broker/gregor/metadata"
)

// Driver changes the states of one share group.
type Driver struct {
	Group string
	// CallGroup runs a handler on the group's shard.
	CallGroup func(runtime.Handler[*group.Shard]) (any, error)
	Persister *persister.Persister
	Image     func() *metadata.Image
	// Invalidate has a broker drop its copies of states. It is nil where no leader can have a copy.
	Invalidate func(ctx context.Context, broker int32, group string, partitions []metadata.PartitionID) error
}

func (d *Driver) key(s group.ShareState) share.Key {
	return share.Key{Group: d.Group, Topic: s.Topic, Partition: s.Partition}
}

func callGroup[T any](d *Driver, h runtime.Handler[*group.Shard]) (T, error) {
	v, err := d.CallGroup(h)
	response, _ := v.(T)
	return response, err
}

// Prepare does the work that a heartbeat asks for. progress reports that another heartbeat would get
// further, which it may also do after an error.
func (d *Driver) Prepare(ctx context.Context, h *group.ShareHeartbeat) (progress bool, _ error) {
	states := slices.Concat(h.Make, h.Verify)
	errs := persister.Each(states, func(s group.ShareState) error { return d.Persister.Create(ctx, d.key(s), s.Start) })
	created := succeeded(states, errs)
	if len(created) > 0 {
		_, err := d.statesExist(h.Round, created)
		progress, errs = err == nil && len(h.Make) > 0, append(errs, err)
	}
	if len(h.Delete) > 0 {
		failed, err := d.finishDeletion(ctx, h.Delete)
		progress = progress || err == nil && len(failed) < len(h.Delete)
		errs = append(slices.AppendSeq(errs, maps.Values(failed)), err)
	}
	return progress, cmp.Or(errs...)
}

func succeeded(states []group.ShareState, errs []error) (out []group.ShareState) {
	for i, s := range states {
		if errs[i] == nil {
			out = append(out, s)
		}
	}
	return out
}

func (d *Driver) statesExist(r group.ShareRound, states []group.ShareState) (bool, error) {
	return callGroup[bool](d, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
		return s.ShareStatesExist(now, t, d.Group, r, states)
	})
}

var errContended = fmt.Errorf("%w: other requests are changing the group's offsets", kerr.CoordinatorNotAvailable)

// ErrResetInterrupted takes the place of a rejection once a reset has written states, because a rejection says that nothing has changed.
// Admin clients do not repeat a request after this code, which would only earn them the rejection.
var ErrResetInterrupted = fmt.Errorf("%w: a member joined during the reset", kerr.RequestTimedOut)

// Reset sets the start offsets of a group without members, and creates the group if it does not exist.
// It returns an error for each state, or one for the whole group.
func (d *Driver) Reset(ctx context.Context, states []group.ShareState) ([]error, error) {
	for wrote := false; ctx.Err() == nil; {
		v, err := d.CallGroup(func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
			return s.BeginShareReset(now, t, d.Group, states)
		})
		if wrote && (errors.Is(err, kerr.NonEmptyGroup) || errors.Is(err, kerr.GroupIDNotFound)) {
			return nil, ErrResetInterrupted
		}
		if err != nil {
			return nil, err
		}
		round, begun := v.(group.ShareRound)
		if !begun {
			failed, err := d.finishDeletion(ctx, topicsOf(states))
			if err = cmp.Or(err, cmp.Or(slices.Collect(maps.Values(failed))...)); err != nil {
				return nil, err
			}
			continue
		}
		errs := persister.Each(states, func(s group.ShareState) error { return d.Persister.Reset(ctx, d.key(s), s.Start) })
		reset := succeeded(states, errs)
		d.invalidate(ctx, states, errs)
		if len(reset) == 0 {
			return errs, nil
		}
		if recorded, err := d.statesExist(round, reset); recorded || err != nil {
			return errs, err
		}
		wrote = true
	}
	return nil, errContended
}

func topicsOf(states []group.ShareState) (topics []metadata.ID) {
	seen := map[metadata.ID]bool{}
	for _, s := range states {
		if !seen[s.Topic] {
			seen[s.Topic], topics = true, append(topics, s.Topic)
		}
	}
	return topics
}

// Delete deletes the states of topics, or all states if topics is nil, of a group without members.
// The map has an entry for each topic that the group had states of, with the topic's error.
func (d *Driver) Delete(ctx context.Context, topics []metadata.ID) (map[metadata.ID]error, error) {
	states, err := callGroup[[]group.ShareState](d, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
		return s.DeleteShareState(now, t, d.Group, topics)
	})
	if err != nil || len(states) == 0 {
		return nil, err
	}
	topics = topicsOf(states)
	failed, err := d.finishDeletion(ctx, topics)
	if err != nil {
		return nil, err
	}
	// The state of a deleted topic cannot be created again, so its deletion needs no condition.
	img := d.Image()
	orphans := slices.DeleteFunc(states, func(s group.ShareState) bool { return img.TopicByID(s.Topic) != nil })
	noteFailures(failed, orphans, persister.Each(orphans, func(s group.ShareState) error { return d.Persister.Delete(ctx, d.key(s)) }))
	out := make(map[metadata.ID]error, len(topics))
	for _, topic := range topics {
		out[topic] = failed[topic]
	}
	return out, nil
}

func noteFailures(failed map[metadata.ID]error, states []group.ShareState, errs []error) {
	for i, s := range states {
		if errs[i] != nil && !errors.Is(errs[i], kerr.UnknownTopicOrPartition) {
			failed[s.Topic] = errs[i]
		}
	}
}

// finishDeletion finishes the pending deletions among the topics, and returns those that failed.
func (d *Driver) finishDeletion(ctx context.Context, topics []metadata.ID) (map[metadata.ID]error, error) {
	failed := map[metadata.ID]error{}
	for {
		left := slices.DeleteFunc(slices.Clone(topics), func(topic metadata.ID) bool { return failed[topic] != nil })
		pending, err := callGroup[group.ShareDeletion](d, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
			return s.PendingShareDeletion(now, t, d.Group, left)
		})
		if err != nil || len(pending.States) == 0 {
			return failed, err
		}
		if ctx.Err() != nil {
			return failed, errContended
		}
		if err := d.deleteStates(ctx, pending, failed); err != nil {
			return failed, err
		}
		// A state that a late request replaced or claimed is deleted in the next pass.
		maps.DeleteFunc(failed, func(_ metadata.ID, err error) bool { return errors.Is(err, kerr.FencedStateEpoch) })
	}
}

// deleteStates makes one attempt at a pending deletion, and adds the topics that fail to failed.
func (d *Driver) deleteStates(ctx context.Context, pending group.ShareDeletion, failed map[metadata.ID]error) error {
	states := pending.States
	indexes, versions := make([]int, len(states)), make([]share.Version, len(states))
	for i := range indexes {
		indexes[i] = i
	}
	errs := persister.Each(indexes, func(i int) error {
		summary, err := d.Persister.Summary(ctx, d.key(states[i]))
		if err == nil {
			versions[i] = summary.Version()
		}
		return err
	})
	// If the deletion is still pending now, the group uses none of these versions. To use a state again,
	// the group must first create or reset the state, which changes the version.
	confirmed, err := callGroup[bool](d, func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
		return s.ConfirmShareRound(now, t, d.Group, pending.Round)
	})
	if !confirmed {
		return err
	}
	errs = persister.Each(indexes, func(i int) error {
		if errs[i] != nil {
			return errs[i]
		}
		return d.Persister.DeleteVersion(ctx, d.key(states[i]), versions[i])
	})
	d.invalidate(ctx, states, errs)
	noteFailures(failed, states, errs)
	deleted := slices.DeleteFunc(topicsOf(states), func(topic metadata.ID) bool { return failed[topic] != nil })
	if len(deleted) == 0 {
		return nil
	}
	_, err = d.CallGroup(func(s *group.Shard, now time.Time, t runtime.Ticket) runtime.Result {
		return s.FinishShareDeletion(now, t, d.Group, pending.Round, deleted)
	})
	return err
}
