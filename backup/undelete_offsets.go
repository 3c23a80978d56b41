package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/gregor-broker/gregor/coordinator/logstate"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/remote"
)

// The deletion of a topic has deleted the offsets of its groups, so an undelete takes them from the same restore point as the records.

const resetLostOffsets = "reset them with gregor group reset before you start their consumers"

// groupPositions are those of the consumer groups and of the share groups in an undeleted topic.
type groupPositions struct{ committed, shares []logstate.Position }

// findGroupPositions returns where the groups continue in the new topic. The copy of a topic that still exists gets no positions, because
// its groups go on reading the original.
func (s *Service) findGroupPositions(ctx context.Context, p *Point, order buildOrder, done *Undeleted) (g groupPositions, _ error) {
	if s.o.Cluster.Image().TopicByID(order.Deleted) != nil {
		return g, nil
	}
	cuts, groups := p.rangesByID(), map[string]bool{}
	for _, from := range []string{metadata.OffsetsTopic, metadata.ShareStateTopic} {
		found, all, err := p.findPositions(ctx, &retryingStore{Store: s.o.Bucket, log: s.o.Log}, s.readBudget(), from, p.image.TopicByID(order.Deleted))
		if err != nil {
			return g, err
		}
		if !all {
			done.Missing = append(done.Missing, "the restore point lacks the offsets of some groups, which were in "+from+": "+resetLostOffsets)
		}
		for _, at := range found {
			c, exists := cuts[metadata.PartitionID{Topic: order.Deleted, Partition: at.Partition}]
			if !exists {
				continue
			}
			if at.Offset >= c.End { // the gap must not count as lag
				at.Offset, at.LeaderEpoch = order.skipTo(c), -1
			}
			if at.Topic, at.TopicID, groups[at.Group] = order.Topic.Name, order.Topic.ID, true; at.Share {
				g.shares = append(g.shares, at)
			} else {
				g.committed = append(g.committed, at)
			}
		}
	}
	done.Groups = len(groups)
	return g, nil
}

// adoptPositions goes on without the positions only if the request gives up what is missing.
func (s *Service) adoptPositions(ctx context.Context, positions []logstate.Position, req UndeleteRequest, done *Undeleted) error {
	if len(positions) == 0 {
		return nil
	}
	err := s.o.Adopt(ctx, positions)
	if err != nil && req.SkipMissing {
		done.Missing = append(done.Missing, fmt.Sprintf("the offsets of some groups were not stored (%v): %s", err, resetLostOffsets))
		return nil
	}
	return err
}

// findPositions reads the positions in a topic from a coordinator's topic. all is false if the restore point lacks a part of that log.
func (p *Point) findPositions(ctx context.Context, store remote.Store, budget readBudget, from string, t *metadata.Topic) (positions []logstate.Position, all bool, _ error) {
	log := p.image.Topic(from)
	if log == nil {
		return nil, true, nil
	}
	commits, _, err := p.findCommits(ctx, store, budget, log) // without a decision, the group keeps its previous offset
	if err != nil {
		return nil, false, err
	}
	var readings []*reading
	replays := map[int32]*logstate.Replay{}
	for _, c := range p.rangesOf(from) {
		replay := logstate.NewReplay(from)
		replays[c.Partition] = replay
		readings = append(readings, p.newReading(c, func(batches []byte) error {
			if err := replay.ApplyBatches(batches); err != nil {
				return fmt.Errorf("a batch is %w: %w", errDamaged, err)
			}
			return nil
		}))
	}
	if err := p.readRecords(ctx, store, budget, readings, func(*reading) error { return nil }); err != nil {
		return nil, false, err
	}
	all = p.Records && len(readings) == len(log.Partitions) && !slices.Contains(p.LeftOut(), from)
	for _, r := range readings {
		found, unreadable := replays[r.Partition].State().Positions(from, t, commits[r.Partition])
		positions, all = append(positions, found...), all && r.damage == nil && unreadable == nil
	}
	return positions, all, nil
}
