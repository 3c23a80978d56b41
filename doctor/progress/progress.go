// Package progress tells how far the long operations of a cluster have come: a first backup, an undelete, and a broker that catches up.
//
// On each broker, the goroutine of Run samples how many bytes are left. The time left follows from how fast that number shrinks, so it
// accounts for the records that producers add meanwhile.
package progress

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/adminhttp"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/internal/timeleft"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/service"
)

const (
	sampleInterval = 5 * time.Second
	// samplesPerLine keeps operations of less than a minute out of the log.
	samplesPerLine = 12
	// askTimeout is how long the doctor or a command waits for a broker.
	askTimeout = 2 * time.Second
)

// Backlogs returns the bytes that this broker has left, by the subject of each running operation. A subject with 0 says that this
// broker's part is done.
type Backlogs func() map[string]int64

// Tracker runs on each broker.
type Tracker struct {
	Sources map[timeleft.Kind]Backlogs
	Image   func() *metadata.Image
	Calls   *rpc.Router
	Log     zerolog.Logger

	// running belongs to the goroutine of Run.
	running map[timeleft.Name]*backlog
	latest  atomic.Pointer[timeleft.Operations]
}

// backlog is the history of this broker's part of one operation.
type backlog struct {
	meter   timeleft.Meter
	largest int64
	samples int
}

var progressCall = rpc.Define[struct{}, timeleft.Operations]("progress")

// Handle registers the tracker's call.
func (t *Tracker) Handle() {
	t.latest.Store(new(timeleft.Operations))
	progressCall.Handle(t.Calls, rpc.Infallible(func(context.Context, struct{}) timeleft.Operations { return *t.latest.Load() }))
}

// Run takes samples until ctx ends.
func (t *Tracker) Run(ctx context.Context) {
	for backoff.Sleep(ctx, sampleInterval) == nil {
		t.sample(time.Now())
	}
}

func (t *Tracker) sample(now time.Time) {
	var operations timeleft.Operations
	running := map[timeleft.Name]*backlog{}
	for _, kind := range slices.Sorted(maps.Keys(t.Sources)) {
		left := t.Sources[kind]()
		for _, subject := range slices.Sorted(maps.Keys(left)) {
			name := timeleft.Name{Kind: kind, Subject: subject}
			b := cmp.Or(t.running[name], new(backlog))
			running[name] = b
			o := b.note(name, now, left[subject])
			operations = append(operations, o)
			if b.samples%samplesPerLine == 0 && o.BytesLeft > 0 {
				t.log(o)
			}
		}
	}
	t.running = running
	t.latest.Store(&operations)
}

func (b *backlog) note(name timeleft.Name, now time.Time, left int64) timeleft.Operation {
	b.samples++
	b.largest = max(b.largest, left)
	b.meter.NoteLeft(now, left)
	o := timeleft.Operation{Name: name, BytesDone: b.largest - left, BytesLeft: left}
	if left > 0 {
		o.SecondsLeft = b.meter.SecondsFor(left)
	}
	return o
}

func (t *Tracker) log(o timeleft.Operation) {
	figures := func(e *zerolog.Event) { e.Int64("bytes_left", o.BytesLeft).Int64("seconds_left", o.SecondsLeft) }
	switch o.Kind {
	case timeleft.Backup:
		t.Log.Info().Func(figures).Msg("uploading records that no restore point has yet")
	case timeleft.CatchUp:
		t.Log.Info().Str("follower", o.Subject).Func(figures).Msg("a follower is catching up with this broker")
	case timeleft.Undelete: // the download logs its own progress, as in a restore
	}
}

// InCluster sums up the parts of the running brokers. It leaves out brokers that do not respond.
func (t *Tracker) InCluster(ctx context.Context) timeleft.Operations {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	responses, _ := progressCall.AskEach(ctx, t.Calls, service.RunningBrokers(t.Image()))
	all := timeleft.Operations{}
	for _, part := range slices.Concat(responses...) {
		all = all.Add(part)
	}
	return slices.DeleteFunc(all, func(o timeleft.Operation) bool { return o.BytesLeft == 0 })
}

// Offer has the route that commands poll while they wait.
func (t *Tracker) Offer() service.Offer {
	serve := func(r *http.Request, _ auth.Requester) (any, error) { return t.InCluster(r.Context()), nil }
	return service.Offer{Routes: map[string]http.Handler{"GET " + timeleft.Path: adminhttp.Command(serve)}}
}
