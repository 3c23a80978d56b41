package node_test

import (
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestFalseAlarmEnds: a healthy broker that is declared failed is fenced, and its responses to heartbeats bring it back.
func TestFalseAlarmEnds(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Voters: 3, Settings: []string{"http.address=127.0.0.1:0"}}, func(t *testing.T, c *clustertest.Cluster) {
		id := c.Node(1).Image().ControllerID()
		c.Node(id).Await("three brokers", clustertest.Serving(3))
		active, accused := c.Node(id), c.Node(id%3+1)
		declared, err := active.Controller.DeclareFailed(t.Context(), accused.ID(), accused.Incarnation)
		if err != nil || declared == 0 {
			t.Fatal(declared, err)
		}
		c.Node(accused.ID()).Await("the broker's return", func(img *metadata.Image) bool {
			b := img.Broker(accused.ID())
			return b.Revision > declared && b.Active() && !b.Failed
		})
		if got := clustertest.Scrape(t, active); got[`failure_detector_failures_total{reason="metadata_stalled"}`] == "" {
			t.Errorf("the failure detector has no metrics: %v", got)
		}
	})
}

// A second observer responds only after half of failure.detector.timeout.ms, which is longer than this socket timeout.
func TestFailureDetectorOutwaitsAShortSocketTimeout(t *testing.T) {
	options := clustertest.Options{Nodes: 3, Settings: []string{"controller.socket.timeout.ms=1000"}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		time.Sleep(2 * time.Second) // in simulated time; the failure detector suspects only a node that it has heard
		active := c.Node(c.Image().ControllerID())
		lost := active.ID()%3 + 1
		heal := c.Unplug(lost)
		defer heal()

		active.Await("two brokers", clustertest.Serving(2))
		if !active.Image().Broker(lost).Failed {
			t.Errorf("broker %d was fenced only when its session expired", lost)
		}
	})
}

// TestKilledNode: the end of a process is noticed by its closed connections, the
// controller's too, long before its session runs out; and a process that comes
// back need not wait for that either.
func TestKilledNode(t *testing.T) {
	testutil.OnlyInFull(t, "kills four processes on the real clock")
	c := newEtcdCluster(t, 3, "broker.session.timeout.ms=60000")
	c.start(bothRoles, 1, 2)
	for range 2 {
		for _, becomeController := range []bool{false, true} {
			kill := c.startProcess(3)
			c.Node(1).Await("three brokers", clustertest.Serving(3))
			if becomeController {
				// The two others give it up, one after the other.
				for _, id := range []int32{1, 2} {
					if c.Node(1).Image().ControllerID() == id {
						c.Stop(id)
						c.start(bothRoles, id)
					}
				}
				c.Node(1).Await("three brokers again", clustertest.Serving(3))
			}
			began := time.Now()
			kill()
			c.Node(1).Await("two brokers", clustertest.Serving(2))
			t.Logf("controller was %v; fenced after %v", becomeController, time.Since(began))
		}
	}
}
