// Package reconcile repairs transactions on which the transaction coordinator and the partitions disagree.
//
// A transaction's state is in the coordinator's log, and its records and markers are in the logs of the
// partitions. These logs can end at different moments after a power cut, an unclean leader election or a restore,
// and at the cutover of a cluster link. For example, a partition may have an open transaction that the coordinator
// has lost, and would never end. This package collects the evidence from all brokers: the open transactions, the
// coordinators' histories, and the producers' last markers in each partition. Package txn decides from that
// evidence, and this package carries out the decision, which is called a verdict.
//
// At a cutover, the link calls [Reconciler.CollectEvidence], [Reconciler.EndAll] and [Reconciler.SendVerdict] while
// the clients wait. In a running cluster, two events start the same steps (repair.go):
//
//   - An inquiry (inquiry.go): a partition's leader asks the coordinators about an open transaction that it cannot
//     verify itself. It does so for each transaction that it has inherited from an earlier leadership, that stays
//     open for a long time, or that conflicts with a batch or a marker. Meanwhile, the [Gate] holds back writes to
//     that transaction.
//   - A recovery check (recovery_check.go), which exported names call a survey: a coordinator that was elected
//     without proof that its log is complete is compared with all partitions before it serves requests. Its
//     successors repeat the check until one check is complete.
//
// This package stores no state, so a broker may stop at any step. The partition's next leader then starts another
// inquiry.
//
// One goroutine runs the inquiries, and another runs the recovery checks. They take no other lock while they hold
// one of their own. Both serve all log directories, so they call partitions only through replication.InEachDir,
// which does not wait for a disk that hangs.
package reconcile

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/coordinator/txn/driver"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// The calls between brokers.
var (
	openCall        = rpc.DefineAs[partitionsRequest, observed](rpc.WrappedResult, "openTransactions")
	historyCall     = rpc.DefineAs[historyRequest, txn.History](rpc.WrappedResult, "transactionHistory")
	lastMarkersCall = rpc.DefineAs[partitionsRequest, []txn.Trail](rpc.WrappedResult, "lastMarkers")
	endCall         = rpc.DefineAs[endRequest, bool](rpc.WrappedResult, "endTransactions")
	verdictCall     = rpc.DefineAs[verdictRequest, bool](rpc.WrappedResult, "transactionVerdict")
	examineCall     = rpc.DefineAs[examineRequest, examined](rpc.WrappedResult, "examineTransactions")
	repairCall      = rpc.DefineAs[verdictRequest, appliedVerdict](rpc.WrappedResult, "repairTransactions")
	transactionCall = rpc.DefineAs[transactionRequest, transactionResponse](rpc.Question, "transaction")
)

// Options are the parts of the broker that a Reconciler works on.
type Options struct {
	Calls *rpc.Router
	Image func() *metadata.Image
	// Await returns once the metadata meets a condition.
	Await        func(context.Context, func(*metadata.Image) bool) error
	Partitions   *replication.Manager
	Transactions runtime.Caller[*txn.Shard]
	// Markers must have Gate as its gate.
	Markers *driver.Markers
	Gate    *Gate
	// SweepInterval is how often the coordinators are asked about transactions that stay open.
	SweepInterval time.Duration
	Log           zerolog.Logger
}

// Reconciler is one broker's part.
type Reconciler struct {
	o Options

	// ending is held from the check that a transaction is open until its marker is written. Otherwise
	// the marker of a second repair could end the producer's next transaction.
	ending              turns
	committed, aborted  atomic.Int64
	recoveryCheckWanted chan struct{}
	releases            sync.WaitGroup

	mu sync.Mutex
	// elections has this broker's last election for each shard.
	elections      map[int32]replication.LeadershipChange
	recoveryChecks map[int32]recoveryCheckRequest
	// missingSince and missingLast bound the period in which partitions could not be asked.
	missingSince, missingLast time.Time
}

// New registers the calls with which the brokers work together.
func New(o Options) *Reconciler {
	r := &Reconciler{o: o, recoveryCheckWanted: make(chan struct{}, 1), elections: map[int32]replication.LeadershipChange{}, recoveryChecks: map[int32]recoveryCheckRequest{}}
	openCall.Handle(o.Calls, r.openHere)
	historyCall.Handle(o.Calls, r.historyHere)
	lastMarkersCall.Handle(o.Calls, r.lastMarkersHere)
	endCall.Handle(o.Calls, r.endHere)
	verdictCall.Handle(o.Calls, r.takeVerdict)
	examineCall.Handle(o.Calls, r.examineHere)
	repairCall.Handle(o.Calls, r.takeRepair)
	transactionCall.Handle(o.Calls, r.findTransaction)
	return r
}

// Run makes inquiries and recovery checks until ctx ends.
func (r *Reconciler) Run(ctx context.Context) {
	var recoveryChecks sync.WaitGroup
	recoveryChecks.Go(func() { r.runRecoveryChecks(ctx) })
	r.runInquiries(ctx)
	recoveryChecks.Wait()
}

// Leadership must hear of a change before the transaction coordinator does. It does not block.
func (r *Reconciler) Leadership(c replication.LeadershipChange) {
	switch {
	case !c.Leader:
	case c.Partition.Topic() == metadata.TransactionsTopic:
		r.mu.Lock()
		defer r.mu.Unlock()
		r.elections[c.Partition.Index()] = c
	default:
		r.o.Gate.requestInquiry(c.Partition)
	}
}

// Repaired counts the markers that this broker wrote because a log had lost its end.
func (r *Reconciler) Repaired() (committed, aborted int64) {
	return r.committed.Load(), r.aborted.Load()
}

// turn is a lock that is held during I/O, so that whoever waits for it must be able to give up.
type turn chan struct{}

func newTurn() turn { return make(turn, 1) }

func (t turn) take(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t turn) end() { <-t }

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// The pause between two attempts doubles from firstPause to longestPause.
const (
	firstPause   = 10 * time.Millisecond
	longestPause = time.Second
)
