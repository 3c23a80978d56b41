package handler

import "sync"

// listPool reuses the lists of responses that have an entry for each group or offset. Lag exporters ask for thousands of groups every few
// seconds, and collecting such a list costs more than filling it.
type listPool[T any] struct{ pool sync.Pool }

// longestPooledList keeps one huge response from holding its memory for as long as small ones follow.
const longestPooledList = 16 << 10

type pooledList[T any] struct {
	items []T
	from  *listPool[T]
}

// get returns an empty list.
func (p *listPool[T]) get() *pooledList[T] {
	if l, ok := p.pool.Get().(*pooledList[T]); ok {
		return l
	}
	return &pooledList[T]{from: p}
}

// forResponse returns an empty list that is released with the request. Only a connection is done with its response by then: a caller
// within the broker keeps the response.
func (p *listPool[T]) forResponse(r *Request) *pooledList[T] {
	if r.Client == nil {
		return &pooledList[T]{}
	}
	l := p.get()
	r.list = l
	return l
}

func (l *pooledList[T]) release() {
	if cap(l.items) <= longestPooledList {
		clear(l.items)
		l.items = l.items[:0]
		l.from.pool.Put(l)
	}
}
