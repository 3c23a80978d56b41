package score

import (
	"fmt"
	"strings"
	"time"
)

// Pressure is what a careless application has achieved, and what it has cost its broker.
type Pressure struct {
	Done, Failed int
	Took         time.Duration
	// Wait is the longest time that a bystander's record of 20 KB has taken.
	Wait time.Duration
	// RestartMiB is the peak after a restart, or 0 on a day without a restart. LimitMiB applies only to gregor.
	PeakMiB, RestartMiB, LimitMiB int
}

func (p Pressure) broken() (broken []string) {
	if p.Failed > 0 {
		broken = append(broken, fmt.Sprintf("%d of the application's items failed", p.Failed))
	}
	if peak := max(p.PeakMiB, p.RestartMiB); peak > p.LimitMiB {
		broken = append(broken, fmt.Sprintf("the broker needed %d of %d MiB", peak, p.LimitMiB))
	}
	if p.RestartMiB > 2*p.PeakMiB {
		broken = append(broken, fmt.Sprintf("the broker ran in %d MiB and restarted in %d", p.PeakMiB, p.RestartMiB))
	}
	return broken
}

// PressureTable returns the days with a careless application as a table in Markdown, or nothing if there are none.
func PressureTable(rows []Row) string {
	var table strings.Builder
	for _, r := range rows {
		p := r.Pressure
		if p == (Pressure{}) {
			continue
		}
		if table.Len() == 0 {
			table.WriteString("| day | broker | items done | failed | seconds | longest wait of 20 KB | peak MiB | after a restart |\n|---|---|---|---|---|---|---|---|\n")
		}
		restart := "-"
		if p.RestartMiB > 0 {
			restart = fmt.Sprint(p.RestartMiB)
		}
		fmt.Fprintf(&table, "| %s | %s | %d | %d | %.0f | %.2f | %d | %s |\n", r.Day, r.Broker, p.Done, p.Failed, p.Took.Seconds(), p.Wait.Seconds(), p.PeakMiB, restart)
	}
	return table.String()
}
