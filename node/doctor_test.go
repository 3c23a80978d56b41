package node_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// The other cases are in doctor. These need etcd, and so the real clock.
func TestDoctorNamesLostVoters(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 3, "controlled.shutdown.enable=false")
	c.start("controller", 1, 2, 3)
	c.start("broker", 4)
	finds := func(summary string) {
		t.Helper()
		var report *diagnosis.Report
		for range 30 { // a report waits a second or more for a voter that is down
			report = c.Node(4).Doctor().Diagnose(t.Context(), auth.Requester{})
			if slices.ContainsFunc(report.Problems, func(f diagnosis.Finding) bool { return strings.Contains(f.Summary, summary) }) {
				return
			}
		}
		t.Fatalf("no %q in %+v", summary, report)
	}
	c.Stop(3)
	finds("Controller 3, a voter of the quorum, does not respond")
	c.Stop(2)
	finds("Broker 4 reaches no quorum")
	c.start("controller", 2)
	c.Stop(4)
}
