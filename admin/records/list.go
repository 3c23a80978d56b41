package records

import "slices"

// List is the result of a lookup. Unless the lookup says that it is complete, rows may be missing, and an empty list means "unknown".
type List[T any] struct {
	Rows     []T
	Complete bool
}

// Whole is a list that is known to have all its rows.
func Whole[T any](rows []T) List[T] { return List[T]{Rows: rows, Complete: true} }

// Without removes rows in place, as a search does. The rest is as complete as the list was.
func (l List[T]) Without(unwanted func(T) bool) List[T] {
	return List[T]{Rows: slices.DeleteFunc(l.Rows, unwanted), Complete: l.Complete}
}
