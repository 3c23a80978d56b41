package node

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/replication/tier"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/web/console"
)

// bucketProbe says why a broker cannot read the bucket. Problem is empty if it can.
type bucketProbe struct {
	Broker  int32  `json:"broker"`
	Problem string `json:"problem,omitempty"`
}

var bucketProbeCall = rpc.Define[struct{}, bucketProbe]("bucketProbe")

// bucketProbeTimeout leaves a page of the console time for its other requests.
const bucketProbeTimeout = 2 * time.Second

// consoleBucket is nil without a bucket.
func (n *Node) consoleBucket(v *config.Values) *console.Bucket {
	url, err := remote.ParseURL(v.String("remote.storage.url"))
	if !v.HasBucket() || err != nil {
		return nil
	}
	name, _, _ := strings.Cut(url.String(), "?")
	return &console.Bucket{Name: name, Interval: v.Duration("remote.backup.interval.ms"), DescribesCluster: n.describesCluster, Problems: n.bucketProblems}
}

// bucketProblems asks all running brokers, because each has its own credentials and mounts. It leaves out brokers that do not respond,
// or that run an older release.
func (n *Node) bucketProblems(ctx context.Context) map[int32]string {
	ctx, cancel := context.WithTimeout(ctx, bucketProbeTimeout+time.Second/2)
	defer cancel()
	brokers := map[int32]struct{}{}
	for _, b := range n.image().Brokers() {
		if b.Active() {
			brokers[b.ID] = struct{}{}
		}
	}
	probes, _ := bucketProbeCall.AskEach(ctx, n.calls, brokers)
	problems := map[int32]string{}
	for _, p := range probes {
		if p.Problem != "" {
			problems[p.Broker] = p.Problem
		}
	}
	return problems
}

func (n *Node) probeBucket(ctx context.Context, _ struct{}) bucketProbe {
	return bucketProbe{n.id, n.bucketProblem(ctx)}
}

// bucketProblem reads the object that marks the bucket as this cluster's. That object is written before the first restore point.
func (n *Node) bucketProblem(ctx context.Context) string {
	if n.tier.store == nil {
		return "remote.storage.url is not set"
	}
	ctx, cancel := context.WithTimeout(ctx, bucketProbeTimeout)
	defer cancel()
	img := n.image()
	switch _, err := n.tier.store.Get(ctx, object.IDName(img.ClusterID), 0, 1); {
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
