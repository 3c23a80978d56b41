package liveness

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

var (
	heartbeatCall = rpc.DefineAs[heartbeat, heartbeatResponse](rpc.Question, "heartbeat")
	observeCall   = rpc.DefineAs[observeRequest, report](rpc.Question, "observe")
)

// identity names one process of a node.
type identity struct {
	ID          int32       `json:"id"`
	Incarnation metadata.ID `json:"incarnation"`
}

// metadataStatus is what a node tells another node about its own metadata.
type metadataStatus struct {
	// Revision is that of the last change.
	Revision int64 `json:"revision,omitempty"`
	// FailedAt is a revision at which the other node is declared failed or fenced, or 0.
	FailedAt int64 `json:"failedAt,omitempty"`
}

type heartbeat struct {
	From identity `json:"from"`
	To   identity `json:"to"`
	metadataStatus
	// Fence names the controller's election, and LimitMs is the silence that the sender tolerates. Both
	// are 0 if the sender does not decide about the receiver.
	Fence   int64 `json:"fence,omitempty"`
	LimitMs int64 `json:"limitMs,omitempty"`
	// Echo is the Clock of the last response that the sender got. The time at which a heartbeat is read
	// proves nothing, because the heartbeat may have waited in the socket of a frozen process.
	Echo time.Duration `json:"echo,omitempty"`
}

type heartbeatResponse struct {
	// Stranger says that another process is at the address.
	Stranger bool `json:"stranger,omitempty"`
	metadataStatus
	// Clock is the age of the responding process. It is 0 if the process does not take part.
	Clock time.Duration `json:"clock,omitempty"`
	// Pause is the longest time for which the process has recently stood still.
	Pause time.Duration `json:"pause,omitempty"`
	// Stalled says that a metadata write of the process stalls.
	Stalled bool `json:"stalled,omitempty"`
	// SilentLeaders are the brokers from which the fetchers of the process get nothing.
	SilentLeaders []int32 `json:"silentLeaders,omitempty"`
}

// observeRequest asks a second observer to send heartbeats to a process for some time.
type observeRequest struct {
	Process identity `json:"process"`
	WaitMs  int64    `json:"waitMs"`
}

// report is what a second observer found. The zero value says nothing.
type report struct {
	Heard  bool `json:"heard,omitempty"`
	Missed bool `json:"missed,omitempty"`
}

// Register adds the handlers of the detector's calls. They use no disk and no lock of a partition.
func (m *Monitor) Register(calls *rpc.Router) {
	heartbeatCall.Handle(calls, rpc.Infallible(m.handleHeartbeat))
	observeCall.Handle(calls, rpc.Infallible(m.observe))
}

func (m *Monitor) handleHeartbeat(_ context.Context, h heartbeat) heartbeatResponse {
	if h.To != m.self {
		return heartbeatResponse{Stranger: true}
	}
	t, img := m.timing(), m.o.Controller.Image()
	r := heartbeatResponse{metadataStatus: m.metadataStatusFor(img, h.From)}
	if t.timeout == 0 {
		return r
	}
	r.Clock, r.Stalled = m.clock(), m.o.Stalled()
	if h.Fence != 0 {
		r.SilentLeaders = m.o.SilentLeaders(t.link())
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.own.heard(h.metadataStatus)
	m.own.watchedBy(h, r.Clock, img.ControllerID() == m.self.ID)
	m.publish(img)
	r.Pause = m.lateness.recentPause()
	return r
}

func (m *Monitor) metadataStatusFor(img *metadata.Image, other identity) metadataStatus {
	n := metadataStatus{Revision: img.ChangedAt()}
	if b := img.Broker(other.ID); b != nil && b.Incarnation == other.Incarnation && (b.Failed || b.Fenced) {
		n.FailedAt = b.Revision
	}
	return n
}

// exchange sends a heartbeat. A node that rejects the call has responded too.
func (m *Monitor) exchange(ctx context.Context, h heartbeat) (r heartbeatResponse, responded bool) {
	r, err := heartbeatCall.Ask(ctx, m.o.Calls, h.To.ID, h)
	var rejection *kerr.Error
	return r, err == nil && !r.Stranger || errors.As(err, &rejection)
}

// observeSteps divides a second observer's wait, so that its own pause counts as one step at most.
const observeSteps = 4

func (m *Monitor) observe(ctx context.Context, q observeRequest) report {
	img := m.o.Controller.Image()
	b := img.Broker(q.Process.ID)
	if (b == nil || b.Incarnation != q.Process.Incarnation) && q.Process != controllerOf(img) {
		return report{} // this node does not know where the process is
	}
	step := max(time.Duration(min(q.WaitMs, m.o.SessionTimeout.Milliseconds()))*time.Millisecond/observeSteps, time.Millisecond)
	trying, stop := context.WithCancel(ctx)
	defer stop()
	heard := make(chan bool, 1)
	go func() {
		h := heartbeat{From: m.self, To: q.Process, metadataStatus: m.metadataStatusFor(img, q.Process)}
		for {
			if _, ok := m.exchange(trying, h); ok || backoff.Sleep(trying, step) != nil {
				heard <- ok
				stop()
				return
			}
		}
	}()
	for range observeSteps {
		_ = backoff.Sleep(trying, step)
	}
	stop()
	ok := <-heard
	return report{Heard: ok, Missed: !ok && ctx.Err() == nil}
}

func controllerOf(img *metadata.Image) identity {
	return identity{img.ControllerID(), img.ControllerIncarnation()}
}
