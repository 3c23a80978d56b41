package node

import (
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/internal/loglimit"
	"github.com/gregor-broker/gregor/internal/testutil"
	"github.com/gregor-broker/gregor/metadata"
)

// matching returns the lines that have one of the texts.
func (s *safeBuffer) matching(texts ...string) (lines []string) {
	for line := range strings.Lines(s.text()) {
		for _, text := range texts {
			if strings.Contains(line, text) {
				lines = append(lines, line)
				break
			}
		}
	}
	return lines
}

func TestOrdinaryDaysLogNoWarningOfEtcd(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	for _, protocol := range []string{"PLAINTEXT", "SSL"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 3)
			if protocol == "SSL" {
				c.lines = between(t, testutil.NewAuthority(t), protocol)
			}
			log := &safeBuffer{}
			c.log = log
			c.start(bothRoles, 1, 2)
			kill := c.startProcess(3)
			c.start("broker", 4)
			c.await(4, "the first start", serving(4))
			for _, id := range []int32{1, 2} {
				c.stop(id)
				c.start(bothRoles, id)
				c.await(4, "a restart", serving(4))
			}
			kill()
			c.await(4, "a failover", func(img *metadata.Image) bool { return serving(3)(img) && img.ControllerID() != 3 })
			c.start(bothRoles, 3)
			createOn(t, c.nodes[4], "t", 1, 2, 3)
			for _, line := range log.matching(`"component":"etcd"`, "etcd watch") {
				// An operator can act on a disk that takes more than a second for a sync, as a busy test machine's does.
				if !strings.Contains(line, `"level":"info"`) && !strings.Contains(line, "slow fdatasync") {
					t.Error(line)
				}
			}
		})
	}
}

func TestNodeLimitsRepeatedWarnings(t *testing.T) { simulated(t, testNodeLimitsRepeatedWarnings) }

func testNodeLimitsRepeatedWarnings(t *testing.T) {
	c, log := newCluster(t, 1), &safeBuffer{}
	c.log = log
	c.start(bothRoles, 1)
	for range 10 * loglimit.Burst {
		c.nodes[1].log.Warn().Msg("flood")
	}
	c.stop(1)
	if passed, counted := log.matching(`"message":"flood"`), log.matching(`"repeated":"flood"`); len(passed) > 2*loglimit.Burst || len(counted) == 0 {
		t.Errorf("%d lines passed, and the others were counted in %q", len(passed), counted)
	}
}
