package main

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/grid"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/scenario/durability"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// TestMain lets the test binary serve as a WriterProcess.
func TestMain(m *testing.M) {
	if addr := os.Getenv(clients.WriterVariable); addr == "" {
		m.Run()
	} else if err := clients.ServeWrites(addr); err != nil {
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
		runScenarios(t, brokers.Tools{Durable: true}, func(number string) bool { return inMainReport(number) && number != durability.GridScenario })
	})
	t.Run("caching", func(t *testing.T) {
		runScenarios(t, brokers.Tools{}, func(number string) bool { return reportOf(number) != mainReport })
	})
}

func startTinyBench(t *testing.T, mode brokers.Tools) *suite.Bench {
	t.Helper()
	b := &suite.Bench{
		Dir: t.TempDir(), MemoryDir: t.TempDir(), NoKafka: true, Tiny: true, Producers: []string{"sarama Producer.MaxMessageBytes=4000000"},
		Reps: 1, Size: 2 * machine.Megabyte, LatencyTime: 200 * time.Millisecond, Idle: 10 * time.Millisecond,
		Groups: 20, Members: 3, Offsets: 20_000, FloodCommits: 200, Patience: 2 * time.Second,
		Consumers: 30, Backlog: 3000, Keys: 10_000, Partitions: 100, Rates: []int{100, 200},
		Full:    suite.FullSizes{Partitions: 3, Segment: 4 * machine.Megabyte},
		Delayed: suite.DelaySizes{Partitions: 10, Waiting: 1000},
		Waits:   suite.Waits{LongPoll: 50 * time.Millisecond},
		Tools:   mode.With("group.initial.rebalance.delay.ms=0"),
	}
	t.Cleanup(b.Stop)
	if err := b.Tools.Build(b.Dir); err != nil {
		t.Fatal(err)
	}
	if err := b.Start(); err != nil {
		t.Fatal(err)
	}
	return b
}

func runScenarios(t *testing.T, mode brokers.Tools, chosen func(number string) bool) {
	b := startTinyBench(t, mode)
	for _, sc := range scenarios {
		if !chosen(sc.Number) {
			continue
		}
		t.Run(sc.Number, func(t *testing.T) {
			if sc.Needs != "" {
				t.Skipf("needs %s: run it with `go run . -quick -only %s`", sc.Needs, sc.Number)
			}
			if obstacle := sc.Obstacle(); obstacle != nil {
				t.Skip(obstacle)
			}
			if sc.Slow {
				t.Skipf("takes long at any size: run it with `go run . -quick -no-kafka -only %s`", sc.Number)
			}
			if err := b.RunScenario(sc); err != nil {
				t.Fatal(err)
			}
			if text := b.Report.Body.String(); !strings.Contains(text, "\n## "+sc.Number) || !strings.Contains(text, "\n| gregor |") {
				t.Errorf("the report has no table for the scenario with a row for gregor:\n%s", text)
			}
		})
	}
}

// TestTinyGrid runs a few points without Kafka. It does not look at the figures.
func TestTinyGrid(t *testing.T) {
	b := startTinyBench(t, brokers.Tools{Durable: true})
	points, err := grid.Parse("franz-go,0.1MB/s,3p,1KB,modelled franz-go,1MB/s,1p,100KB,own,segment=1MiB franz-go,0.1MB/s,3p,1KB,3b,own,acks=1")
	if err != nil {
		t.Fatal(err)
	}
	b.Grid = suite.GridSettings{Points: points, Turn: 200 * time.Millisecond}
	if err := b.RunScenario(scenarios[slices.IndexFunc(scenarios, func(sc suite.Scenario) bool { return sc.Number == durability.GridScenario })]); err != nil {
		t.Fatal(err)
	}
	hasDisk := brokers.DiskObstacle() == nil
	if warned := len(b.Report.Warnings) > 0; warned == hasDisk {
		t.Errorf("the machine has a modelled disk: %t, and the report warns: %q", hasDisk, b.Report.Warnings)
	}
	for _, p := range points {
		if !hasDisk {
			p.Disk = grid.Own
		}
		if text := b.Report.Body.String(); !strings.Contains(text, "\n| `"+p.String()+"` |") || !strings.Contains(b.Report.Plot, p.String()) {
			t.Errorf("the table or the plot lacks %s:\n%s", p, text)
		}
	}
}
