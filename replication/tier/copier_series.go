package tier

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
)

// series is a new, whole copy of a backed-up partition. The key keeps the former series until this one has caught up, so that the
// bucket always has a usable copy. The gaps that the log has are harmless here: the cleaner keeps each tombstone and marker that the
// series has yet to copy, so the series gets it if it got a record that it cancels.
type series struct {
	// key is what the series has so far.
	key   metadata.Tier
	epoch int32
	// target is the last stable offset when the series began.
	target  int64
	release func()
	// storedBytes is key.Bytes for other goroutines than the upload.
	storedBytes atomic.Int64
}

// dropSeries ends the series that is under way. The caller holds Copier.mu, and no other upload is running.
func (part *partition) dropSeries() {
	if part.series != nil {
		part.series.release()
	}
	part.series, part.wantsSeries = nil, ""
}

// continuesCopy is Led.ContinuesTier, and false for a backup from before the log started over. Unlike Led.CutTo, that outlasts the leader.
func continuesCopy(led replication.Led) bool {
	return led.ContinuesTier() && !object.BackedUpBefore(led.Key, min(led.Log.OriginEpoch(), led.Epoch))
}

// seriesFor returns the series that is under way, and begins one if the partition needs it.
func (c *Copier) seriesFor(part *partition, led replication.Led) *series {
	cfg := led.Log.Config()
	c.mu.Lock()
	defer c.mu.Unlock()
	s, why := part.series, part.wantsSeries
	switch {
	case !cfg.Remote.BackedUp:
		part.dropSeries()
		return nil
	case s != nil && s.epoch == led.Epoch && s.key.Compacted == cfg.Compact:
		return s
	case !led.ContinuesTier() && led.Key.Compacted != cfg.Compact:
		why = "cleanup.policy has changed"
	case !continuesCopy(led):
		why = "the log no longer continues the copy"
	case why == "" && (hasObjects(led.Key) || !cfg.Compact && (led.Key == nil || !led.Key.Compacted)):
		part.dropSeries()
		return nil
	}
	part.dropSeries()
	if hasObjects(led.Key) {
		c.o.Log.Info().Stringer("partition", part.p.TopicPartition()).Str("reason", why).Msg("copying the whole partition to the bucket again")
	}
	s = &series{key: raised(c.newSeries(part.p, led), led, led.Start), epoch: led.Epoch, target: led.Stable}
	s.key.Compacted, s.release = cfg.Compact, part.p.KeepRemovalsForCopy(led.Start)
	part.series, part.wantsSeries = s, why
	return s
}

// continueSeries uploads the next object of a series, and moves the key to the series once that has caught up.
func (c *Copier) continueSeries(ctx context.Context, part *partition, led replication.Led, s *series) error {
	if s.key = raised(s.key, led, led.Start); s.key.End < max(s.target, led.Log.CleanedBelow()) {
		f, err := c.upload(ctx, part, led, s.key, nil, led.Stable, false)
		switch {
		case errors.Is(err, errLostList):
			s.epoch = -1 // so that the next attempt begins again
			return err
		case errors.Is(err, errNoBatches):
			// A new leader's stable offset can be below what it has cleaned, until its followers have fetched.
			return fmt.Errorf("%w: the log has no committed batch from offset %d on", kerr.OffsetNotAvailable, s.key.End)
		case err != nil:
			return err
		}
		s.key, part.stored = with(s.key, f.Self()), nil
		s.storedBytes.Store(s.key.Bytes)
		s.release = part.p.KeepRemovalsForCopy(s.key.End)
		if s.key.End < max(s.target, led.Log.CleanedBelow()) {
			return nil
		}
	}
	err := c.alter(ctx, part.p, led.Epoch, func(now replication.Led) (metadata.Tier, bool) {
		fits := now.Log.Config().Remote.BackedUp && (now.Key == nil || !now.Key.Tiered && now.Key.Series <= s.key.Series)
		return s.key, fits && s.key.ContinuedBy(now.Log.LogEndOffset(), now.Log.EpochAt(s.key.End-1))
	})
	if err == nil {
		part.p.ForgetCut(led.CutTo)
	}
	if err == nil || superseded(err) {
		c.mu.Lock()
		part.dropSeries()
		part.waitingSince = time.Time{}
		c.mu.Unlock()
	}
	return err
}
