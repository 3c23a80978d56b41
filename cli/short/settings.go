package short

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/gregor-broker/gregor/internal/text"
)

var numberWithUnit = regexp.MustCompile(`^[0-9][0-9a-zA-Z., ]*[a-zA-Z]$`)

// parseSetting reads key=value, and converts a duration such as 3d or a size such as 10GB to the number that Kafka expects.
func parseSetting(pair string) (key, value string, _ error) {
	key, value, ok := strings.Cut(pair, "=")
	if !ok {
		return "", "", fmt.Errorf("%s is not of the form key=value", pair)
	}
	key = strings.TrimSpace(key)
	var forms string
	switch {
	case text.IsDuration(key):
		forms = "milliseconds, or a duration such as 7d, 12h or 30min"
	case text.IsSize(key):
		forms = "bytes, or a size such as 500MB or 1GiB"
	default:
		return key, value, nil
	}
	if text.IsDuration(key) && text.IsAmbiguousRetention(key, value) {
		return "", "", fmt.Errorf("%s: write %sin for minutes, or a number of days for months, such as 90d", pair, strings.TrimSpace(value))
	}
	if positive, negative := strings.CutPrefix(strings.TrimSpace(value), "-"); negative && numberWithUnit.MatchString(positive) {
		return "", "", fmt.Errorf("%s: a value with a unit cannot be negative", pair)
	}
	value = text.PlainValue(key, value)
	if numberWithUnit.MatchString(value) {
		return "", "", fmt.Errorf("%s: write %s", pair, forms)
	}
	return key, value, nil
}
