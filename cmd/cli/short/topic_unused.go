package short

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/internal/clients"
	"github.com/gregor-broker/gregor/internal/text"
)

// listUnused fails if a broker is missing, and then lists no topic, so that a script cannot delete a topic that is in use.
func (f *flags) listUnused(cmd *cobra.Command, age string) error {
	period, ok := text.ParseDuration(age)
	if !ok || period <= 0 {
		return fmt.Errorf("--unused %q: it is a period such as 7d or 12h", age)
	}
	var report clients.TopicReport
	if err := f.askAboutClients(cmd.Context(), clients.TopicsPath, nil, &report); err != nil {
		return err
	}
	if len(report.Missing) > 0 {
		var reasons []string
		for _, m := range report.Missing {
			reasons = append(reasons, m.String())
		}
		return fmt.Errorf("it is unknown which topics are unused: %s", strings.Join(reasons, ", "))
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
	err := f.print(cmd.OutOrStdout(), report, lines)
	observed := "Reads were observed for " + roughAge(report.ObservedMs) + ", since the last start of a broker."
	if report.ObservedMs < period.Milliseconds() {
		observed = "warning: " + observed + " That is less than " + age + ", so earlier readers that commit no offsets are unknown."
	}
	fmt.Fprintln(f.session.Err, observed)
	return err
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
