package cluster

import (
	"bufio"
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// followLive opens the stream of Live. until returns the lines up to the next one that has a text.
func (c consoleCluster) followLive() (until func(text string) string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Minute)
	c.t.Cleanup(cancel)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.Node(1).ConsoleURL()+"live/events", http.NoBody)
	c.must(err)
	resp, err := c.Node(1).HTTP().Transport.RoundTrip(req)
	c.must(err)
	c.t.Cleanup(func() { _ = resp.Body.Close() })
	lines := bufio.NewScanner(resp.Body)
	return func(text string) (events string) {
		c.t.Helper()
		for lines.Scan() {
			if events += lines.Text(); strings.Contains(lines.Text(), text) {
				return events
			}
		}
		c.t.Fatalf("no event has %q: %v\n%s", text, lines.Err(), events)
		return ""
	}
}

const noNotices = "data: []"

func TestLiveNamesAHangingBrokerUntilItResponds(t *testing.T) {
	withConsole(t, clustertest.Options{Nodes: 3, Settings: outages["a broker hangs"].settings}, func(_ *testing.T, c consoleCluster) {
		c.CreateTopicOn("lonely", [][]int32{{3}})
		until := c.followLive()
		until(noNotices)
		heal := c.Unplug(3)
		until("Broker 3 did not respond")
		heal()
		until(noNotices)
	})
}

func TestLiveThatBeganInAnOutageShowsOnlyNewRecords(t *testing.T) {
	testutil.OnlyInFull(t, "follows a topic through an outage of a broker")
	withConsole(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c consoleCluster) {
		c.CreateTopicOn("lonely", [][]int32{{3}})
		c.Produce("lonely", "old-value")
		heal := c.Unplug(3)
		c.comesToShow("/ui/topics", "No leader")
		until := c.followLive()
		until("without a leader are missing: lonely-0")
		heal()
		c.Produce("lonely", "new-value")
		if events := until("new-value"); strings.Contains(events, "old-value") {
			t.Errorf("an old record came as a new one: %s", events)
		}
		until(noNotices)
	})
}
