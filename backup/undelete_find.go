package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sort"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/remote"
)

// The search for a topic reads each of the newest singleSteps restore points, and then one in longestStride.
const (
	singleSteps   = 60
	longestStride = 16
)

// pointExpansion allows for the memory that a restore point takes, for each of its compressed bytes.
const pointExpansion = 200

// sighting is what one restore point has of the topic with a name.
type sighting struct {
	point string
	taken time.Time
	id    metadata.ID
	// ranges are by partition.
	ranges     map[int32]Cut
	partitions int
	records    int64
	// gaps are those within the ranges.
	gaps []metadata.Gap
}

// topicSearch looks for the topics that have had a name. It reads each restore point once.
type topicSearch struct {
	store         remote.Store
	cluster, name string
	listed        []Listed
	budget        readBudget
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
	return &topicSearch{store: s.o.Bucket, cluster: img.ClusterID, name: name, listed: listed, budget: s.readBudget(), seen: map[int]*sighting{}}, nil
}

// searchedPoint is the result of reading the restore point with an index.
type searchedPoint struct {
	index int
	found *sighting
	err   error
}

// read changes nothing, so that several calls can run at once.
func (s *topicSearch) read(ctx context.Context, i int) searchedPoint {
	p, err := s.listed[i].read(ctx, s.store, s.cluster)
	if err != nil || p.image.Topic(s.name) == nil {
		return searchedPoint{index: i, err: err}
	}
	t, ranges := p.image.Topic(s.name), p.rangesOf(s.name)
	found := &sighting{p.Name, p.taken(), t.ID, map[int32]Cut{}, len(t.Partitions), p.countRecords(ranges, nil), nil}
	for _, c := range ranges {
		found.ranges[c.Partition] = c
		found.gaps = append(found.gaps, slices.DeleteFunc(p.image.Gaps(c.PartitionID), func(g metadata.Gap) bool { return g.To > c.End })...)
	}
	return searchedPoint{index: i, found: found}
}

func (s *topicSearch) note(p searchedPoint) {
	s.seen[p.index] = p.found
	if isDamage(p.err) {
		s.damage = cmp.Or(s.damage, p.err)
	} else {
		s.err = cmp.Or(s.err, p.err)
	}
}

func (s *topicSearch) at(ctx context.Context, i int) *sighting {
	if _, known := s.seen[i]; !known && s.err == nil {
		s.note(s.read(ctx, i))
	}
	return s.seen[i]
}

var errSearchEnded = errors.New("the search needs no further restore point")

// readAhead reads several restore points at a time, in the order in which lastWith asks for them, until one has a wanted topic.
func (s *topicSearch) readAhead(ctx context.Context, n int, wanted func(metadata.ID) bool) {
	ends := func(i int) bool { return s.err != nil || s.seen[i] != nil && wanted(s.seen[i].id) }
	loads := overlap.NewWindow(ctx, semaphore.NewWeighted(int64(s.budget)), func(p searchedPoint) error {
		s.note(p)
		if ends(p.index) {
			return errSearchEnded
		}
		return nil
	})
	defer loads.Close()
	for i := range stepsBack(n) {
		if ends(i) {
			break
		}
		if _, known := s.seen[i]; known {
			continue
		}
		weight := s.budget.weightOf(s.listed[i].bytes*pointExpansion, readers)
		if loads.Start(weight, func(ctx context.Context) searchedPoint { return s.read(ctx, i) }) != nil {
			return
		}
	}
	_ = loads.Finish() // it can only return errSearchEnded
}

// last returns the index of the last of the first n restore points that has a wanted topic, or -1.
func (s *topicSearch) last(ctx context.Context, n int, wanted func(metadata.ID) bool) int {
	s.readAhead(ctx, n, wanted)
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
	lacks := n
	for i := range stepsBack(n) {
		if has(i) {
			sort.Search(lacks-i-1, func(later int) bool { return !has(i + 1 + later) })
			return
		}
		lacks = i
	}
}

// stepsBack yields indexes from n-1 down to 0, first in single steps and then in strides.
func stepsBack(n int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := n; i > 0; {
			if n-i < singleSteps {
				i--
			} else {
				i = max(i-longestStride, 0)
			}
			if !yield(i) {
				return
			}
		}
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
				formatTime(l.taken), l.recordsAfter(p.rangesOf(old.Name)), l.point))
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
	for n, c := range s.ranges {
		count += max(c.End-from[n], 0)
	}
	return count
}
