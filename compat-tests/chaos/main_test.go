package main

import (
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// A short form of the kill loop that design/fault-tests.md names.
func TestKillLoop(t *testing.T) {
	if !harness.Full() {
		t.Skip("kills a broker for a while in real time: set GREGOR_TEST_FULL=1")
	}
	o := options{
		duration: 15 * time.Second, period: 2 * time.Second, seed: 1, chosen: "kill,storm,term", admin: "none",
		broker: "gregor", brokers: 1, clients: "franz-go", rate: 8, dir: t.TempDir(),
	}
	var out strings.Builder
	if run(o, &out) != 0 {
		t.Error("the run failed")
	}
	t.Log(out.String())
}
