package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// writerVariable is set in the environment of a writerProcess, to the broker's address.
	writerVariable = "GREGOR_BENCH_WRITER"
	// writerProducers share the small writes, so that no connection measures its own queue.
	writerProducers = 24
	// writerLead lets the receivers start before the first write is due.
	writerLead = 2 * time.Millisecond
)

// writerProcess makes the small writes of scenario 26. In one process with the bulk load's client and the bucket, the writes
// would also wait for that process's scheduler and garbage collector.
//
// One byte of input starts the writes, and the next byte stops them. The process responds to each with the latencies, as JSON.
type writerProcess struct {
	cmd *exec.Cmd
	in  io.Writer
	out *json.Decoder
}

// startWriter starts this program again. With precedence, all its threads go before the others on the client's CPU.
func startWriter(addr string, precedence bool) (*writerProcess, error) {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env, cmd.Stderr = append(os.Environ(), writerVariable+"="+addr), os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the process inherits the settings of this thread, which ends with the goroutine
		if precedence {
			hasten(true)
		}
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
		started <- cmd.Start()
	}()
	return &writerProcess{cmd, in, json.NewDecoder(out)}, <-started
}

func (w *writerProcess) stop() {
	_ = w.cmd.Process.Kill()
	_ = w.cmd.Wait() // reports the kill
}

// during returns the latencies of the writes that were due while work ran.
func (w *writerProcess) during(work func() error) ([]time.Duration, error) {
	if _, err := w.toggle(); err != nil {
		return nil, err
	}
	workErr := work()
	took, err := w.toggle()
	return took, errors.Join(workErr, err)
}

func (w *writerProcess) toggle() (took []time.Duration, err error) {
	if _, err = w.in.Write([]byte{0}); err == nil {
		err = w.out.Decode(&took)
	}
	if err != nil {
		return nil, fmt.Errorf("the process of the small writes has ended: %w", err)
	}
	return took, nil
}

// serveWrites is the main function of a writerProcess.
func serveWrites(addr string) error {
	defer manyThreads(3)() // the sender sleeps in a system call
	debug.SetGCPercent(-1) // a collection would count as the broker's latency
	l, err := newLoad("steady", oneSmallRecord)
	if err != nil {
		return err
	}
	t := &traffic{s: &subject{name: "small writes", addr: addr}}
	if err := t.connect(writerProducers, route{l, plainly(addr)}); err != nil {
		return err
	}
	for _, st := range t.streams {
		if err := errors.Join(st.write(), st.read()); err != nil {
			return err
		}
	}
	toggled := func() bool {
		_, err := os.Stdin.Read(make([]byte, 1))
		return err == nil
	}
	for out := json.NewEncoder(os.Stdout); toggled(); runtime.GC() {
		stop := startWrites(t.streams)
		time.Sleep(writerLead)
		if err := out.Encode(nil); err != nil || !toggled() {
			return err
		}
		took, err := stop()
		if err == nil {
			err = out.Encode(took)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// startWrites is like steadily, for a time that is not known beforehand. A producer has a limit of requests in flight, so that
// a saturated broker has no long backlog at the end. Writes that are due but unsent then count with the time that they have waited.
func startWrites(producers []*stream) (stop func() ([]time.Duration, error)) {
	n, start := len(producers), time.Now().Add(writerLead)
	due := func(i int) time.Time { return start.Add(time.Duration(i) * time.Second / steadyRate) }
	took, errs := make([][]time.Duration, n), make([]error, n+1)
	acknowledged := make([]atomic.Int64, n)
	var threads sync.WaitGroup
	var stopping atomic.Bool
	var total atomic.Int64
	total.Store(math.MaxInt64)
	// loop calls step for every nth record, in a goroutine of its own.
	loop := func(err *error, first, nth int, step func(i int) error) {
		threads.Go(func() {
			for i := first; *err == nil && int64(i) < total.Load(); i += nth {
				*err = step(i)
			}
		})
	}
	for c, p := range producers {
		loop(&errs[c], c, n, func(i int) error {
			err := p.read()
			took[c] = append(took[c], time.Since(due(i)))
			acknowledged[c].Add(1)
			return err
		})
	}
	loop(&errs[n], 0, 1, func(i int) error {
		for int64(i/n)-acknowledged[i%n].Load() >= inFlight && !stopping.Load() {
			time.Sleep(time.Millisecond)
		}
		if stopping.Load() {
			total.CompareAndSwap(math.MaxInt64, int64(i+n)) // each receiver may already wait for one more response
		}
		sleepUntil(due(i))
		return producers[i%n].write()
	})
	return func() ([]time.Duration, error) {
		stopping.Store(true)
		stopped := time.Now()
		threads.Wait()
		for i := total.Load(); errs[n] == nil && due(int(i)).Before(stopped); i++ {
			took[0] = append(took[0], time.Since(due(int(i))))
		}
		return slices.Concat(took...), errors.Join(errs...)
	}
}
