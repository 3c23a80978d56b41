package main

import (
	"strings"
	"testing"
)

func TestReportNamesGregorsSettings(t *testing.T) {
	for _, c := range []struct {
		title    string
		settings []string
		want     string
	}{
		{cachingReport, nil, "`log.write.caching=true`"},
		{bucketReport, []string{"num.replica.fetchers=1"}, "`log.write.caching=true num.replica.fetchers=1`"},
		{mainReport, nil, "default configuration"},
		{mainReport, []string{"num.replica.fetchers=1"}, "`num.replica.fetchers=1`"},
	} {
		b := &bench{noKafka: true, tools: tools{settings: c.settings}}
		head := strings.Join(strings.Fields(b.describe(conditions{}, c.title)), " ")
		if want := "static and stripped, " + c.want + ", embedded etcd"; !strings.Contains(head, want) {
			t.Errorf("the report %q lacks %q:\n%s", c.title, want, head)
		}
	}
}

func TestMainReportBeginsWithWhatMatters(t *testing.T) {
	text := document(mainReport, "head\n", []result{
		{number: "1", outcome: outcome{Body: "bulk", KafkaFaster: []string{"slower"}}},
		{number: "41.1", outcome: outcome{Body: "grid", Warnings: []string{"no disk"}}},
	}, "")
	rest := text
	for _, want := range []string{"**no disk**", "head", "## Where Kafka is faster", "- Scenario 1: slower", "grid", "bulk"} {
		var found bool
		if _, rest, found = strings.Cut(rest, want); !found {
			t.Fatalf("%q is missing or out of order:\n%s", want, text)
		}
	}
}
