package cluster

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// TestMonitoringAsksForWhatIsThere: each metric in the dashboard and in the alerts is one that
// the broker has.
func TestMonitoringAsksForWhatIsThere(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone("http.address=127.0.0.1:0", "offsets.topic.num.partitions=1")
		o := newOperator(t, n, kgo.MaxVersions(kversion.V3_9_0()))
		o.n.CreateTopic("t", 1, 1)
		n.Produce("t", "v")
		o.commitOffset("g", "t", 0)
		there := scrapePage(t, n, "/metrics/kafka").names()
		for name := range scrapePage(t, n, "/metrics").names() {
			there[name] = true
		}
		// Some have a series only when something happened. This page has them all.
		page, err := os.ReadFile("../../docs/metrics.md")
		if err != nil {
			t.Fatal(err)
		}
		_, list, _ := strings.Cut(string(page), "\n## All metrics\n")

		metric := regexp.MustCompile(`\b(gregor|kafka|process|go)_[a-z_]+`)
		label := regexp.MustCompile(`\{[^}]*\}`)
		check := func(file, text string) {
			for _, name := range metric.FindAllString(label.ReplaceAllString(text, ""), -1) {
				base := strings.TrimSuffix(strings.TrimSuffix(name, "_bucket"), "_count")
				if !there[name] && !strings.Contains(list, "`"+base+"`") && !strings.Contains(list, "`"+base+"{") {
					t.Errorf("%s asks for %s, which nothing serves", file, name)
				}
			}
		}
		dashboard, err := os.ReadFile("../../release/monitoring/grafana.json")
		if err != nil {
			t.Fatal(err)
		}
		var d struct {
			Panels []struct {
				Targets []struct{ Expr string }
			}
			Templating struct {
				List []struct{ Definition string }
			}
		}
		if err := json.Unmarshal(dashboard, &d); err != nil {
			t.Fatal(err)
		}
		queries := 0
		for _, p := range d.Panels {
			for _, target := range p.Targets {
				queries++
				check("grafana.json", target.Expr)
			}
		}
		for _, v := range d.Templating.List {
			check("grafana.json", v.Definition)
		}
		if queries < 20 {
			t.Errorf("the dashboard has %d queries", queries)
		}
		alerts, err := os.ReadFile("../../release/monitoring/alerts.yaml")
		if err != nil {
			t.Fatal(err)
		}
		check("alerts.yaml", string(alerts))
	})
}

func TestQuorumMetrics(t *testing.T) {
	t.Parallel()
	got := clustertest.Scrape(t, clustertest.OnThisMachine(t).StandaloneWith(node.Options{}, "log.dirs="+t.TempDir(), "metadata.store=etcd", "http.address=127.0.0.1:0"))
	if fsyncs, changes := got["metadata_quorum_fsync_seconds_count"], got["metadata_quorum_leader_changes_total"]; fsyncs == "" || fsyncs == "0" || changes != "0" {
		t.Errorf("%q fsyncs and %q changes of the leader", fsyncs, changes)
	}
}
