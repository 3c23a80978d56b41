package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/gregor-broker/gregor/bench/suite"
)

// supervisor has a worker process run the scenarios. After a scenario that failed or hung, it kills
// the worker with all its brokers, and starts a new worker for the next scenario.
type supervisor struct {
	// command is the worker's program and arguments.
	command []string
	// place has the programs, and the directories below which each worker gets its own.
	place workplace
	// patience multiplies the time limits of the scenarios.
	patience float64
	// progress is called after each scenario, with all results until then.
	progress func([]result) error

	worker *worker
}

// result is an outcome with what the supervisor knows about it.
type result struct {
	outcome
	number string
	took   time.Duration
}

// run returns the errors of all scenarios. Once ctx ends, the remaining scenarios fail at once.
func (s *supervisor) run(ctx context.Context, list []suite.Scenario) error {
	defer s.endWorker()
	var results []result
	var failures error
	for _, sc := range list {
		began := time.Now()
		o, err := s.runOne(ctx, sc)
		if err != nil {
			o.Error = err.Error()
		}
		if o.Error != "" {
			failures = errors.Join(failures, fmt.Errorf("scenario %s: %s", sc.Number, o.Error))
			s.endWorker()
		}
		results = append(results, result{o, sc.Number, time.Since(began)})
		failures = errors.Join(failures, s.progress(results))
	}
	return failures
}

func (s *supervisor) runOne(ctx context.Context, sc suite.Scenario) (o outcome, err error) {
	if ctx.Err() != nil {
		return o, fmt.Errorf("not run: %w", context.Cause(ctx))
	}
	if s.worker == nil {
		if err := s.startWorker(); err != nil {
			return o, err
		}
	}
	limit := time.Duration(s.patience * float64(sc.Limit))
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no result within %s", limit))
	defer cancel()
	if _, err := fmt.Fprintln(s.worker.numbers, sc.Number); err != nil {
		return o, fmt.Errorf("the worker process has ended: %w", err)
	}
	done := make(chan outcome, 1)
	go func(outcomes *json.Decoder) {
		var o outcome
		if err := outcomes.Decode(&o); err != nil {
			o.Error = "the worker process has ended: " + err.Error()
		}
		done <- o
	}(s.worker.outcomes)
	select {
	case o = <-done:
		return o, nil
	case <-ctx.Done():
		return o, context.Cause(ctx)
	}
}

// worker is a worker process as the supervisor sees it.
type worker struct {
	cmd      *exec.Cmd
	place    workplace
	numbers  io.Writer
	outcomes *json.Decoder
}

// startWorker sets s.worker even if it fails, so that endWorker removes the directories.
func (s *supervisor) startWorker() (err error) {
	w := &worker{cmd: exec.Command(s.command[0], s.command[1:]...), place: workplace{Gregor: s.place.Gregor, Floor: s.place.Floor}}
	s.worker = w
	if w.place.Dir, err = os.MkdirTemp(s.place.Dir, "worker-"); err != nil {
		return err
	}
	if w.place.MemoryDir, err = os.MkdirTemp(s.place.MemoryDir, "gregor-bench-"); err != nil {
		return err
	}
	place, err := json.Marshal(w.place)
	if err != nil {
		return err
	}
	w.cmd.Env = append(os.Environ(), workerVariable+"="+string(place))
	// Through a pipe, so that Wait also waits for the modelled disks, which outlive the worker to unmount themselves.
	w.cmd.Stderr, w.cmd.WaitDelay = struct{ io.Writer }{os.Stderr}, time.Minute
	w.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if w.numbers, err = w.cmd.StdinPipe(); err != nil {
		return err
	}
	out, err := w.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	w.outcomes = json.NewDecoder(out)
	return w.cmd.Start()
}

// endWorker kills the worker's process group and removes its data.
func (s *supervisor) endWorker() {
	w := s.worker
	if w == nil {
		return
	}
	s.worker = nil
	if w.cmd.Process != nil {
		_ = syscall.Kill(-w.cmd.Process.Pid, syscall.SIGKILL)
		_ = w.cmd.Wait() // reports the kill
	}
	_ = os.RemoveAll(w.place.Dir)
	_ = os.RemoveAll(w.place.MemoryDir)
}
