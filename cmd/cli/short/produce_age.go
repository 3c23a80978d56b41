package short

import (
	"context"
	"fmt"
	"time"
)

// warnIfExpired names the first record that the topic's retention may delete at its next check. A time in 1970 gets a warning whatever the
// retention is, because seconds were probably taken for milliseconds.
func (p *producer) warnIfExpired(ctx context.Context, to *delivery, timestamp time.Time, line int) {
	if p.warnedOfAge || timestamp.IsZero() || timestamp.UnixMilli() < 0 {
		return
	}
	var retention time.Duration
	if to.producer != nil {
		retention = to.producer.Retention(ctx)
	}
	expired := retention > 0 && time.Since(timestamp) > retention
	const firstTenDigits = 1_000_000_000
	seemsSeconds := timestamp.UnixMilli() >= firstTenDigits && timestamp.UnixMilli() < 10*firstTenDigits
	if !expired && !seemsSeconds {
		return
	}
	p.warnedOfAge = true
	warning := fmt.Sprintf("line %d has the time %s", line, timestamp.UTC().Format(time.RFC3339))
	if expired {
		warning += fmt.Sprintf(", but %s keeps records for %s, so the broker may delete such records within minutes", p.topic, roughAge(retention.Milliseconds()))
	}
	advice := "raise retention.ms, or remove the field time"
	if seemsSeconds {
		advice = "a number counts milliseconds, not seconds"
	}
	fmt.Fprintf(p.session.Err, "warning: %s; %s\n", warning, advice)
}
