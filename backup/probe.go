package backup

import (
	"context"
	"errors"
	"time"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/service"
	"github.com/gregor-broker/gregor/replication/tier"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// bucketProbe says why a broker cannot read the bucket. Problem is empty if it can.
type bucketProbe struct {
	Broker  int32  `json:"broker"`
	Problem string `json:"problem,omitempty"`
}

var bucketProbeCall = rpc.Define[struct{}, bucketProbe]("bucketProbe")

// bucketProbeTimeout leaves a page of the console time for its other requests.
const bucketProbeTimeout = 2 * time.Second

// Prober tells the console which brokers cannot read the bucket. Store is nil without remote.storage.url.
type Prober struct {
	Broker int32
	Store  remote.Store
	Image  func() *metadata.Image
	Calls  *rpc.Router
}

// Problems asks all running brokers, because each has its own credentials and mounts. It leaves out brokers that do not respond.
func (p Prober) Problems(ctx context.Context) map[int32]string {
	ctx, cancel := context.WithTimeout(ctx, bucketProbeTimeout+time.Second/2)
	defer cancel()
	probes, _ := bucketProbeCall.AskEach(ctx, p.Calls, service.RunningBrokers(p.Image()))
	problems := map[int32]string{}
	for _, probe := range probes {
		if probe.Problem != "" {
			problems[probe.Broker] = probe.Problem
		}
	}
	return problems
}

// Handle registers the call.
func (p Prober) Handle() {
	bucketProbeCall.Handle(p.Calls, rpc.Infallible(func(ctx context.Context, _ struct{}) bucketProbe { return bucketProbe{p.Broker, p.problem(ctx)} }))
}

// problem reads the object that marks the bucket as this cluster's. That object is written before the first restore point.
func (p Prober) problem(ctx context.Context) string {
	if p.Store == nil {
		return "remote.storage.url is not set"
	}
	ctx, cancel := context.WithTimeout(ctx, bucketProbeTimeout)
	defer cancel()
	img := p.Image()
	switch _, err := p.Store.Get(ctx, object.IDName(img.ClusterID), 0, 1); {
	case err == nil, errors.Is(err, remote.ErrNotFound) && img.Backup().Newest == "":
		return ""
	case errors.Is(err, remote.ErrNotFound):
		return tier.ErrWrongBucket.Error()
	case ctx.Err() != nil:
		return "no successful response within " + bucketProbeTimeout.String()
	default:
		return err.Error()
	}
}
