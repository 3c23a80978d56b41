// Package cutover does the part of `gregor follow` that concerns groups and transactions. While a
// link mirrors, it copies committed offsets. At the cutover it has package reconcile end the open transactions,
// and lowers the offsets that lie beyond the end of a log.
//
// The broker that coordinates the link calls the leaders of the partitions through package rpc. The
// package keeps no state between calls.
package cutover

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/coordinator/share/persister"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/coordinator/txn/reconcile"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/controller"
)

// The calls between brokers.
var (
	ownGroupsCall       = rpc.DefineAs[[]int32, []string](rpc.WrappedResult, "ownGroups")
	ownTransactionsCall = rpc.DefineAs[[]int32, follow.Own](rpc.WrappedResult, "ownTransactions")
	copyOffsetsCall     = rpc.DefineAs[copyRequest, bool](rpc.WrappedResult, "copyOffsets")
	lowerOffsetsCall    = rpc.DefineAs[lowerRequest, int](rpc.WrappedResult, "lowerOffsets")
	localGroupCall      = rpc.Define[localGroupRequest, follow.LocalGroup]("localGroup")
)

// shardTimeout bounds how long one shard holds up the others.
const shardTimeout = reconcile.ShardTimeout

// Options are the parts of the broker that a link works on.
type Options struct {
	Calls          *rpc.Router
	Controller     *controller.Controller
	Groups         *runtime.Runtime[*group.Shard]
	Transactions   *runtime.Runtime[*txn.Shard]
	Reconciler     *reconcile.Reconciler
	ShareStates    *runtime.Runtime[*share.Shard]
	SharePersister *persister.Persister
	// NewShareDriver returns the driver of a share group. onShard runs a handler on the group's shard.
	NewShareDriver func(groupID string, onShard func(runtime.Handler[*group.Shard]) (any, error)) ShareDriver
	// EnsureTopic creates a coordinator's topic unless it exists.
	EnsureTopic func(ctx context.Context, name string) error
}

// ShareDriver resets and deletes the states of one share group.
type ShareDriver interface {
	Reset(ctx context.Context, states []group.ShareState) ([]error, error)
	Delete(ctx context.Context, topics []metadata.ID) (map[metadata.ID]error, error)
}

// Coordinators implements follow.Coordinators.
type Coordinators struct{ Options }

// New registers the calls with which the brokers work together.
func New(o Options) *Coordinators {
	c := &Coordinators{o}
	ownGroupsCall.Handle(c.Calls, c.ownGroups)
	ownTransactionsCall.Handle(c.Calls, c.ownTransactions)
	copyOffsetsCall.Handle(c.Calls, c.copyOffsets)
	lowerOffsetsCall.Handle(c.Calls, c.lowerOffsetsHere)
	localGroupCall.Handle(c.Calls, c.localGroup)
	return c
}

// Own implements follow.Coordinators.
func (c *Coordinators) Own(ctx context.Context) (follow.Own, error) {
	img := c.Controller.Image()
	groups, err := ownGroupsCall.AskEach(ctx, c.Calls, reconcile.ShardsByLeader(img.Topic(metadata.OffsetsTopic)))
	if err != nil {
		return follow.Own{}, fmt.Errorf("listing groups: %w", err)
	}
	txns, err := ownTransactionsCall.AskEach(ctx, c.Calls, reconcile.ShardsByLeader(img.Topic(metadata.TransactionsTopic)))
	if err != nil {
		return follow.Own{}, fmt.Errorf("listing transactions: %w", err)
	}
	own := follow.Own{Groups: slices.Concat(groups...)}
	for _, of := range txns {
		own.TransactionalIDs, own.Open = append(own.TransactionalIDs, of.TransactionalIDs...), own.Open+of.Open
	}
	slices.Sort(own.Groups)
	slices.Sort(own.TransactionalIDs)
	return own, nil
}

func isTrial(name string) bool { return strings.HasPrefix(name, metadata.TrialPrefix) }

// keyed is a shard that tells what it has.
type keyed interface {
	runtime.Shard
	// Keys are those by which its contents were given to a partition.
	Keys() iter.Seq[string]
	// UnknownType is a type of records that it had to skip.
	UnknownType() (int16, bool)
}

