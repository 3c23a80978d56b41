package follow

import (
	"context"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

const (
	// monitorEvery is how often a broker checks the mirror partitions that it leads.
	monitorEvery = time.Second
	// routePause is the least time between two routings, each of which looks at all replicas here.
	routePause = 10 * time.Millisecond
	// refreshEvery is how often a broker asks for the source's metadata without a reason. With a reason
	// it waits for leastRefreshPause, and twice as long each time that the reason is still there.
	refreshEvery      = 30 * time.Second
	leastRefreshPause = 50 * time.Millisecond
	mostRefreshPause  = time.Second
	// stuckAfter is how long a shadow stands behind the source without an error until it is looked into.
	stuckAfter = 2 * time.Second
	// rateWindow is the number of samples over which monitorMirrors averages the rate.
	rateWindow = 5
)

// led is the shadows that a broker leads.
type led struct {
	mirrors          []replication.Shadow
	bytesPerSecond   int64
	firstCopySeconds int64
}

func (n *session) watchImage(ctx context.Context) {
	var seen *metadata.Image
	for n.o.Cluster.Await(ctx, func(img *metadata.Image) bool { return img != seen }) == nil && ctx.Err() == nil {
		seen = n.o.Cluster.Image()
		token(n.reroute)
		token(n.resumed.wake)
	}
}

// watchSource keeps up with who leads at the source.
func (n *session) watchSource(ctx context.Context) {
	due := time.NewTicker(refreshEvery)
	defer due.Stop()
	pause := backoff.Backoff{First: leastRefreshPause, Longest: mostRefreshPause}
	for {
		rested := time.Now()
		select {
		case <-n.source.Stale():
		case <-n.unknown:
		case <-due.C:
		case <-ctx.Done():
			return
		}
		if _, link := n.link(); !link.Copies() {
			continue
		}
		if time.Since(rested) > 2*mostRefreshPause {
			pause.Reset()
		}
		if _, err := n.source.Refresh(ctx); err != nil && ctx.Err() == nil {
			n.log.Debug().Err(err).Msg("no metadata of the source")
		}
		token(n.reroute)
		_ = pause.Wait(ctx)
	}
}

// copy routes the shadows that this broker leads. What may wait for others runs beside it.
func (n *session) copy(ctx context.Context) {
	monitorDone := make(chan struct{})
	go func() {
		defer close(monitorDone)
		n.monitorMirrors(ctx)
	}()
	defer func() { <-monitorDone }()
	for backoff.Sleep(ctx, routePause) == nil {
		select {
		case <-n.reroute:
		case <-ctx.Done():
			return
		}
		img, view := n.o.Cluster.Image(), n.source.View()
		n.copier.Route(func(id metadata.PartitionID) int32 {
			p, known := partitionIn(view, id)
			if known && p.Leader >= 0 {
				return p.Leader
			}
			if t := img.TopicByID(id.Topic); t != nil && !t.Gone {
				token(n.unknown)
			}
			return metadata.NoLeader
		})
	}
}

// monitorMirrors periodically checks the mirror partitions that this broker leads.
func (n *session) monitorMirrors(ctx context.Context) {
	type sample struct {
		at    time.Time
		bytes int64
	}
	var samples []sample
	var firstCopy firstCopyMeter
	due := time.NewTicker(monitorEvery)
	defer due.Stop()
	stood := map[metadata.PartitionID]int64{}
	for {
		select {
		case <-due.C:
			samples = append(samples[max(0, len(samples)-rateWindow):], sample{time.Now(), n.o.Partitions.SourceStats().Bytes})
			token(n.reroute) // a log that could not be opened, or a directory that hung, is no news in the metadata
		case <-n.copier.News():
		case <-ctx.Done():
			return
		}
		now := &led{mirrors: n.copier.Shadows()}
		now.firstCopySeconds = firstCopy.secondsLeft(time.Now(), now.mirrors)
		if len(samples) > 1 {
			first, last := samples[0], samples[len(samples)-1]
			now.bytesPerSecond = int64(float64(last.bytes-first.bytes) / max(last.at.Sub(first.at), monitorEvery).Seconds())
		}
		n.led.Store(now)
		n.raiseWanted(ctx, now.mirrors)
		stood = n.skipGaps(ctx, now.mirrors, stood)
	}
}

func (n *session) raiseWanted(ctx context.Context, mirrors []replication.Shadow) {
	var raises []metadata.EpochRaise
	for _, s := range mirrors {
		if s.WantsEpoch > s.LeaderEpoch {
			raises = append(raises, metadata.EpochRaise{PartitionID: s.PartitionID, Epoch: s.WantsEpoch})
		}
	}
	n.raise(ctx, raises)
}

func (n *session) raise(ctx context.Context, raises []metadata.EpochRaise) {
	if len(raises) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if err := n.o.Cluster.RaiseEpochs(ctx, raises); err != nil {
		n.log.Debug().Err(err).Int("partitions", len(raises)).Msg("leader epochs were not raised yet")
	}
}

// skipGaps lets compacted mirror partitions reach the end of a log whose last batch the source's compaction has removed. It
// gets the offsets at which partitions were behind the source before, and returns the offsets at which they are behind now.
func (n *session) skipGaps(ctx context.Context, mirrors []replication.Shadow, before map[metadata.PartitionID]int64) map[metadata.PartitionID]int64 {
	img, link := n.link()
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	stands := map[metadata.PartitionID]int64{}
	for _, s := range mirrors {
		t := img.TopicByID(s.Topic)
		if !link.Copies() || t == nil || s.End >= s.SourceEnd || s.Trouble != "" || s.SinceCaughtUp < stuckAfter || !n.o.Config.Topic(t.Configs).Compact {
			continue
		}
		stands[s.PartitionID] = s.End
		if end, stood := before[s.PartitionID]; !stood || end != s.End {
			continue
		}
		got, err := n.source.Read(ctx, s.PartitionID, s.End, 1)
		if err != nil || len(got.Bytes) > 0 || got.LastStable != s.SourceEnd || got.End != s.SourceEnd {
			continue
		}
		epoch, err := n.source.EpochAt(ctx, s.PartitionID, s.SourceEnd-1)
		if err != nil {
			n.log.Debug().Err(err).Msg("the source does not say in which leader epoch a log ends")
			continue
		}
		if p, err := n.o.Partitions.PartitionByID(s.Topic, s.Partition); err == nil {
			err = p.SkipGap(s.End, s.SourceEnd, epoch)
			n.log.Info().Err(err).Stringer("partition", p.TopicPartition()).Int64("from", s.End).Int64("to", s.SourceEnd).
				Msg("the source's log ends with offsets that were compacted away")
		}
	}
	return stands
}
