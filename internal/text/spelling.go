package text

import (
	"slices"
	"strings"
	"unicode"
)

// PlainName is a name without what people add to it: capital letters, and other
// signs between the words.
func PlainName(name string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '_' || r == '-' || unicode.IsSpace(r):
			return '.'
		case !unicode.IsPrint(r):
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

// Distance is the edit distance of two names, or at least limit.
func Distance(a, b string, limit int) int {
	if d := len(a) - len(b); d >= limit || -d >= limit {
		return limit
	}
	prev := make([]int, len(b)+1)
	for j := range prev {
		prev[j] = j
	}
	for i := 1; i <= len(a); i++ {
		cur := make([]int, len(b)+1)
		cur[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			cur[j] = min(prev[j]+1, cur[j-1]+1, prev[j-1]+cost)
		}
		if slices.Min(cur) >= limit {
			return limit
		}
		prev = cur
	}
	return prev[len(b)]
}
