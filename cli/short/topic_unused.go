package short

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/internal/clients"
	"github.com/gregor-broker/gregor/internal/text"
)

// listUnused fails unless all brokers have watched for the whole period, so that a script cannot delete a topic that is in use.
func (f *flags) listUnused(cmd *cobra.Command, age string) error {
	period, ok := text.ParseDuration(age)
	if !ok || period <= 0 {
		return fmt.Errorf("--unused %q: it is a period such as 7d or 12h", age)
	}
	var report clients.TopicReport
	if err := f.askBroker(cmd.Context(), clients.TopicsPath, nil, &report); err != nil {
		return err
	}
	if len(report.Missing) > 0 {
		var reasons []string
		for _, m := range report.Missing {
			reasons = append(reasons, m.String())
		}
		return fmt.Errorf("it is unknown which topics are unused: %s", strings.Join(reasons, ", "))
	}
	if report.ObservedMs < period.Milliseconds() {
		return fmt.Errorf("it is unknown which topics are unused: a broker started %s ago, and knows nothing of earlier readers; ask for a shorter period",
			roughAge(report.ObservedMs))
	}
	unused := []clients.TopicUse{}
	lines := &table{head: []string{"TOPIC", "WRITTEN", "COMMITTED", "READ"}, empty: "no unused topics"}
	for _, t := range report.Topics {
		if !t.UsedWithin(period) {
			unused = append(unused, t)
			lines.add(t.Topic, ageCell(t.WrittenMs), ageCell(t.CommittedMs), lastRead(t))
		}
	}
	report.Topics = unused
	return f.print(cmd.OutOrStdout(), report, lines)
}

func lastRead(t clients.TopicUse) string {
	if t.ReadMs != nil && *t.ReadMs <= t.ObservedMs {
		return roughAge(*t.ReadMs)
	}
	return "not in the " + roughAge(t.ObservedMs) + " observed"
}

func ageCell(ms *int64) string {
	if ms == nil {
		return "-"
	}
	return roughAge(*ms)
}
