package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/bench/suite"
)

// fakeWorker reports its process id as the body of each scenario. In scenario 2 it fails, in 3 it
// ends, and in 4 it waits for a child that holds the FIFO $0 open.
const fakeWorker = `while read -r n; do case $n in
	2) echo '{"Body":"half a table","Error":"broken"}';;
	3) exit;;
	4) sleep 600 >"$0" & wait;;
	*) echo "{\"Body\":\"$$\"}";;
esac; done`

func fakeSupervisor(t *testing.T, fifo string, last *[]result) *supervisor {
	return &supervisor{
		command: []string{"sh", "-c", fakeWorker, fifo}, place: workplace{Dir: t.TempDir(), MemoryDir: t.TempDir()}, patience: 1,
		progress: func(results []result) error {
			*last = results
			return nil
		},
	}
}

func TestSupervisorGoesOnAfterFailures(t *testing.T) {
	var results []result
	s := fakeSupervisor(t, os.DevNull, &results)
	err := s.run(t.Context(), []suite.Scenario{
		{Number: "1", Limit: time.Hour},
		{Number: "10", Limit: time.Hour},
		{Number: "2", Limit: time.Hour},
		{Number: "3", Limit: time.Hour},
		{Number: "4", Limit: time.Millisecond},
		{Number: "5", Limit: time.Hour},
	})
	if err == nil || len(results) != 6 {
		t.Fatalf("%d results, error %v", len(results), err)
	}
	for i, want := range []string{"", "", "broken", "the worker process has ended: EOF", "no result within 1ms", ""} {
		if results[i].Error != want {
			t.Errorf("scenario %s: error %q, want %q", results[i].number, results[i].Error, want)
		}
	}
	if first, second, last := results[0].Body, results[1].Body, results[5].Body; first != second || last == first || last == "" {
		t.Errorf("workers %q, %q and %q: want a new one only after a failure", first, second, last)
	}
	for _, dir := range []string{s.place.Dir, s.place.MemoryDir} {
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("%s has %v, %v", dir, left, err)
		}
	}
	text := document(cachingReport, "", results, "")
	for _, want := range []string{"Scenario 2:\n\n    broken\n", "half a table", "Scenario 4:\n\n    no result within 1ms\n"} {
		if !strings.Contains(text, want) {
			t.Errorf("the report lacks %q:\n%s", want, text)
		}
	}
}

func TestSupervisorEndsWhatAWorkerStarted(t *testing.T) {
	fifo := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	childEnded := make(chan error)
	go func() {
		f, err := os.Open(fifo) // returns when the child runs
		cancel(errors.New("interrupted"))
		if err == nil {
			_, err = io.ReadAll(f) // returns when the child has ended
			_ = f.Close()
		}
		childEnded <- err
	}()
	var results []result
	err := fakeSupervisor(t, fifo, &results).run(ctx, []suite.Scenario{{Number: "4", Limit: time.Hour}, {Number: "5", Limit: time.Hour}})
	if want := "scenario 4: interrupted\nscenario 5: not run: interrupted"; err == nil || err.Error() != want {
		t.Errorf("error %v, want %q", err, want)
	}
	if err := <-childEnded; err != nil {
		t.Error(err)
	}
}
