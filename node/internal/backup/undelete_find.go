package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/remote"
)

// The search for a topic reads each of the newest singleSteps restore points, and then one in longestStride.
const (
	singleSteps   = 60
	longestStride = 16
)

// sighting is what one restore point has of the topic with a name.
type sighting struct {
	point string
	taken time.Time
	id    metadata.ID
	// cuts are by partition.
	cuts       map[int32]Cut
	partitions int
	records    int64
	// gaps are those within the cuts.
	gaps []metadata.Gap
}

// topicSearch looks for the topics that have had a name. It reads each restore point once.
type topicSearch struct {
	store         remote.Store
	cluster, name string
	listed        []Listed
	// seen has nil for a restore point that lacks the name or is damaged.
	seen map[int]*sighting
	// err ends the search. damage is the error of the first damaged restore point.
	err, damage error
}

// newTopicSearch leaves out the restore points that a cleanup may be deleting. A cleanup spares the predecessor of the oldest kept
// restore point. After an outage of the bucket, only that predecessor may have a topic that was deleted a moment ago.
func (s *Service) newTopicSearch(ctx context.Context, img *metadata.Image, name string) (*topicSearch, error) {
	listed, err := listPoints(ctx, s.o.Bucket, img.ClusterID, 0)
	if err != nil {
		return nil, err
	}
	if kept := oldestKept(img.Backup(), listed, s.keep()); kept >= 0 && img.Backup().OwnFrom <= numberOf(listed[kept].Name) {
		listed = listed[max(kept-1, 0):]
	}
	return &topicSearch{store: s.o.Bucket, cluster: img.ClusterID, name: name, listed: listed, seen: map[int]*sighting{}}, nil
}

func (s *topicSearch) at(ctx context.Context, i int) *sighting {
	if found, known := s.seen[i]; known || s.err != nil {
		return found
	}
	s.seen[i] = nil
	p, err := s.listed[i].read(ctx, s.store, s.cluster)
	switch {
	case isDamage(err):
		s.damage = cmp.Or(s.damage, err)
	case err != nil:
		s.err = err
	case p.image.Topic(s.name) != nil:
		t, cuts := p.image.Topic(s.name), p.cutsOf(s.name)
		s.seen[i] = &sighting{p.Name, p.taken(), t.ID, map[int32]Cut{}, len(t.Partitions), p.countRecords(cuts, nil), nil}
		for _, c := range cuts {
			s.seen[i].cuts[c.Partition] = c
			s.seen[i].gaps = append(s.seen[i].gaps, slices.DeleteFunc(p.image.Gaps(c.PartitionID), func(g metadata.Gap) bool { return g.To > c.End })...)
		}
	}
	return s.seen[i]
}

// last returns the index of the last of the first n restore points that has a wanted topic, or -1.
func (s *topicSearch) last(ctx context.Context, n int, wanted func(metadata.ID) bool) int {
	index := -1
	lastWith(n, func(i int) bool {
		if found := s.at(ctx, i); found != nil && wanted(found.id) {
			index = i
		}
		return index == i
	})
	return index
}

// find returns the restore point of a request.
func (s *topicSearch) find(ctx context.Context, img *metadata.Image, req UndeleteRequest) (*Point, error) {
	if req.Point != "" || !req.At.IsZero() {
		found, _, err := Selection{At: req.At, Point: req.Point}.in(ctx, s.store, s.cluster, s.listed)
		if err == nil && (found == nil || found.image.Topic(s.name) == nil) {
			err = fmt.Errorf("found no restore point %s with a topic %q", cmp.Or(req.Point, "of "+formatTime(req.At)), s.name)
		}
		return found, err
	}
	i := s.last(ctx, len(s.listed), func(id metadata.ID) bool { return img.TopicByID(id) == nil })
	switch {
	case s.err != nil:
		return nil, s.err
	case s.damage != nil:
		return nil, fmt.Errorf("%w; select another restore point with --at", s.damage)
	case i < 0:
		return nil, fmt.Errorf("found no restore point with a deleted topic %q; if the topic existed only briefly, give a time of its life with --at", s.name)
	}
	return s.listed[i].read(ctx, s.store, s.cluster)
}

// lives returns the last sighting of each topic that has had the name, the newest first.
func (s *topicSearch) lives(ctx context.Context) (lives []*sighting, _ error) {
	isNew := func(id metadata.ID) bool {
		return !slices.ContainsFunc(lives, func(l *sighting) bool { return l.id == id })
	}
	for n := len(s.listed); n > 0; {
		last := s.last(ctx, n, isNew)
		if last < 0 {
			break
		}
		lives = append(lives, s.seen[last])
		has := func(i int) bool { return s.at(ctx, i) != nil && s.seen[i].id == s.seen[last].id }
		if n = 0; !has(0) { // most topics are older than all restore points
			n = sort.Search(last, has)
		}
	}
	return lives, s.err
}

// lastWith looks for the last of n items that has a property, which holds for one range of the items. It goes back in single steps, then
// in strides, and then bisects, so the last call of has that returns true is for the result. It may miss a range within a stride.
func lastWith(n int, has func(i int) bool) {
	for lacks := n; lacks > 0; {
		i := lacks - 1
		if n-lacks >= singleSteps {
			i = max(lacks-longestStride, 0)
		}
		if has(i) {
			sort.Search(lacks-i-1, func(later int) bool { return !has(i + 1 + later) })
			return
		}
		lacks = i
	}
}

// passedOver describes what an undelete from a restore point does not bring back: the topic's later records, and the other deleted topics
// of its name.
func passedOver(img *metadata.Image, p *Point, old *metadata.Topic, lives []*sighting) (lines []string) {
	for _, l := range lives {
		switch {
		case l.id != old.ID && img.TopicByID(l.id) == nil:
			lines = append(lines, fmt.Sprintf("another deleted topic %s had %d partitions and up to %d records; --point %s or --at %s selects it",
				old.Name, l.partitions, l.records, l.point, formatTime(l.taken)))
		case l.id == old.ID && l.point > p.Name:
			lines = append(lines, fmt.Sprintf("the restore point of %s has up to %d more records of the topic; --point %s selects it",
				formatTime(l.taken), l.recordsAfter(p.cutsOf(old.Name)), l.point))
		}
	}
	return lines
}

// recordsAfter counts the offsets above earlier cuts of the topic, without the gaps of restores.
func (s *sighting) recordsAfter(earlier []Cut) (count int64) {
	from := map[int32]int64{}
	for _, c := range earlier {
		from[c.Partition] = c.End
	}
	for _, g := range s.gaps {
		count += max(g.From-from[g.Partition], 0)
		from[g.Partition] = max(from[g.Partition], g.To)
	}
	for n, c := range s.cuts {
		count += max(c.End-from[n], 0)
	}
	return count
}
