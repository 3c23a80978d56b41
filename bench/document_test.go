package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/suite"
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
		b := &suite.Bench{NoKafka: true, Tools: brokers.Tools{Settings: c.settings}}
		head := strings.Join(strings.Fields(describe(b, conditions{}, c.title)), " ")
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

func TestPlot(t *testing.T) {
	curves := []report.Curve{
		{Name: "gregor", Points: []report.Point{{Records: 2000, P99: 0.4, Overloaded: false}, {Records: 16000, P99: 10, Overloaded: false}, {Records: 31000, P99: 900, Overloaded: true}}},
		{Name: "kafka", Points: []report.Point{{Records: 2000, P99: 10, Overloaded: false}, {Records: 9000, P99: 1000, Overloaded: true}}},
	}
	if a := report.AxesFor(curves); a != (report.Axes{Step: 5000, Most: 35000, Low: -1, High: 3}) {
		t.Errorf("axes %+v", a)
	}
	dir := t.TempDir()
	if err := writeDocument(filepath.Join(dir, "r.md"), cachingReport, "", []result{{outcome: outcome{Plot: report.Plot(curves)}, number: "18"}}); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(filepath.Join(dir, "r.md")); err != nil || !strings.Contains(string(text), "](r.svg)") {
		t.Errorf("the report does not link to the plot: %v\n%s", err, text)
	}
	data, err := os.ReadFile(filepath.Join(dir, "r.svg"))
	if err != nil {
		t.Fatal(err)
	}
	var svg struct {
		Circles []struct {
			X float64 `xml:"cx,attr"`
			Y float64 `xml:"cy,attr"`
		} `xml:"circle"`
	}
	if err := xml.Unmarshal(data, &svg); err != nil || len(svg.Circles) != 3 {
		t.Fatalf("%d circles, %v", len(svg.Circles), err)
	}
	// 10 ms is halfway between 0.1 ms and 1,000 ms on a logarithmic scale.
	if c := svg.Circles[1]; c.Y != (report.PlotTop+report.PlotBottom)/2 || c.X != 359.1 {
		t.Errorf("16,000 records per second at 10 ms are drawn at %v", c)
	}
}
