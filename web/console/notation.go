package console

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/big"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/internal/offsetreset"
)

// Forms accept numbers, durations and sizes as the pages show them.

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

// parseNumber reads 9894, 9,894 or −100. It rejects other commas, such as the decimal comma in 1,5.
func parseNumber(text string, bits int) (int64, error) {
	text = strings.Replace(strings.TrimSpace(text), "−", "-", 1)
	if groupedDigits.MatchString(text) {
		text = strings.ReplaceAll(text, ",", "")
	}
	return strconv.ParseInt(text, 10, bits)
}

// parseDuration reads 1d12h, as the commands do, and also 7 days or 5 min.
func parseDuration(text string) (time.Duration, bool) {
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

func isDuration(key string) bool { return strings.HasSuffix(key, ".ms") }

func isSize(key string) bool {
	return strings.HasSuffix(key, ".bytes") || strings.HasSuffix(key, "_byte_rate")
}

// plainValue converts the value of a setting or a quota to Kafka's notation. It leaves any other text for the broker to check.
func plainValue(key, text string) string {
	text = strings.TrimSpace(text)
	if d, ok := parseDuration(text); ok && isDuration(key) && d%time.Millisecond == 0 {
		return strconv.FormatInt(d.Milliseconds(), 10)
	}
	if n, ok := parseSize(text); ok && isSize(key) {
		return strconv.FormatInt(n, 10)
	}
	if n, err := parseNumber(text, 64); err == nil && (isDuration(key) || isSize(key) || strings.HasSuffix(key, ".messages") || strings.HasSuffix(key, "_rate")) {
		return strconv.FormatInt(n, 10)
	}
	return text
}

// Readable is a large duration or size with a unit, and otherwise empty.
func (s setting) Readable() (text string) {
	n, err := strconv.ParseInt(s.Value, 10, 64)
	switch {
	case err != nil || n < 1000 || n == math.MaxInt64:
	case isDuration(s.Name) && n <= math.MaxInt64/int64(time.Millisecond):
		text = ago(time.Duration(n) * time.Millisecond)
	case isSize(s.Name):
		text = byteSize(n)
	}
	if text != "" && plainValue(s.Name, text) != s.Value {
		return "about " + text
	}
	return text
}

// Examples shows the units that a setting's value may have.
func (s setting) Examples() string {
	switch {
	case isDuration(s.Name):
		return "Milliseconds, or a duration such as 7 days, 12h or 30 min."
	case isSize(s.Name):
		return "Bytes, or a size such as 500 MB or 1 GiB."
	}
	return ""
}

// parsePartitions reads a list such as "0, 3-5" for a topic with so many partitions.
func parsePartitions(text string, count int) ([]int32, error) {
	chosen := map[int32]bool{}
	for item := range strings.SplitSeq(text, ",") {
		first, last, isRange := strings.Cut(item, "-")
		if !isRange {
			last = first
		}
		from, fromErr := strconv.Atoi(strings.TrimSpace(first))
		to, toErr := strconv.Atoi(strings.TrimSpace(last))
		if fromErr != nil || toErr != nil || from > to || to >= count {
			return nil, &failure{http.StatusBadRequest, fmt.Sprintf("“%s” is no list of partitions, such as 0, 3-5. The topic has the partitions 0 to %d.", text, count-1)}
		}
		for id := int32(from); id <= int32(to); id++ {
			if chosen[id] {
				return nil, &failure{http.StatusBadRequest, fmt.Sprintf("Partition %d is listed twice.", id)}
			}
			chosen[id] = true
		}
	}
	return slices.Sorted(maps.Keys(chosen)), nil
}
