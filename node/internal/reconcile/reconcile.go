// Package reconcile makes transactions agree with their partitions after logs ended at different moments:
// after a power cut, an unclean election or a restore, and at the cutover of a cluster link. It collects
// the evidence from all brokers, and carries out what package txn decides.
//
// A link calls [Reconciler.CollectEvidence], [Reconciler.EndAll] and [Reconciler.SendVerdict] while its
// clients wait. In a running cluster the same steps (repair.go) have two causes:
//
//   - A partition's leader doubts an open transaction, and asks the coordinators (inquiry.go). The leader
//     doubts every transaction that it inherited from an earlier leadership, that stays open for long, or
//     that a batch or marker does not fit. Meanwhile the [Gate] holds back writes to these transactions.
//   - A coordinator was elected without proof that its log is complete, and surveys all partitions
//     before it serves requests (survey.go). So do its successors, until a survey is complete.
//
// Nothing is stored, so a broker may stop at any step: the partition's next leader doubts the transaction again.
// One goroutine runs the inquiries, and one runs the surveys. Their locks are leaves in the lock order.
// They serve all log directories, so they call partitions only through replication.InEachDir.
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
	openCall        = rpc.DefineAs[partitionsQuestion, observed](rpc.WrappedResult, "openTransactions")
	historyCall     = rpc.DefineAs[historyQuestion, txn.History](rpc.WrappedResult, "transactionHistory")
	trailsCall      = rpc.DefineAs[partitionsQuestion, []txn.Trail](rpc.WrappedResult, "lastMarkers")
	endCall         = rpc.DefineAs[endQuestion, bool](rpc.WrappedResult, "endTransactions")
	verdictCall     = rpc.DefineAs[verdictQuestion, bool](rpc.WrappedResult, "transactionVerdict")
	examineCall     = rpc.DefineAs[examineQuestion, examined](rpc.WrappedResult, "examineTransactions")
	repairCall      = rpc.DefineAs[verdictQuestion, settled](rpc.WrappedResult, "repairTransactions")
	transactionCall = rpc.DefineAs[transactionQuestion, transactionAnswer](rpc.ErrorInResult, "transaction")
)

// Options are the parts of the broker that a Reconciler works on.
type Options struct {
	NodeID int32
	Calls  *rpc.Router
	Image  func() *metadata.Image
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
	ending             turns
	committed, aborted atomic.Int64
	surveyWanted       chan struct{}
	releases           sync.WaitGroup

	mu sync.Mutex
	// elections has this broker's last election for each shard.
	elections map[int32]replication.LeadershipChange
	surveys   map[int32]surveyRequest
	// missingSince and missingLast bound the period in which partitions could not be asked.
	missingSince, missingLast time.Time
}

// New registers the calls with which the brokers work together.
func New(o Options) *Reconciler {
	r := &Reconciler{o: o, surveyWanted: make(chan struct{}, 1), elections: map[int32]replication.LeadershipChange{}, surveys: map[int32]surveyRequest{}}
	openCall.Handle(o.Calls, r.openHere)
	historyCall.Handle(o.Calls, r.historyHere)
	trailsCall.Handle(o.Calls, r.trailsHere)
	endCall.Handle(o.Calls, r.endHere)
	verdictCall.Handle(o.Calls, r.takeVerdict)
	examineCall.Handle(o.Calls, r.examineHere)
	repairCall.Handle(o.Calls, r.takeRepair)
	transactionCall.Handle(o.Calls, r.findTransaction)
	return r
}

// Run makes inquiries and surveys until ctx ends.
func (r *Reconciler) Run(ctx context.Context) {
	var surveys sync.WaitGroup
	surveys.Go(func() { r.runSurveys(ctx) })
	r.runInquiries(ctx)
	surveys.Wait()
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
		r.o.Gate.doubt(c.Partition)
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
