package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
)

// sortKey orders the rows of a list by one column.
type sortKey[T any] struct {
	name    string
	compare func(a, b T) int
	// descending says that compare puts the largest first.
	descending bool
	isDefault  bool
}

func ascending[T any, V cmp.Ordered](name string, value func(T) V) sortKey[T] {
	return sortKey[T]{name: name, compare: func(a, b T) int { return cmp.Compare(value(a), value(b)) }}
}

func descending[T any, V cmp.Ordered](name string, value func(T) V) sortKey[T] {
	return sortKey[T]{name: name, compare: func(a, b T) int { return cmp.Compare(value(b), value(a)) }, descending: true}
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

// sortedPage sorts a list as the request asks, and returns a page of it as cutBy does. sort=lag names a key, and sort=-lag reverses it.
func sortedPage[T any](v *visit, parameter string, rows []T, keys []sortKey[T], lookups ...lookup[T]) ([]T, pager) {
	sortParameter := strings.TrimPrefix(parameter+"-sort", "from-")
	name, reversed := strings.CutPrefix(v.FormValue(sortParameter), "-")
	var forPage []lookup[T]
	for _, l := range lookups {
		needed := slices.Contains(l.keys, name)
		if needed && l.mostRows > 0 && len(rows) > l.mostRows {
			v.notice("This column sorts up to %s rows. Search for a part of the name first.", number(l.mostRows))
			name, reversed, needed = "", false, false
		}
		if needed {
			l.fill(rows)
		} else {
			forPage = append(forPage, l)
		}
	}
	headers := map[string]columnHeader{}
	for _, key := range keys {
		header := columnHeader{URL: v.with(sortParameter, key.name, parameter, "")}
		if key.name == name || key.isDefault && name == "" {
			header.Order = key.sort(rows, reversed)
			if !reversed {
				header.URL = v.with(sortParameter, "-"+key.name, parameter, "")
			}
		}
		headers[key.name] = header
	}
	rows, p := cutBy(v, parameter, rows)
	for _, l := range forPage {
		l.fill(rows)
	}
	if v.Method == http.MethodGet { // the address of a rejected form has no page
		p.headers, p.Sort = headers, v.FormValue(sortParameter)
	}
	return rows, p
}

// sort returns the value for aria-sort.
func (k sortKey[T]) sort(rows []T, reversed bool) (order string) {
	compare := k.compare
	if reversed {
		compare = func(a, b T) int { return k.compare(b, a) }
	}
	slices.SortStableFunc(rows, compare)
	if k.descending != reversed {
		return "descending"
	}
	return "ascending"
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