func keysOf[S keyed](ctx context.Context, r *runtime.Runtime[S], shard int32) ([]string, error) {
	return reconcile.Look(ctx, r, shard, func(s S) []string { return slices.Collect(s.Keys()) })
}

func (c *Coordinators) ownGroups(ctx context.Context, shards []int32) (all []string, _ error) {
	for _, shard := range shards {
		groups, err := keysOf(ctx, c.Groups, shard)
		if err != nil {
			return nil, err
		}
		all = append(all, slices.DeleteFunc(groups, isTrial)...)
	}
	return all, nil
}

func (c *Coordinators) ownTransactions(ctx context.Context, shards []int32) (own follow.Own, _ error) {
	open := []string{txn.Ongoing.String(), txn.PrepareCommit.String(), txn.PrepareAbort.String()}
	for _, shard := range shards {
		v, err := runtime.Read(ctx, c.Transactions, shard, func(s *txn.Shard, now time.Time, t runtime.Ticket) runtime.Result {
			return s.List(now, t, txn.Filter{RunningFor: -1})
		})
		if err != nil {
			return own, err
		}
		for _, t := range v.([]kmsg.ListTransactionsResponseTransactionState) {
			if !isTrial(t.TransactionalID) {
				own.TransactionalIDs = append(own.TransactionalIDs, t.TransactionalID)
			}
			if slices.Contains(open, t.TransactionState) {
				own.Open++
			}
		}
	}
	return own, nil
}

// standbyReportTimeout is how long a report waits for the shards.
const standbyReportTimeout = time.Second

// Sleepers implements follow.Coordinators.
func (c *Coordinators) Sleepers(ctx context.Context) []follow.Sleeper {
	ctx, cancel := context.WithTimeout(ctx, standbyReportTimeout)
	defer cancel()
	img := c.Controller.Image()
	return slices.Concat(
		standbyShardsOf(ctx, c.Groups, img.Topic(metadata.OffsetsTopic)),
		standbyShardsOf(ctx, c.Transactions, img.Topic(metadata.TransactionsTopic)),
		standbyShardsOf(ctx, c.ShareStates, img.Topic(metadata.ShareStateTopic)),
	)
}

// standbyShardsOf reports on the standby shards of one coordinator. A shard that does not respond counts as having replayed
// nothing.
func standbyShardsOf[S keyed](ctx context.Context, r *runtime.Runtime[S], t *metadata.Topic) []follow.Sleeper {
	if t == nil || t.Shards == 0 {
		return nil
	}
	standby := r.Sleepers()
	out := make([]follow.Sleeper, len(standby))
	var calls sync.WaitGroup
	for i, shard := range slices.Sorted(maps.Keys(standby)) {
		calls.Go(func() {
			out[i], _ = reconcile.Look(ctx, r, shard, func(s S) follow.Sleeper {
				report := misplaced(s.Keys(), t, shard)
				report.Replayed = r.Sleepers()[shard].Replayed
				if kind, met := s.UnknownType(); met {
					report.Loss = fmt.Sprintf("it has records of type %d, which this release does not know", kind)
				}
				if groups, ok := any(s).(*group.Shard); ok {
					report.AbsentTopics = groups.AbsentTopics()
				}
				return report
			})
			out[i].Topic, out[i].Partition = t.Name, shard
			if err := standby[shard].Err; err != nil {
				out[i].Trouble = err.Error()
			}
		})
	}
	calls.Wait()
	return out
}

// misplaced finds, for either rule, the least key that would be looked for in another shard.
func misplaced(keys iter.Seq[string], t *metadata.Topic, shard int32) (s follow.Sleeper) {
	note := func(least *string, key string, unsigned bool) {
		if metadata.HashShard(key, t.Shards, unsigned) != shard && (*least == "" || key < *least) {
			*least = key
		}
	}
	trial := ""
	for key := range keys {
		note(&s.NotAsKafka, key, false)
		note(&s.NotUnsigned, key, true)
		if t.Name == metadata.OffsetsTopic && isTrial(key) && (trial == "" || key < trial) {
			trial = key
		}
	}
	if trial != "" {
		s.Loss = fmt.Sprintf("the group %q has a name that is for trying out here; delete it at the source", trial)
	}
	return s
}
