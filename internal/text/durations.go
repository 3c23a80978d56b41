package text

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var (
	unitWords     = regexp.MustCompile(` *[a-z]+( +[a-z]+)* *`)
	durationUnits = map[string]string{
		"days": "d", "day": "d", "hours": "h", "hour": "h", "minutes": "m", "minute": "m", "mins": "m", "min": "m", "seconds": "s", "second": "s",
	}
)

// ParseDuration reads 1d12h, 7 days, 5 min or 500ms. It rejects a negative duration.
func ParseDuration(text string) (time.Duration, bool) {
	text = unitWords.ReplaceAllStringFunc(strings.TrimSpace(text), func(unit string) string {
		unit = strings.TrimSpace(unit)
		return cmp.Or(durationUnits[unit], unit)
	})
	if days, rest, found := strings.Cut(text, "d"); found {
		n, err := strconv.ParseUint(days, 10, 16)
		if err != nil {
			return 0, false
		}
		text = fmt.Sprintf("%dh%s", 24*n, rest)
	}
	d, err := time.ParseDuration(text)
	return d, err == nil && d >= 0
}
