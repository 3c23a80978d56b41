package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// This file is how a request waits for cold records. The cache gives its memory to whoever waits, so a request says that it does.

// Pending is the error of a read that needs data from the bucket, or a sync. The work goes on without the caller, who must read again: after
// Done is closed (see Await), when its Watch is ready, or when its function from OnReadable is called. A caller that does not know
// Pending passes on the retriable error REQUEST_TIMED_OUT.
type Pending struct {
	// Done is closed when another try is worthwhile. That try may be Pending again.
	Done <-chan struct{}
	// Load is nil if ReadOptions.OnlyLoaded has kept the read from starting a load. Done is then nil too.
	Load ColdLoad
	// Bytes is about how many bytes of records are being loaded.
	Bytes int
	// Number identifies a load of records, and is higher for a later load. It is 0 for a search.
	Number int64
	// Overdue says that the load may hang, so the request keeps no room for its records.
	Overdue bool
}

// ColdLoad is a load from the bucket. Between Join and Leave, the cache does not give the load up, and keeps its result.
type ColdLoad interface {
	Join()
	Leave()
}

func (*Pending) Error() string { return "the data is still being loaded from the bucket or synced" }
func (*Pending) Unwrap() error { return kerr.RequestTimedOut }

// IsPending reports whether err is a Pending.
func IsPending(err error) bool {
	_, pending := errors.AsType[*Pending](err)
	return pending
}

// ErrColdRead is the KAFKA_STORAGE_ERROR of a read that the bucket could not serve. No other broker would do better, and clients retry
// this error without a pause, so a fetch reports it only when its wait is over.
var ErrColdRead = fmt.Errorf("%w", kerr.KafkaStorageError)

// Await repeats try until its error is no Pending, or ctx ends. It returns the last error. The caller must hold no lock (rule T5).
// Each try must ask the same, because another offset or time starts another load.
func Await(ctx context.Context, try func() error) error {
	var wait ColdWait
	defer wait.End()
	for {
		wait.BeginPass()
		err := try()
		pending, ok := errors.AsType[*Pending](err)
		if !ok {
			return err
		}
		wait.Add(nil, 0, new(ColdAsk), err)
		wait.BeforeSleep()
		select {
		case <-pending.Done:
		case <-ctx.Done():
			return err
		}
	}
}

const (
	// MissedWait is how long a fetch waits for missed records, even if its maximum wait is shorter or other partitions have records.
	// Otherwise a consumer that is slower than the turnover of the cache would never get them.
	MissedWait = 5 * time.Second
	// mostLoadsOfRequest keeps a request with thousands of tiny partitions from taking all workers for seconds.
	mostLoadsOfRequest = 128
)

// ColdAsk is what a consumer remembers between its requests of cold records that it has asked for and not got. If it then finds another
// load of these records pending, it has missed them: the cache has given them up before the consumer returned. The cache cannot tell
// that itself, because it does not know which of several consumers it has served.
type ColdAsk struct {
	// first and last are the numbers of the first and the last load that were pending at the offset.
	offset, first, last int64
}

// Turn returns ReadOptions.ColdTurn for a read at an offset.
func (a ColdAsk) Turn(offset int64) int64 {
	if offset != a.offset {
		return 0
	}
	return a.first
}

// ColdWait is the loads that one request waits for. The request passes over its partitions, sleeps, and passes over them again. The
// zero value is ready to use, and a request without cold records allocates nothing.
type ColdWait struct {
	// joined has the loads of this pass from the index pass on, after those of the pass before.
	joined []ColdLoad
	pass   int
	// loads and bytes count the loads of this pass that are not overdue.
	loads, bytes int
	slept        bool
	// missed is the partition whose missed records were asked for first, at the turn of its ColdAsk.
	missed        *Partition
	turn          int64
	missedPending bool
}

// BeginPass comes before the first read of each pass.
func (w *ColdWait) BeginPass() {
	w.leaveEarlierPass()
	w.pass, w.loads, w.bytes, w.missedPending = len(w.joined), 0, 0, false
}

// MayLoad reports whether the next read may start a load, if the response can take bytesLeft more bytes. A request loads
// about as much as its response can take.
func (w *ColdWait) MayLoad(bytesLeft int) bool {
	return w.loads == 0 || w.bytes < bytesLeft && w.loads < mostLoadsOfRequest
}

// Add reports whether the error of a read at an offset is Pending. It then joins the load, and notes the load in ask.
func (w *ColdWait) Add(p *Partition, offset int64, ask *ColdAsk, err error) bool {
	pending, ok := errors.AsType[*Pending](err)
	if !ok || pending.Load == nil {
		return ok
	}
	pending.Load.Join()
	if w.joined = append(w.joined, pending.Load); !pending.Overdue {
		w.loads, w.bytes = w.loads+1, w.bytes+pending.Bytes
	}
	if pending.Number == 0 {
		return true
	}
	turn := ask.Turn(offset)
	if turn != 0 && pending.Number != ask.last && !w.slept && (w.missed == nil || turn < w.turn) {
		w.missed, w.turn = p, turn
	}
	*ask = ColdAsk{offset: offset, first: cmp.Or(turn, pending.Number), last: pending.Number}
	w.missedPending = w.missedPending || p != nil && p == w.missed
	return true
}

// Missed reports whether the request has to wait for missed records, and whether this pass has found them still pending. It waits for
// one partition only, so that it never holds memory while it waits for more.
func (w *ColdWait) Missed() (missed, pending bool) { return w.missed != nil, w.missedPending }

// BeforeSleep leaves the loads that this pass has not found pending.
func (w *ColdWait) BeforeSleep() {
	w.leaveEarlierPass()
	w.slept = true
}

// End leaves all loads, and prepares for the next request.
func (w *ColdWait) End() {
	w.pass = len(w.joined)
	w.leaveEarlierPass()
	*w = ColdWait{joined: w.joined}
}

func (w *ColdWait) leaveEarlierPass() {
	if w.pass == 0 {
		return
	}
	for _, load := range w.joined[:w.pass] {
		load.Leave()
	}
	w.joined, w.pass = slices.Delete(w.joined, 0, w.pass), 0
}
