package backup

import (
	"context"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/service"
)

// maxMissedPoints is how many restore points in a row a coordinator may miss before another broker takes its place.
const maxMissedPoints = 3

// progressCall asks the coordinator whether its restore point is late only because of a backlog of bundles, or a take-over's verification.
var progressCall = rpc.Define[struct{}, bool]("backupProgress")

// coordinatorOf returns the backup coordinator, or -1 if no broker is active.
func coordinatorOf(img *metadata.Image) int32 {
	s := img.Backup()
	if b := img.Broker(s.Deputy); b != nil && b.Epoch == s.DeputyEpoch && b.Active() && service.Healthy(b) {
		return b.ID
	}
	return service.Choose(img, service.Healthy)
}

// standBy makes this broker the coordinator if the coordinator writes no restore point although this broker can use the bucket. The
// coordinator may lack its mount, its credentials or remote.storage.url.
func (s *Service) standBy(ctx context.Context) {
	timeout := maxMissedPoints * min(max(s.o.Config.Duration("remote.backup.interval.ms"), bundleTimeout), 365*24*time.Hour)
	for {
		before := s.o.Cluster.Image()
		if backoff.Sleep(ctx, timeout) != nil {
			return
		}
		if err := s.replaceCoordinator(ctx, before); err != nil && ctx.Err() == nil {
			s.o.Log.Warn().Err(err).Msg("the backup coordinator writes no restore points, and this broker cannot take its place")
		}
	}
}

// replaceCoordinator does nothing if the coordinator or the newest restore point has changed since an image.
func (s *Service) replaceCoordinator(ctx context.Context, before *metadata.Image) error {
	img, failing := s.o.Cluster.Image(), coordinatorOf(before)
	if !wantsPoints(before) || !wantsPoints(img) {
		return nil
	}
	// A full bucket is full for all brokers.
	stuck := func(state metadata.BackupState) bool {
		was := before.Backup()
		return state.Newest == was.Newest && state.DeputyEpoch == was.DeputyEpoch && state.FullMs == was.FullMs
	}
	self := img.Broker(s.o.NodeID)
	if !stuck(img.Backup()) || coordinatorOf(img) != failing || failing == s.o.NodeID || self == nil || !service.Healthy(self) {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if progress, _ := progressCall.Ask(asking, s.o.Calls, failing, struct{}{}); progress { // no response is no progress
		return nil
	}
	if err := s.o.Verify(ctx); err != nil {
		return err
	}
	if err := s.o.Mark(ctx); err != nil {
		return err
	}
	state, err := readState(ctx, s.o.Metadata)
	if err != nil || !stuck(state) {
		return err
	}
	state.Deputy, state.DeputyEpoch = self.ID, self.Epoch
	if _, err = s.store(ctx, state); err == nil {
		s.o.Log.Warn().Int32("broker", failing).Msg("this broker replaces a backup coordinator that writes no restore points; that broker's log says why")
	}
	return err
}
