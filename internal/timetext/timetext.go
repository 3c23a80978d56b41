// Package timetext rewrites the spellings of a time that databases and data frames export, so that a parser of RFC 3339 accepts them.
package timetext

import (
	"cmp"
	"regexp"
)

var spelling = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)[T ](\d\d?:\d\d:\d\d(?:[.,]\d+)?)(?: ?(?:(Z)|([+-]\d\d)(?::?(\d\d))?))?$`)

// Normalize turns "2026-01-31 13:45:00 +0100" into "2026-01-31T13:45:00+01:00". It adds no zone, and leaves other text as it is.
func Normalize(text string) string {
	parts := spelling.FindStringSubmatch(text)
	if parts == nil {
		return text
	}
	date, clock, zone, hours, minutes := parts[1], parts[2], parts[3], parts[4], parts[5]
	if hours != "" {
		zone = hours + ":" + cmp.Or(minutes, "00")
	}
	return date + "T" + clock + zone
}
