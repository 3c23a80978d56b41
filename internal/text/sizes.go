package text

import (
	"math/big"
	"regexp"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
)

var (
	groupedDigits = regexp.MustCompile(`^[-+]?[1-9][0-9]{0,2}(,[0-9]{3})+$`)
	sizeWithUnit  = regexp.MustCompile(`^([0-9]{1,19}(?:\.[0-9]{1,19})?) ?([kmgtp])(i?)b?$`)
)

// ParseNumber reads 9894, 9,894 or −100. It rejects other commas, such as the decimal comma in 1,5.
func ParseNumber(text string, bits int) (int64, error) {
	text = strings.Replace(strings.TrimSpace(text), "−", "-", 1)
	if groupedDigits.MatchString(text) {
		text = strings.ReplaceAll(text, ",", "")
	}
	return strconv.ParseInt(text, 10, bits)
}

// ParseSize reads 4096, 1.5 GB, 1g or 64 MiB, in any case, and rounds to whole bytes. humanize.ParseBytes would take 1,5GB for 15 GB.
func ParseSize(text string) (int64, bool) {
	text = strings.ToLower(strings.TrimSpace(text))
	m := sizeWithUnit.FindStringSubmatch(text)
	if m == nil {
		n, err := ParseNumber(strings.TrimSuffix(text, "b"), 64)
		return n, err == nil && n >= 0
	}
	base := int64(1000)
	if m[3] != "" {
		base = 1024
	}
	size, _ := new(big.Rat).SetString(m[1]) // the pattern has checked it
	for range 1 + strings.Index("kmgtp", m[2]) {
		size.Mul(size, big.NewRat(base, 1))
	}
	n, err := strconv.ParseInt(size.FloatString(0), 10, 64)
	return n, err == nil && (n > 0 || size.Sign() == 0) // 0 often means "no limit", so nothing is rounded to it
}

// ParseRate reads bytes per second: a size, which may end with /s.
func ParseRate(text string) (int64, bool) {
	return ParseSize(strings.TrimSuffix(strings.ToLower(strings.TrimSpace(text)), "/s"))
}

// Size writes 512 B, 4.1 kB or 13 GB. Kafka's protocol has negative numbers for unknown sizes.
func Size(bytes int64) string {
	if bytes < 0 {
		return "unknown"
	}
	return humanize.Bytes(uint64(bytes))
}
