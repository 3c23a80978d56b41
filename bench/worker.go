package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"syscall"

	"github.com/gregor-broker/gregor/bench/suite"
)

// workerVariable is set in a worker's environment, to the JSON of its workplace.
const workerVariable = "GREGOR_BENCH_WORKER"

// workplace is what the supervisor has prepared for a worker.
type workplace struct {
	// Gregor and Floor are the programs.
	Gregor, Floor string
	// Dir and MemoryDir are empty directories, which the supervisor removes.
	Dir, MemoryDir string
}

// outcome is a worker's response for one scenario.
type outcome struct {
	Aims, KafkaFaster, Warnings []string
	Body, Plot, PlotTitle       string
	Error                       string
}

// work runs the scenarios whose numbers arrive on standard input, one on each line, and writes an
// outcome for each to standard output.
func work(b *suite.Bench, place string) error {
	var w workplace
	if err := json.Unmarshal([]byte(place), &w); err != nil {
		return fmt.Errorf("%s: %w", workerVariable, err)
	}
	b.Tools.Gregor, b.Tools.Floor, b.Dir, b.MemoryDir = w.Gregor, w.Floor, w.Dir, w.MemoryDir
	numbers := make(chan string, 1)
	go func() {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			numbers <- lines.Text()
		}
		// The supervisor is gone. The worker leads a process group with all that it has started.
		_ = syscall.Kill(-os.Getpid(), syscall.SIGKILL)
		close(numbers)
	}()
	defer b.Stop()
	if err := b.Start(); err != nil {
		return err
	}
	for number := range numbers {
		at := slices.IndexFunc(scenarios, func(sc suite.Scenario) bool { return sc.Number == number })
		if at < 0 {
			return fmt.Errorf("no scenario %q", number)
		}
		var o outcome
		if err := b.RunScenario(scenarios[at]); err != nil {
			o.Error = err.Error()
		}
		o.Aims, o.KafkaFaster, o.Warnings = b.Report.Aims, b.Report.KafkaFaster, b.Report.Warnings
		o.Body, o.Plot, o.PlotTitle = b.Report.Body.String(), b.Report.Plot, b.Report.PlotTitle
		if err := json.NewEncoder(os.Stdout).Encode(o); err != nil {
			return err
		}
	}
	return nil
}
