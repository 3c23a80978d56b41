package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// A move to another bucket pauses the writes, so that both buckets are equal while the brokers restart with the new URL.
//
// A pause waits for no upload. Once a broker knows of the pause, an object that it finishes enters no tier key, and the changed state
// keeps the coordinator from completing a restore point. So the cluster needs no object that the bucket gets after Pause has returned.

var errPaused = errors.New("writes to the bucket are paused until you run gregor tier resume")

// whyReadOnly returns nil if a cluster may change its bucket.
func whyReadOnly(s metadata.BackupState) error {
	switch {
	case s.Foreign():
		return errReadOnly
	case s.Paused:
		return errPaused
	}
	return nil
}

var pauseCall = rpc.Define[pauseRequest, struct{}]("bucketPause")

// pauseRequest asks a broker for confirmation. Its zero value only asks whether the broker's release knows pauses.
type pauseRequest struct {
	// Revision is that of a state which the broker must know.
	Revision int64 `json:"revision,omitempty"`
	// Probe, unless it is 0, is the number of an object that the broker must find in its bucket.
	Probe uint32 `json:"probe,omitempty"`
}

func (s *Service) probeName(number uint32) string {
	return fmt.Sprint(s.o.Cluster.Image().ClusterID, "/probe-", number)
}

func (s *Service) handlePause(ctx context.Context, q pauseRequest) (struct{}, error) {
	err := s.o.Cluster.Await(ctx, func(img *metadata.Image) bool { return img.Backup().Revision >= q.Revision })
	if err != nil || q.Probe == 0 {
		return struct{}{}, err
	}
	if _, err = s.o.Bucket.Get(ctx, s.probeName(q.Probe), 0, 1); errors.Is(err, remote.ErrNotFound) {
		err = errors.New("it uses another bucket than the broker that got the command; restart all brokers with the same remote.storage.url")
	}
	return struct{}{}, err
}

// confirm asks all brokers that can lead partitions.
func (s *Service) confirm(ctx context.Context, q pauseRequest) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	requests := map[int32]pauseRequest{}
	for _, b := range s.o.Cluster.Image().Brokers() {
		if !b.Fenced {
			requests[b.ID] = q
		}
	}
	_, err := pauseCall.AskEach(ctx, s.o.Calls, requests)
	if errors.Is(err, rpc.ErrUnknownCall) {
		return fmt.Errorf("a broker has no remote.storage.url: %w", err)
	}
	return err
}

// setPaused returns when all brokers know the new state.
func (s *Service) setPaused(ctx context.Context, paused bool) error {
	err := s.changeState(ctx, func(state *metadata.BackupState) error {
		switch {
		case state.TakeOver:
			return errors.New("the cluster is taking the bucket over; repeat the command after its next restore point")
		case state.Foreign():
			return errReadOnly
		}
		state.Paused = paused
		return nil
	})
	if err != nil {
		return err
	}
	s.o.Log.Info().Bool("paused", paused).Msg("an operator has paused or resumed the writes to the bucket")
	state, err := readState(ctx, s.o.Metadata)
	if err == nil {
		err = s.confirm(ctx, pauseRequest{Revision: state.Revision})
	}
	if err != nil {
		return fmt.Errorf("the change is stored, but not all brokers have confirmed it, so repeat the command: %w", err)
	}
	return nil
}

// Pause stops all uploads to the bucket and all deletions from it, also across restarts.
func (s *Service) Pause(ctx context.Context) error {
	if err := s.confirm(ctx, pauseRequest{}); err != nil {
		return err
	}
	return s.setPaused(ctx, true)
}

// Resume ends a pause, if all brokers use one bucket that has all objects which the cluster needs.
func (s *Service) Resume(ctx context.Context) error {
	state, err := readState(ctx, s.o.Metadata)
	if err != nil {
		return err
	}
	if state.Paused {
		if err = s.findAllObjects(ctx); isDamage(err) {
			err = fmt.Errorf("%w; copy the missing objects, or run gregor tier take-over if they are lost", err)
		} else if err == nil {
			err = s.checkSameBucket(ctx)
		}
	}
	if err != nil {
		return fmt.Errorf("the writes stay paused: %w", err)
	}
	return s.setPaused(ctx, false)
}

// findAllObjects looks for the newest restore point, its bundles, and the objects of the tier keys that name no loss.
func (s *Service) findAllObjects(ctx context.Context) error {
	img := s.o.Cluster.Image()
	if newest := img.Backup().Newest; newest != "" {
		if err := object.CheckID(ctx, s.o.Bucket, img.ClusterID); err != nil {
			return err
		}
		p, err := readPoint(ctx, s.o.Bucket, img.ClusterID, newest)
		if err == nil {
			err = lookUp(ctx, s.o.Bucket, img.ClusterID, p.Bundles)
		}
		if err != nil {
			return err
		}
	}
	losses, err := findLosses(ctx, s.o.Bucket, img, s.o.Verify)
	for _, l := range losses {
		if l.why != nil && l.key.LostEnd <= l.key.Start { // a key may be Damaged just because a consumer has missed the object
			return l.why
		}
	}
	return err
}

// checkSameBucket has all brokers look for a new object. Their URLs prove nothing, because endpoints and mounts may differ between machines.
func (s *Service) checkSameBucket(ctx context.Context) error {
	q := pauseRequest{Probe: rand.Uint32() | 1}
	if err := putChecked(ctx, s.o.Bucket, s.probeName(q.Probe), []byte("\n")); err != nil {
		return err
	}
	return errors.Join(s.confirm(ctx, q), s.o.Bucket.Delete(context.WithoutCancel(ctx), s.probeName(q.Probe)))
}
