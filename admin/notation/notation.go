// Package notation reads numbers, durations and sizes as the console and the commands show them.
package notation

import (
	"cmp"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/admin/offsetreset"
)

var (
	groupedDigits = regexp.MustCompile(`^[-+]?[1-9][0-9]{0,2}(,[0-9]{3})+$`)
	sizeWithUnit  = regexp.MustCompile(`^([0-9]{1,19}(?:\.[0-9]{1,9})?) ?([A-Za-z]+)$`)
	unitWords     = regexp.MustCompile(` *[a-z]+( +[a-z]+)* *`)
	durationUnits = map[string]string{
		"days": "d", "day": "d", "hours": "h", "hour": "h", "minutes": "m", "minute": "m", "mins": "m", "min": "m", "seconds": "s", "second": "s",
	}
	sizeUnits = map[string]int64{
		"B": 1, "kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12, "PB": 1e15, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40,
	}
)

// ParseNumber reads 9894, 9,894 or −100. It rejects other commas, such as the decimal comma in 1,5.
func ParseNumber(text string, bits int) (int64, error) {
	text = strings.Replace(strings.TrimSpace(text), "−", "-", 1)
	if groupedDigits.MatchString(text) {
		text = strings.ReplaceAll(text, ",", "")
	}
	return strconv.ParseInt(text, 10, bits)
}

// ParseDuration reads 1d12h, 7 days or 5 min.
func ParseDuration(text string) (time.Duration, bool) {
	d, err := offsetreset.ParseAge(unitWords.ReplaceAllStringFunc(text, func(unit string) string {
		unit = strings.TrimSpace(unit)
		return cmp.Or(durationUnits[unit], unit)
	}))
	return d, err == nil && d >= 0
}

// parseSize reads 1.5 GB or 64 MiB, if that is a whole number of bytes.
func parseSize(text string) (int64, bool) {
	m := sizeWithUnit.FindStringSubmatch(text)
	if m == nil || sizeUnits[m[2]] == 0 {
		return 0, false
	}
	n, _ := new(big.Rat).SetString(m[1]) // the pattern has checked it
	n.Mul(n, big.NewRat(sizeUnits[m[2]], 1))
	return n.Num().Int64(), n.IsInt() && n.Num().IsInt64()
}

// IsDuration says that a setting counts milliseconds.
func IsDuration(key string) bool { return strings.HasSuffix(key, ".ms") }

// IsSize says that a setting or a quota counts bytes.
func IsSize(key string) bool {
	return strings.HasSuffix(key, ".bytes") || strings.HasSuffix(key, "_byte_rate")
}

// PlainValue converts the value of a setting or a quota to Kafka's notation. It leaves any other text for the broker to check.
func PlainValue(key, text string) string {
	text = strings.TrimSpace(text)
	if d, ok := ParseDuration(text); ok && IsDuration(key) && d%time.Millisecond == 0 {
		return strconv.FormatInt(d.Milliseconds(), 10)
	}
	if n, ok := parseSize(text); ok && IsSize(key) {
		return strconv.FormatInt(n, 10)
	}
	if n, err := ParseNumber(text, 64); err == nil && (IsDuration(key) || IsSize(key) || strings.HasSuffix(key, ".messages") || strings.HasSuffix(key, "_rate")) {
		return strconv.FormatInt(n, 10)
	}
	return text
}
