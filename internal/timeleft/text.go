package timeleft

import (
	"fmt"
	"strconv"
	"strings"
)

// Describe writes the progress of an operation, such as "40% of 3 TB, about 30 min left".
func Describe(bytesDone, bytesLeft, secondsLeft int64) string {
	total := bytesDone + bytesLeft
	if total <= 0 {
		return "nothing to copy"
	}
	text := fmt.Sprintf("%d%% of %s", int(100*float64(bytesDone)/float64(total)), ByteSize(total))
	if secondsLeft > 0 {
		text += ", about " + Roughly(secondsLeft) + " left"
	}
	return text
}

// Roughly writes an estimate in one unit.
func Roughly(seconds int64) string {
	switch {
	case seconds < 120:
		return fmt.Sprintf("%d s", seconds)
	case seconds < 2*3600:
		return fmt.Sprintf("%d min", (seconds+30)/60)
	}
	return fmt.Sprintf("%.1f h", float64(seconds)/3600)
}

// ByteSize writes a size with at most three digits, such as "12.5 GB".
func ByteSize(bytes int64) string {
	n, unit := float64(bytes), 0
	for ; n >= 999.5 && unit < 4; unit++ {
		n /= 1000
	}
	digits := 0
	if n < 99.95 {
		digits = 1
	}
	return strings.TrimSuffix(strconv.FormatFloat(n, 'f', digits, 64), ".0") + " " + []string{"B", "kB", "MB", "GB", "TB"}[unit]
}
