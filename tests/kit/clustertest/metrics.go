package clustertest

import (
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// Scrape reads a node's metrics that begin with gregor_, by name and labels. Each must be
// once in the tables of docs/metrics.md.
func Scrape(t *testing.T, n *Node) map[string]string {
	t.Helper()
	status, body := n.Do(http.MethodGet, "/metrics", "")
	if status != http.StatusOK {
		t.Fatalf("%d: %s", status, body)
	}
	page, err := os.ReadFile(testutil.InRepository(t, "docs/metrics.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, list, _ := strings.Cut(string(page), "\n## All metrics\n")
	values := map[string]string{}
	for line := range strings.SplitSeq(body, "\n") {
		if rest, ok := strings.CutPrefix(line, "# HELP gregor_"); ok {
			name, _, _ := strings.Cut(rest, " ")
			if n := strings.Count(list, "`gregor_"+name+"`") + strings.Count(list, "`gregor_"+name+"{"); n != 1 {
				t.Errorf("gregor_%s is %d times in the tables of docs/metrics.md, and has to be there once", name, n)
			}
		}
		if name, ok := strings.CutPrefix(line, "gregor_"); ok {
			at := strings.LastIndexByte(name, ' ')
			values[name[:at]] = name[at+1:]
		}
	}
	return values
}

// Samples returns the samples of a page in the format of Prometheus, by name and labels.
func Samples(t *testing.T, n *Node, path string) map[string]float64 {
	t.Helper()
	status, body := n.Do(http.MethodGet, path, "")
	if status != http.StatusOK {
		t.Fatalf("%s: %d %s", path, status, body)
	}
	out := map[string]float64{}
	for line := range strings.Lines(body) {
		if at := strings.LastIndexByte(line, ' '); at > 0 && line[0] != '#' {
			value, err := strconv.ParseFloat(strings.TrimSpace(line[at:]), 64)
			if err != nil {
				t.Fatalf("%q: %v", line, err)
			}
			out[line[:at]] = value
		}
	}
	return out
}
