package cluster

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

func TestDrainSaysWhenItHasFinished(t *testing.T) {
	withConsole(t, clustertest.Options{Nodes: 2}, func(t *testing.T, c consoleCluster) {
		reloads := func() bool {
			_, markup := c.open("/ui/brokers")
			return strings.Contains(markup, `http-equiv="refresh"`)
		}
		c.CreateTopicOn("orders", [][]int32{{2}})
		c.Produce("orders", "a")
		c.shows("/ui/brokers/2/", "Leads 1 partition Replicas")
		c.post("/ui/balancer/pause", "")
		c.post("/ui/brokers/2/drain", "")
		c.comesToShow("/ui/brokers", "Broker 2 is being drained 1 replica is left")
		if progress := c.linkOn("/ui/brokers/2/", "Progress of the drain"); progress != "/ui/brokers" || !reloads() {
			t.Errorf("%s does not follow a drain that has no running move", progress)
		}
		c.post("/ui/balancer/resume", "")
		for _, page := range []string{"/ui/brokers", "/ui/brokers/2/", "/ui/brokers/2/drain"} {
			c.comesToShow(page, "The drain of broker 2 has finished")
		}
		clustertest.Soon(t, "the page stops reloading", func() bool { return !reloads() })
	})
}

func TestRefusedDrainGivesItsReasonOnce(t *testing.T) {
	withConsole(t, clustertest.Options{Nodes: 2}, func(t *testing.T, c consoleCluster) {
		c.CreateTopic("orders", 110, 2)
		c.comesToShow("/ui/brokers/2/drain", "cannot be drained", "110 replicas", "107 more", "orders-109")
		if _, markup := c.open("/ui/brokers/2/drain"); strings.Count(markup, `<td class="wide">`) != 1 {
			t.Errorf("the reason is repeated: %s", textOf(markup))
		}
	})
}

func TestHealingPromisesOnlyWhatHasAPlace(t *testing.T) {
	withConsole(t, clustertest.Options{Nodes: 3, Settings: []string{"balancer.mode=heal"}}, func(_ *testing.T, c consoleCluster) {
		c.CreateTopic("everywhere", 5, 3)
		c.CreateTopicOn("pair", [][]int32{{1, 3}})
		c.Kill(3)
		c.comesToShow("/ui/brokers", "5 of 6 replicas cannot be healed; healing begins in 29 min")
	})
}

func TestSettingsWithoutPermissionAreUnknown(t *testing.T) {
	withConsole(t, clustertest.Options{Nodes: 1, Settings: openUntilAnACL}, func(t *testing.T, c consoleCluster) {
		c.shows("/ui/brokers/1/", "authorizer.class.name")
		_, err := kadm.NewClient(c.Client()).CreateACLs(t.Context(), kadm.NewACLs().Clusters().ResourcePatternType(kadm.ACLPatternLiteral).
			Allow("User:ANONYMOUS").AllowHosts().Operations(kadm.OpDescribe))
		c.must(err)
		c.comesToShow("/ui/brokers/1/", "The settings are unknown", "This list is unknown")
	})
}

func TestEmptyCleanupPolicy(t *testing.T) {
	withConsole(t, oneNode, func(_ *testing.T, c consoleCluster) {
		c.CreateTopic("forever", 1, 1, "cleanup.policy=")
		c.shows("/ui/topics", "0 B none")
	})
}
