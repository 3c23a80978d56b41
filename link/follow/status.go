package follow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

const (
	maxProblems = 100

	notInspectedYet = "The link has not inspected the source yet. Try again in a moment."
	notSearchedYet  = "The source has not been searched yet."
	howToClear      = "`gregor follow acknowledge` clears this report."
	howToElect      = "Start its brokers, or run an unclean election. If all of its replicas are lost, first reassign it to another broker, " +
		"or pause the link and delete the topic."

	// idleLag is what a shadow that has everything may seem to be behind: it hears of that only with each long poll.
	idleLag = 2 * time.Second
)

func (t Trouble) String() string {
	switch {
	case t.Topic == "":
		return t.What
	case t.Partition < 0:
		return t.Topic + ": " + t.What
	}
	return fmt.Sprintf("%s-%d: %s", t.Topic, t.Partition, t.What)
}

// Status tells how the cluster's link stands. It is nil if there is none.
func (s *Service) Status(ctx context.Context) (*Status, error) {
	img := s.o.Cluster.Image()
	if img.Link() == nil {
		return nil, nil
	}
	return statusOf(img, s.gather(ctx, img, false)), ctx.Err()
}

func statusOf(img *metadata.Image, r *reports) *Status {
	l := img.Link()
	st := &Status{
		Name: l.Name, State: l.State, Paused: l.Paused, Servers: l.Servers, Cluster: l.Cluster, Groups: l.Groups, Rate: l.Rate, Switch: l.Switch,
		BytesPerSecond: r.bytesPerSecond, Strays: r.findings.Strays, MoreStrays: r.findings.MoreStrays, AcceptsLoss: l.AcceptsLoss,
		Topics: []TopicStatus{}, Parts: append([]Part{}, r.findings.Parts...), Troubles: slices.Concat([]Trouble{}, r.findings.Obstacles, r.findings.Troubles),
	}
	st.FirstCopy, st.Migration = firstCopyOf(img, r), migrationOf(img, r)
	st.Troubles = slices.Concat(st.Troubles, unfinishedMoves(l), r.forwarding.Troubles)
	if l.Switching() {
		st.Awaited = r.findings.Awaited
	}
	if l.State == metadata.LinkOwn {
		if st.StraysUnknown = r.findings.StraysUnknown; !r.findings.Looked {
			st.StraysUnknown = notSearchedYet
		}
	} else if !r.findings.Looked {
		st.Troubles = append(st.Troubles, Trouble{Partition: -1, What: notInspectedYet})
	}
	if r.slowToVerify != "" {
		st.Troubles = append(st.Troubles, Trouble{Partition: -1, What: r.slowToVerify})
	}
	for _, err := range r.silent {
		st.Troubles = append(st.Troubles, Trouble{Partition: -1, What: err.Error()})
	}
	st.add(r.findings.Unmirrored)
	ends := r.sourceEnds()
	for _, t := range img.Topics() {
		if t.Link != l.Name {
			continue
		}
		topic := TopicStatus{Name: t.Name, Gone: t.Gone, Lag: Lag{Partitions: int(t.Followed())}}
		if t.Gone && img.IsShadow(t) {
			st.Troubles = append(st.Troubles, Trouble{Topic: t.Name, Partition: -1, What: "It is gone at the source, and stays here until you delete it."})
		}
		for n := int32(0); img.IsShadow(t) && !t.Gone && n < t.Followed(); n++ {
			id := metadata.PartitionID{Topic: t.ID, Partition: n}
			mirror, told := r.mirrors[id]
			if told {
				topic.add(lagOf(mirror, ends[id]))
				st.Troubles = append(st.Troubles, problemsOf(t, mirror)...)
			} else if t.Partitions[n].Leader == metadata.NoLeader {
				st.Troubles = append(st.Troubles, Trouble{Topic: t.Name, Partition: n, What: "It has no leader here. " + howToElect})
			} else {
				topic.add(Lag{RecordsBehind: ends[id]}) // nothing is known to be here
			}
		}
		st.add(topic.Lag)
		st.Topics = append(st.Topics, topic)
	}
	slices.SortStableFunc(st.Troubles, func(a, b Trouble) int { return strings.Compare(a.Topic, b.Topic) })
	st.Troubles = folded(st.Troubles)
	st.Troubles = append([]Trouble{}, st.Troubles[:min(len(st.Troubles), maxProblems)]...)
	return st
}

