package backup

import (
	"context"
	"slices"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/storage/remote"
)

// laterRanges returns the highest offsets and rates that the later restore points, up to newest, know of this restore
// point's partitions. An application knows a topic by its name, so all topics count that have had the name since, including
// the deleted ones.
//
// The last restore point that has a topic knows most about it. laterRanges finds that restore point by bisection. All
// brokers read the same restore points, and a damaged one is damaged for all, so all decide alike.
func (p *Point) laterRanges(ctx context.Context, store remote.Store, newest string) (map[metadata.PartitionID]Cut, error) {
	s := laterSearch{point: p, store: store, ranges: map[metadata.PartitionID]Cut{}}
	if newest == p.Name {
		return s.ranges, nil
	}
	listed, err := listPoints(ctx, store, p.image.ClusterID, numberOf(p.Name))
	s.listed = slices.DeleteFunc(listed, func(l Listed) bool { return l.Name <= p.Name || l.Name > newest })
	if err != nil || len(s.listed) == 0 {
		return s.ranges, err
	}
	last, err := s.read(ctx, len(s.listed)-1)
	if err == nil {
		err = s.between(ctx, s.sample(-1, p), last)
	}
	return s.ranges, err
}

// noteSkippedOffsets raises Cut.Latest to the offsets at which the logs continue, if the cluster was restored from this restore point. A
// partition that is still offline keeps that value in the next restore points, so the next restore knows what this one has found out.
func (p *Point) noteSkippedOffsets(ctx context.Context, bucket remote.Store, store metadata.Store) error {
	kvs, _, err := retry.List(ctx, store, metadata.RestoreProgressPrefix)
	if err != nil {
		return err
	}
	restore, err := metadata.ReadRestore(kvs)
	if err != nil || restore.Source.Point != p.Name {
		return err
	}
	later, err := p.laterRanges(ctx, bucket, restore.Source.Newest)
	for i, c := range p.Cuts {
		p.Cuts[i].Latest = skipTo(c, later[c.PartitionID], restore.Source.ElapsedMs)
	}
	return err
}

type laterSearch struct {
	point  *Point
	store  remote.Store
	listed []Listed
	ranges map[metadata.PartitionID]Cut
}

// laterSample has the ids that the restored topics' names have in one restore point. ids is nil if the restore point is damaged.
type laterSample struct {
	index int
	ids   []metadata.ID
}

func (s *laterSearch) sample(index int, p *Point) laterSample {
	sample := laterSample{index: index}
	for _, restored := range s.point.image.Topics() {
		var id metadata.ID
		if t := p.image.Topic(restored.Name); t != nil {
			id = t.ID
		}
		sample.ids = append(sample.ids, id)
	}
	return sample
}

// read notes the cuts of one restore point.
func (s *laterSearch) read(ctx context.Context, index int) (laterSample, error) {
	p, err := s.listed[index].read(ctx, s.store, s.point.image.ClusterID)
	if isUnusable(err) {
		return laterSample{index: index}, nil
	} else if err != nil {
		return laterSample{}, err
	}
	for _, c := range p.Cuts {
		if t := s.point.image.Topic(p.image.TopicByID(c.Topic).Name); t != nil {
			id := metadata.PartitionID{Topic: t.ID, Partition: c.Partition}
			s.ranges[id] = Cut{Latest: max(s.ranges[id].Latest, c.Latest, c.End), Rate: max(s.ranges[id].Rate, c.Rate)}
		}
	}
	return s.sample(index, p), nil
}

// between reads on until no topic can have ended between two restore points. A name that both lack may have had a topic in between, which
// the search finds if it has lived for longestStride restore points, or in one of the newest singleSteps.
func (s *laterSearch) between(ctx context.Context, a, b laterSample) error {
	distance := b.index - a.index
	withinStride := distance <= longestStride && b.index <= len(s.listed)-singleSteps
	if distance <= 1 || a.ids != nil && slices.Equal(a.ids, b.ids) && (withinStride || !slices.Contains(a.ids, metadata.ID{})) {
		return nil
	}
	middle, err := s.read(ctx, a.index+distance/2)
	if err == nil {
		err = s.between(ctx, a, middle)
	}
	if err == nil {
		err = s.between(ctx, middle, b)
	}
	return err
}
