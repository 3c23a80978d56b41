package console

import (
	"cmp"
	"slices"
	"sort"
	"strings"

	"github.com/gregor-broker/gregor/admin/records"
)

// sortKey orders the rows of a list by one column.
type sortKey[T any] struct {
	sortColumn
	less func(a, b *T) bool
}

type sortColumn struct {
	name string
	// descending says that the first click puts the largest first.
	descending bool
	isDefault  bool
}

func ascending[T any, V cmp.Ordered](name string, value func(T) V) sortKey[T] {
	return sortKey[T]{sortColumn{name: name}, func(a, b *T) bool { return value(*a) < value(*b) }}
}

func descending[T any, V cmp.Ordered](name string, value func(T) V) sortKey[T] {
	key := ascending(name, value)
	key.descending = true
	return key
}

func (k sortKey[T]) byDefault() sortKey[T] {
	k.isDefault = true
	return k
}

// rank puts the worst status first.
func (s status) rank() string {
	return number(slices.Index([]string{"bad", "warn", "off", "ok"}, s.Level)) + s.Text
}

// lookup completes rows with values for which brokers must be asked. It gets only the rows of one page, unless the list is sorted by
// one of its keys.
type lookup[T any] struct {
	fill func(rows []T)
	keys []string
	// mostRows bounds the length of a list that can be sorted by these keys, unless it is 0.
	mostRows int
}

// mostSorted is the usual lookup.mostRows.
const mostSorted = 5000

// sortedPage sorts a list as the request asks, and returns a page of it as paginateBy does.
func sortedPage[T any](v *visit, parameter string, list records.List[T], keys []sortKey[T], lookups ...lookup[T]) ([]T, pager) {
	order, rows := v.listOrder(parameter), list.Rows
	var forPage []lookup[T]
	for _, l := range lookups {
		if order.needs(l.keys, len(rows), l.mostRows) {
			l.fill(rows)
		} else {
			forPage = append(forPage, l)
		}
	}
	for _, key := range keys {
		order.addColumn(key.sortColumn, rows, func(i, j int) bool { return key.less(&rows[i], &rows[j]) })
	}
	page, p := paginateBy(v, parameter, list)
	for _, l := range forPage {
		l.fill(page)
	}
	p.headers, p.Sort = order.headers, v.FormValue(order.parameter)
	return page, p
}

// listOrder is what a request asks of one list: sort=lag names a column, and sort=-lag reverses it.
// It is not generic, because a copy of the sorting code for each type of row would enlarge the binary.
type listOrder struct {
	v                        *visit
	parameter, pageParameter string
	column                   string
	reversed                 bool
	headers                  map[string]columnHeader
}

func (v *visit) listOrder(pageParameter string) *listOrder {
	o := &listOrder{v: v, parameter: strings.TrimPrefix(pageParameter+"-sort", "from-"), pageParameter: pageParameter, headers: map[string]columnHeader{}}
	o.column, o.reversed = strings.CutPrefix(v.FormValue(o.parameter), "-")
	return o
}

// needs reports whether the list is sorted by one of some columns. A list that is too long for them gets its default order.
func (o *listOrder) needs(columns []string, rows, mostRows int) bool {
	if slices.Contains(columns, o.column) && mostRows > 0 && rows > mostRows {
		o.v.notice("This column sorts up to %s rows. Search for a part of the name first.", number(mostRows))
		o.column, o.reversed = "", false
	}
	return slices.Contains(columns, o.column)
}

// addColumn makes a column's header, and sorts the slice rows if the column is the chosen one.
func (o *listOrder) addColumn(c sortColumn, rows any, less func(i, j int) bool) {
	var header columnHeader
	chosen := c.name == o.column || c.isDefault && o.column == ""
	switch {
	case chosen && c.descending == o.reversed:
		header.Order = "ascending"
		sort.SliceStable(rows, less)
	case chosen:
		header.Order = "descending"
		sort.SliceStable(rows, func(i, j int) bool { return less(j, i) })
	}
	next := c.name
	if chosen && !o.reversed {
		next = "-" + c.name
	}
	header.URL = o.v.with(o.parameter, next, o.pageParameter, "")
	o.headers[c.name] = header
}

// columnHeader has no URL if its column does not sort, and an Order if the list is sorted by its column.
type columnHeader struct {
	Title, URL, Order string
	Numeric           bool
}

// Text returns the header of a column of texts.
func (p pager) Text(key, title string) columnHeader {
	header := p.headers[key]
	header.Title = title
	return header
}

// Number returns the header of a column of numbers.
func (p pager) Number(key, title string) columnHeader {
	header := p.Text(key, title)
	header.Numeric = true
	return header
}
