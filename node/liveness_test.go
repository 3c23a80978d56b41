package node

import (
	"testing"

	"github.com/gregor-broker/gregor/metadata"
)

// TestFalseAlarmEnds: a healthy broker that is declared failed is fenced, and its responses to heartbeats bring it back.
func TestFalseAlarmEnds(t *testing.T) { simulated(t, testFalseAlarmEnds) }

func testFalseAlarmEnds(t *testing.T) {
	c := newCluster(t, 3, "http.address=127.0.0.1:0")
	c.start("broker,controller", 1, 2, 3)
	c.await(1, "three brokers", serving(3))
	id := c.nodes[1].image().ControllerID()
	c.await(id, "three brokers", serving(3))
	active, accused := c.nodes[id], c.nodes[id%3+1]
	declared, err := active.controller.DeclareFailed(t.Context(), accused.id, accused.incarnation)
	if err != nil || declared == 0 {
		t.Fatal(declared, err)
	}
	c.await(accused.id, "the broker's return", func(img *metadata.Image) bool {
		b := img.Broker(accused.id)
		return b.Revision > declared && b.Active() && !b.Failed
	})
	if got := scrape(t, active); got[`failure_detector_failures_total{reason="metadata_stalled"}`] == "" {
		t.Errorf("the failure detector has no metrics: %v", got)
	}
}
