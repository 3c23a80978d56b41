package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// TestMain lets the test binary serve as a writerProcess.
func TestMain(m *testing.M) {
	if addr := os.Getenv(writerVariable); addr == "" {
		m.Run()
	} else if err := serveWrites(addr); err != nil {
		panic(err)
	}
}

// TestScenarios runs each scenario once at a tiny size, without Kafka, so that a change of the
// broker cannot break the benchmark unnoticed. It does not look at the figures.
func TestScenarios(t *testing.T) {
	if !harness.Full() {
		t.Skip("starts brokers and clusters: set GREGOR_TEST_FULL=1")
	}
	t.Run("default", func(t *testing.T) {
		// TestTinyGrid runs the grid.
		runScenarios(t, tools{durable: true}, func(number string) bool { return inMainReport(number) && number != gridScenario })
	})
	t.Run("caching", func(t *testing.T) {
		runScenarios(t, tools{}, func(number string) bool { return reportOf(number) != mainReport })
	})
}

func startTinyBench(t *testing.T, mode tools) *bench {
	t.Helper()
	b := &bench{
		dir: t.TempDir(), memoryDir: t.TempDir(), noKafka: true, tiny: true, producers: []string{"sarama Producer.MaxMessageBytes=4000000"},
		reps: 1, size: 2 * megabyte, latencyTime: 200 * time.Millisecond, idle: 10 * time.Millisecond,
		groups: 20, members: 3, offsets: 20_000, floodCommits: 200, patience: 2 * time.Second,
		consumers: 30, backlog: 3000, keys: 10_000, partitions: 100, rates: []int{100, 200},
		full:    fullSizes{partitions: 3, segment: 4 * megabyte},
		delayed: delaySizes{partitions: 10, waiting: 1000},
		waits:   waits{longPoll: 50 * time.Millisecond},
		tools:   mode.with("group.initial.rebalance.delay.ms=0"),
	}
	t.Cleanup(b.stop)
	if err := b.tools.build(b.dir); err != nil {
		t.Fatal(err)
	}
	if err := b.start(); err != nil {
		t.Fatal(err)
	}
	return b
}

func runScenarios(t *testing.T, mode tools, chosen func(number string) bool) {
	b := startTinyBench(t, mode)
	for _, sc := range scenarios {
		if !chosen(sc.number) {
			continue
		}
		t.Run(sc.number, func(t *testing.T) {
			if sc.needs != "" {
				t.Skipf("needs %s: run it with `go run . -quick -only %s`", sc.needs, sc.number)
			}
			if obstacle := sc.obstacle(); obstacle != nil {
				t.Skip(obstacle)
			}
			if sc.slow {
				t.Skipf("takes long at any size: run it with `go run . -quick -no-kafka -only %s`", sc.number)
			}
			if err := b.runScenario(sc); err != nil {
				t.Fatal(err)
			}
			if text := b.report.body.String(); !strings.Contains(text, "\n## "+sc.number) || !strings.Contains(text, "\n| gregor |") {
				t.Errorf("the report has no table for the scenario with a row for gregor:\n%s", text)
			}
		})
	}
}
