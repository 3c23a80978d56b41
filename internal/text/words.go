package text

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
)

// Plural is the form of a noun for n things.
func Plural[N int | int64](n N, noun string) string {
	return english.PluralWord(int(min(n, 2)), noun, "")
}

// Count writes "1 member" or "2 members".
func Count[N int | int64](n N, noun string) string { return fmt.Sprintf("%d %s", n, Plural(n, noun)) }

// Join is strings.Join for ids and other values.
func Join[T any](items []T, separator string) string {
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = fmt.Sprint(item)
	}
	return strings.Join(texts, separator)
}

// List writes the first items, and counts the rest: "a, b and 3 more".
func List[T any](items []T, most int) string {
	if len(items) <= most {
		return Join(items, ", ")
	}
	return Join(items[:most], ", ") + " " + AndMore(len(items)-most)
}

// Few is a List of the first five distinct items, in order.
func Few[T cmp.Ordered](items []T) string {
	return List(slices.Compact(slices.Sorted(slices.Values(items))), 5)
}

// AndMore ends a shortened list.
func AndMore(omitted int) string { return fmt.Sprintf("and %d more", omitted) }

// Sentences joins texts, of which the first may be empty or lack its period.
func Sentences(first, second string) string {
	if first == "" {
		return second
	}
	return strings.TrimSuffix(first, ".") + ". " + second
}