// folded names the first of the partitions that have one trouble, and counts the others.
func folded(problems []Trouble) (few []Trouble) {
	count := map[string]int{}
	for _, t := range problems {
		if t.Partition >= 0 {
			count[t.What]++
		}
		if t.Partition < 0 || count[t.What] == 1 {
			few = append(few, t)
		}
	}
	for i, t := range few {
		if t.Partition >= 0 && count[t.What] > 1 {
			few[i].What += " (" + text.AndMore(count[t.What]-1) + " partitions)"
		}
	}
	return few
}

// sourceEnds is where the source's logs ended when the link coordinator asked last.
func (r *reports) sourceEnds() map[metadata.PartitionID]int64 {
	ends := make(map[metadata.PartitionID]int64, len(r.findings.Ends))
	for _, e := range r.findings.Ends {
		ends[e.PartitionID] = e.Offset
	}
	return ends
}

func (l *Lag) add(o Lag) {
	l.Partitions, l.RecordsBehind, l.SecondsBehind = l.Partitions+o.Partitions, l.RecordsBehind+o.RecordsBehind, max(l.SecondsBehind, o.SecondsBehind)
}

// lagOf takes sourceEnd for a shadow that does not hear from the source itself. It counts no partition.
func lagOf(s replication.Shadow, sourceEnd int64) Lag {
	if s.SourceEnd != replication.Unknown && s.SinceCaughtUp < idleLag {
		sourceEnd = s.SourceEnd
	}
	lag := Lag{RecordsBehind: max(0, max(sourceEnd, s.SourceEnd)-s.End)}
	if lag.RecordsBehind > 0 || s.SinceCaughtUp >= idleLag {
		lag.SecondsBehind = s.SinceCaughtUp.Round(time.Millisecond).Seconds()
	}
	return lag
}

func problemsOf(t *metadata.Topic, s replication.Shadow) (problems []Trouble) {
	add := func(format string, args ...any) {
		problems = append(problems, Trouble{Topic: t.Name, Partition: s.Partition, What: fmt.Sprintf(format, args...)})
	}
	if s.LostAtSource > 0 {
		problems = append(problems, stoppedBy(t, s))
	} else if s.Trouble != "" {
		add("It is not copied: %s", s.Trouble)
	}
	if lacksReturned(t, s) {
		add("%s", returnedRecords(t))
	}
	if s.CutBack > 0 {
		add("It was cut back by %d records that the source has lost, as in an unclean election. %s", s.CutBack, howToClear)
	}
	if s.Recopies > 0 {
		add("Its copy was started again, because the source has lost records, or because it was more than delete.retention.ms behind "+
			"and may have missed tombstones or transaction markers. %s", howToClear)
	}
	if s.Missed > 0 {
		add("The source deleted %d records before they were copied. %s", s.Missed, howToClear)
	}
	return problems
}

// Figures returns this broker's share of the link as it was within the last second.
func (s *Service) Figures() (f Figures) {
	f.ForwardedBatches, f.ForwardedBytes, f.ForwardErrors = s.forwarded.Totals()
	n := s.session.Load()
	if n == nil {
		return f
	}
	img := s.o.Cluster.Image()
	for _, mirror := range n.led.Load().mirrors {
		if t := img.TopicByID(mirror.Topic); img.IsShadow(t) && !t.Gone {
			f.add(lagOf(mirror, replication.Unknown))
			f.Partitions++
			f.Stopped = f.Stopped || mirror.LostAtSource > 0
			f.Troubles += len(problemsOf(t, mirror))
		}
	}
	if link := img.Link(); link.Forwards() {
		if _, stopped := n.stoppingRisk(link); stopped {
			f.Troubles++
		}
	}
	found := cmp.Or(n.findings.Load(), &Findings{})
	f.add(found.Unmirrored)
	f.Troubles, f.Strays = f.Troubles+len(found.Obstacles)+len(found.Troubles), found.Strays
	return f
}
