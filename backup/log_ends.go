package backup

import (
	"context"
	"slices"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

// A restore and an undelete skip the offsets that a partition has used (skip.go). So each cut has the present log end, also if the restore
// point lacks the records: because the leader cannot store its bundles, or because the cluster backs up no records.

var logEndsCall = rpc.Define[logEndsRequest, []logEnd]("backupLogEnds")

type logEndsRequest struct {
	OnlyTiered bool `json:"onlyTiered,omitempty"`
}

type logEnd struct {
	metadata.PartitionID
	Offset int64 `json:"offset"`
}

// handleLogEnds includes the logs of followers, which substitute for a leader that does not respond.
func (s *Service) handleLogEnds(_ context.Context, q logEndsRequest) (ends []logEnd) {
	img := s.o.Cluster.Image()
	for _, l := range s.o.Logs.Logs() {
		if id := idOf(l); !q.OnlyTiered || img.Tier(id.Topic, id.Partition).IsTiered() {
			ends = append(ends, logEnd{id, l.LogEndOffset()})
		}
	}
	return ends
}

// askLogEnds returns the highest log end of each partition, or nil if all running brokers have reported their cuts.
func (t *term) askLogEnds(ctx context.Context, a *assembly) map[metadata.PartitionID]int64 {
	img := t.o.Cluster.Image()
	if !slices.ContainsFunc(img.Brokers(), func(b *metadata.Broker) bool {
		_, reported := a.responses[b.ID]
		return !b.Fenced && !reported
	}) {
		return nil
	}
	return t.highestLogEnds(ctx, img, logEndsRequest{OnlyTiered: !a.records})
}

// highestLogEnds asks all running brokers, and does without those that fail.
func (s *Service) highestLogEnds(ctx context.Context, img *metadata.Image, q logEndsRequest) map[metadata.PartitionID]int64 {
	requests := map[int32]logEndsRequest{}
	for _, b := range img.Brokers() {
		if !b.Fenced {
			requests[b.ID] = q
		}
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	responses, _ := logEndsCall.AskEach(ctx, s.o.Calls, requests)
	highest := map[metadata.PartitionID]int64{}
	for _, ends := range responses {
		for _, end := range ends {
			highest[end.PartitionID] = max(highest[end.PartitionID], end.Offset)
		}
	}
	return highest
}

// withLogEnd sets Latest and Rate of a range that lacks the partition's newest records. old is the zero value if there is no
// previous range.
func (a *assembly) withLogEnd(restoreRange, old Cut) Cut {
	end, responded := a.logEnds[restoreRange.PartitionID]
	restoreRange.Latest, restoreRange.Rate = max(restoreRange.Latest, old.Latest, end), old.Rate
	if old.PartitionID != restoreRange.PartitionID || a.takenMs <= a.previous.TakenMs {
		return restoreRange
	}
	if seconds := float64(a.takenMs-a.previous.TakenMs) / 1000; responded {
		restoreRange.Rate = int64(min(float64(restoreRange.Latest-old.Latest)/seconds, maxSkip))
	} else if restoreRange.Behind == behindNoResponse { // the leader runs, so the guess is that of skipTo
		restoreRange.Latest = max(restoreRange.Latest, old.Latest+guessOffsets(old.Rate, a.takenMs-a.previous.TakenMs))
	}
	return restoreRange
}
