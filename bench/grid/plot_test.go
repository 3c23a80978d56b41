package grid

import (
	"encoding/xml"
	"fmt"
	"strings"
	"testing"
)

func TestPlot(t *testing.T) {
	results := threeResults(t)
	if s := scaleFor(results); s != (scale{-3, 2}) {
		t.Errorf("scale %v", s)
	}
	var plot struct {
		Paths []struct {
			Class string `xml:"class,attr"`
			D     string `xml:"d,attr"`
		} `xml:"path"`
	}
	if err := xml.Unmarshal([]byte(Plot(results)), &plot); err != nil {
		t.Fatal(err)
	}
	var p50 []string
	for _, p := range plot.Paths {
		if p.Class == P50 {
			p50 = append(p50, p.D)
		}
	}
	// The first marker is the legend's. The worst point has the first row, and its factor of 4 is at the right edge.
	if len(p50) != 4 || !strings.HasPrefix(p50[1], fmt.Sprintf("M%d.0 %d.0", plotRight, plotTop+rowHeight/2)) {
		t.Errorf("the markers of p50 are %q", p50)
	}
}
