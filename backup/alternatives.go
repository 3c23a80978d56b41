package backup

import (
	"fmt"

	"github.com/gregor-broker/gregor/metadata"
)

// firstOffset is where the records of a cut begin, including those that stay in the bucket.
func (p *Point) firstOffset(c Cut) int64 {
	r := p.newReading(c, nil)
	if r.key.IsTiered() {
		return r.key.Start
	}
	return r.Start
}

// countRecords counts the offsets of some ranges, without the gaps of earlier restores and the offsets that the other ranges
// also have. That is an upper bound of the records, because of transaction markers and compaction. The coordinators' topics
// do not count.
func (p *Point) countRecords(ranges []Cut, others map[metadata.PartitionID]Cut) (count int64) {
	for _, c := range ranges {
		if !metadata.IsInternal(p.image.TopicByID(c.Topic).Name) {
			count += p.countFrom(c, others[c.PartitionID].End)
		}
	}
	return count
}

// countFrom counts the offsets of a cut from an offset on, without the gaps of earlier restores.
func (p *Point) countFrom(c Cut, from int64) (count int64) {
	from = max(p.firstOffset(c), from)
	for _, g := range p.image.Gaps(c.PartitionID) {
		if g.To <= c.End {
			count += max(g.From-from, 0)
			from = max(from, g.To)
		}
	}
	return count + max(c.End-from, 0)
}

// Summary says in numbers what a restore brings back.
func (c *Chosen) Summary() string {
	topics, partitions := 0, 0
	for _, t := range c.image.Topics() {
		if !t.Internal {
			topics, partitions = topics+1, partitions+len(t.Partitions)
		}
	}
	return fmt.Sprintf("%d topics, %d partitions, up to %d records", topics, partitions, c.countRecords(c.Cuts, nil))
}

// PassedOver describes the restore points that the operator may want instead, with the flag that selects each.
func (c *Chosen) PassedOver() (lines []string) {
	add := func(p *Point, difference string, args ...any) {
		lines = append(lines, fmt.Sprintf("the restore point of %s has %s; --point %s selects it", formatTime(p.taken()), fmt.Sprintf(difference, args...), p.Name))
	}
	if c.newest.Name != c.selected.Name {
		add(c.newest, "up to %d more records, and is the newest", c.newest.countRecords(c.newest.Cuts, c.rangesByID()))
	}
	switch {
	case c.selected != c.Point:
		add(c.selected, "up to %d more records, but an older state of %d partitions",
			c.selected.countRecords(c.selected.Cuts, c.rangesByID()), len(c.selected.Behind()))
	case c.complete != nil:
		add(c.complete, "%s", c.differenceTo(c.complete))
	case c.olderComplete != nil:
		add(c.olderComplete, "%s", c.differenceTo(c.olderComplete))
		lines[len(lines)-1] += ", with --skip-missing if deleted records have left the bucket since"
	}
	return lines
}

// differenceTo compares both ends of the logs with an earlier, complete restore point. All cuts have the present log start, so any of
// them may lack records that are unread according to a partition of __consumer_offsets that is behind.
func (p *Point) differenceTo(complete *Point) string {
	text := fmt.Sprintf("no partition behind, but up to %d fewer records", p.countRecords(p.Cuts, complete.rangesByID()))
	if count := p.deletedSince(complete, p.Cuts); count > 0 {
		text += fmt.Sprintf(" at the log ends, and up to %d more records at the log starts, which restored groups may still have to read", count)
	}
	return text
}

// deletedSince counts the records of an earlier restore point that lie below the log starts of some ranges.
func (p *Point) deletedSince(complete *Point, ranges []Cut) int64 {
	earlier := complete.rangesByID()
	var deleted []Cut
	for _, c := range ranges {
		if restoreRange, found := earlier[c.PartitionID]; found {
			restoreRange.End = min(restoreRange.End, p.firstOffset(c))
			deleted = append(deleted, restoreRange)
		}
	}
	return complete.countRecords(deleted, nil)
}

// onlyLacksRecordsOf says that an earlier, complete restore point is the better choice in every respect: it has records that this one
// lacks, and this one has no later records and no later change by an operator.
func (p *Point) onlyLacksRecordsOf(complete *Point) bool {
	return p.descendsFrom(complete) && p.deletedSince(complete, p.rangesBehind()) > 0 && p.countRecords(p.Cuts, complete.rangesByID()) == 0 &&
		metadata.SameDefinitions(p.Metadata.KVs, complete.Metadata.KVs)
}
