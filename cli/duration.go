package cli

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

var isoDuration = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?i)([-+]?)P(?:([-+]?[0-9]+)D)?(?:T(?:([-+]?[0-9]+)H)?(?:([-+]?[0-9]+)M)?(?:([-+]?[0-9]+)(?:[.,]([0-9]{0,9}))?S)?)?$`)
})

var errDuration = errors.New("Text cannot be parsed to a Duration")

// ParseDuration reads what Java prints of one: PnDTnHnMn.nS.
func ParseDuration(text string) (time.Duration, error) {
	m := isoDuration().FindStringSubmatch(text)
	if m == nil || strings.Join(m[2:], "") == "" || strings.HasSuffix(strings.ToUpper(text), "T") {
		return 0, errDuration
	}
	var sum time.Duration
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
		if m[i+2] == "" {
			continue
		}
		n, err := strconv.ParseInt(m[i+2], 10, 64)
		// Four of them must fit into the 292 years of a time.Duration.
		if limit := int64(70 * 365 * 24 * time.Hour / unit); err != nil || n > limit || n < -limit {
			return 0, errors.New("a duration has at most 70 years")
		}
		sum += time.Duration(n) * unit
	}
	if m[6] != "" {
		nanos, _ := strconv.Atoi((m[6] + "000000000")[:9])
		if strings.HasPrefix(m[5], "-") {
			nanos = -nanos
		}
		sum += time.Duration(nanos)
	}
	if m[1] == "-" {
		sum = -sum
	}
	return sum, nil
}
