package timeleft

import (
	"fmt"

	"github.com/gregor-broker/gregor/internal/text"
)

// Describe writes the progress of an operation, such as "40% of 3.0 TB, about 30 min left".
func Describe(bytesDone, bytesLeft, secondsLeft int64) string {
	total := bytesDone + bytesLeft
	if total <= 0 {
		return "nothing to copy"
	}
	text := fmt.Sprintf("%d%% of %s", int(100*float64(bytesDone)/float64(total)), text.Size(total))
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
