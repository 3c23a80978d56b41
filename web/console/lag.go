package console

import (
	"context"
	"time"

	"github.com/gregor-broker/gregor/broker/lag"
)

// waiting is how long the first unread record has waited.
type waiting struct {
	age   time.Duration
	known bool
}

func (w waiting) String() string {
	switch {
	case !w.known:
		return "–"
	case w.age == 0:
		return "0 s"
	}
	return ago(w.age)
}

func (p partition) at(offset int64) lag.Position {
	return lag.Position{Topic: p.Topic, Partition: p.ID, Offset: offset}
}

// timeGroups completes rows with the longest wait among their partitions, and returns the wait at each
// position. Coordinators tell a viewer only the offsets of topics that the viewer may describe.
func (v *visit) timeGroups(rows []groupRow, committed map[string]map[partition]place) map[lag.Position]waiting {
	var positions []lag.Position
	for _, r := range rows {
		for p, at := range committed[r.Name] {
			positions = append(positions, p.at(at.Offset))
		}
	}
	ctx, cancel := context.WithTimeout(v.Context(), glance)
	defer cancel()
	waits := map[lag.Position]waiting{}
	for position, unread := range v.cluster().Unread(ctx, positions) {
		age, known := unread.Age(v.site.o.Now())
		waits[position] = waiting{age, known}
	}
	for i := range rows {
		r := &rows[i]
		r.Behind.known = len(committed[r.Name]) > 0
		for p, at := range committed[r.Name] {
			w := waits[p.at(at.Offset)]
			r.Behind = waiting{max(r.Behind.age, w.age), r.Behind.known && w.known}
		}
	}
	return waits
}

// timeGroup completes the page of one group with its waits and its chart.
func (v *visit) timeGroup(b *groupBody, places map[partition]place) {
	rows := []groupRow{b.groupRow}
	waits := v.timeGroups(rows, map[string]map[partition]place{b.Name: places})
	v.chartGroups(rows, "")
	v.judgeGroups(rows)
	b.groupRow = rows[0]
	for i, l := range b.Lines {
		b.Lines[i].Behind = waits[l.at(l.At)]
	}
}
