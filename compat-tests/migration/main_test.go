// Package migration moves real Apache Kafkas to gregor with gregor import, and back.
package migration

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

var (
	releasesFlag = flag.String("releases", "3.3.2,3.5.2,3.7.2,3.9.1,4.1.1,"+harness.KafkaVersion, "which releases of Apache Kafka to move from")
	kafkaFlag    = flag.Bool("kafka", false, "run the tests: they all need a JVM and Apache Kafka")
	keepFlag     = flag.Bool("keep", false, "keep the brokers' directories")
	recordFlag   = flag.Bool("record", false, "write what migrate/testdata has: a stopped Kafka, and what is in it")
	volumeFlag   = flag.Int("gigabytes", 0, "time the import of so many GB")
)

var world harness.Workplace

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(run(m))
}

func run(m *testing.M) int {
	if !*kafkaFlag {
		fmt.Fprintln(os.Stderr, "SKIPPED: moving from Apache Kafka needs a JVM; -kafka runs it, as make compat does")
		return 0
	}
	return world.Run("migration", *keepFlag, m.Run)
}

var must = harness.Must

// onEach runs f for each release that was asked for.
func onEach(t *testing.T, f func(t *testing.T, release string)) {
	for release := range strings.SplitSeq(*releasesFlag, ",") {
		t.Run(release, func(t *testing.T) { f(t, release) })
	}
}
