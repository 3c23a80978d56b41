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
		{mainReport, nil, "`log.write.caching=true`"},
		{bucketReport, []string{"num.replica.fetchers=1"}, "`log.write.caching=true num.replica.fetchers=1`"},
		{durableReport, nil, "default configuration"},
		{durableReport, []string{"num.replica.fetchers=1"}, "`num.replica.fetchers=1`"},
	} {
		b := &bench{noKafka: true, tools: tools{settings: c.settings}}
		head := strings.Join(strings.Fields(b.describe(conditions{}, c.title)), " ")
		if want := "static and stripped, " + c.want + ", embedded etcd"; !strings.Contains(head, want) {
			t.Errorf("the report %q lacks %q:\n%s", c.title, want, head)
		}
	}
}
