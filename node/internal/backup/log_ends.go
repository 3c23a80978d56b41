package backup

import (
	"context"
	"slices"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

// A restore and an undelete skip the offsets that a partition has used (skip.go). So each cut has the present log end, also if the restore
// point lacks the records: because the leader cannot store its bundles, or because the cluster backs up no records.

var logEndsCall = rpc.Define[logEndsQuestion, []logEnd]("backupLogEnds")

type logEndsQuestion struct {
	OnlyTiered bool `json:"onlyTiered,omitempty"`
}

type logEnd struct {
	metadata.PartitionID
	Offset int64 `json:"offset"`
}

// answerLogEnds includes the followers, which stand in for a leader that does not respond.
func (s *Service) answerLogEnds(_ context.Context, q logEndsQuestion) (ends []logEnd) {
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
		_, reported := a.answers[b.ID]
		return !b.Fenced && !reported
	}) {
		return nil
	}
	return t.highestLogEnds(ctx, img, logEndsQuestion{OnlyTiered: !a.records})
}

// highestLogEnds asks all running brokers, and does without those that fail.
func (s *Service) highestLogEnds(ctx context.Context, img *metadata.Image, q logEndsQuestion) map[metadata.PartitionID]int64 {
	questions := map[int32]logEndsQuestion{}
	for _, b := range img.Brokers() {
		if !b.Fenced {
			questions[b.ID] = q
		}
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	answers, _ := logEndsCall.AskEach(ctx, s.o.Calls, questions)
	highest := map[metadata.PartitionID]int64{}
	for _, ends := range answers {
		for _, end := range ends {
			highest[end.PartitionID] = max(highest[end.PartitionID], end.Offset)
		}
	}
	return highest
}

// withLogEnd sets Latest and Rate of a cut that lacks the partition's newest records. old is the zero value if there is no previous cut.
func (a *assembly) withLogEnd(cut, old Cut) Cut {
	end, responded := a.logEnds[cut.PartitionID]
	cut.Latest, cut.Rate = max(cut.Latest, old.Latest, end), old.Rate
	if old.PartitionID != cut.PartitionID || a.takenMs <= a.previous.TakenMs {
		return cut
	}
	if seconds := float64(a.takenMs-a.previous.TakenMs) / 1000; responded {
		cut.Rate = int64(min(float64(cut.Latest-old.Latest)/seconds, maxSkip))
	} else if cut.Behind == behindNoResponse { // the leader runs, so the guess is that of skipTo
		cut.Latest = max(cut.Latest, old.Latest+guessOffsets(old.Rate, a.takenMs-a.previous.TakenMs))
	}
	return cut
}
