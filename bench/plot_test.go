package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPlot(t *testing.T) {
	curves := []curve{
		{"gregor", []point{{2000, 0.4, false}, {16000, 10, false}, {31000, 900, true}}},
		{"kafka", []point{{2000, 10, false}, {9000, 1000, true}}},
	}
	if a := axesFor(curves); a != (axes{step: 5000, most: 35000, low: -1, high: 3}) {
		t.Errorf("axes %+v", a)
	}
	dir := t.TempDir()
	if err := writeDocument(filepath.Join(dir, "r.md"), cachingReport, "", []result{{outcome: outcome{Plot: plot(curves)}, number: "18"}}); err != nil {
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
	if c := svg.Circles[1]; c.Y != (plotTop+plotBottom)/2 || c.X != 359.1 {
		t.Errorf("16,000 records per second at 10 ms are drawn at %v", c)
	}
}
