package clients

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

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/machine"
)

const (
	// WriterVariable is set in the environment of a WriterProcess, to the broker's address.
	WriterVariable = "GREGOR_BENCH_WRITER"
	// writerProducers share the small writes, so that no connection measures its own queue.
	writerProducers = 24
	// writerLead lets the receivers start before the first write is due.
	writerLead = 2 * time.Millisecond
)

// WriterProcess makes the small writes of scenario 26. In one process with the bulk load's client and the bucket, the writes
// would also wait for that process's scheduler and garbage collector.
//
// One byte of input starts the writes, and the next byte stops them. The process responds to each with the latencies, as JSON.
type WriterProcess struct {
	cmd *exec.Cmd
	in  io.Writer
	out *json.Decoder
}

// StartWriter starts this program again. With precedence, all its threads go before the others on the client's CPU.
func StartWriter(addr string, precedence bool) (*WriterProcess, error) {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env, cmd.Stderr = append(os.Environ(), WriterVariable+"="+addr), os.Stderr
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
			machine.Hasten(true)
		}
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
		started <- cmd.Start()
	}()
	return &WriterProcess{cmd, in, json.NewDecoder(out)}, <-started
}

func (w *WriterProcess) Stop() {
	_ = w.cmd.Process.Kill()
	_ = w.cmd.Wait() // reports the kill
}

// During returns the latencies of the writes that were due while work ran.
func (w *WriterProcess) During(work func() error) ([]time.Duration, error) {
	if _, err := w.toggle(); err != nil {
		return nil, err
	}
	workErr := work()
	took, err := w.toggle()
	return took, errors.Join(workErr, err)
}

func (w *WriterProcess) toggle() (took []time.Duration, err error) {
	if _, err = w.in.Write([]byte{0}); err == nil {
		err = w.out.Decode(&took)
	}
	if err != nil {
		return nil, fmt.Errorf("the process of the small writes has ended: %w", err)
	}
	return took, nil
}

// ServeWrites is the main function of a WriterProcess.
func ServeWrites(addr string) error {
	defer machine.ManyThreads(3)() // the sender sleeps in a system call
	debug.SetGCPercent(-1)         // a collection would count as the broker's latency
	l, err := NewLoad("steady", oneSmallRecord)
	if err != nil {
		return err
	}
	t := &Traffic{S: &brokers.Subject{Name: "small writes", Addr: addr}}
	if err := t.Connect(writerProducers, Route{l, Plainly(addr)}); err != nil {
		return err
	}
	for _, st := range t.Streams {
		if err := errors.Join(st.write(), st.read()); err != nil {
			return err
		}
	}
	toggled := func() bool {
		_, err := os.Stdin.Read(make([]byte, 1))
		return err == nil
	}
	for out := json.NewEncoder(os.Stdout); toggled(); runtime.GC() {
		stop := startWrites(t.Streams)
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
func startWrites(producers []*Stream) (stop func() ([]time.Duration, error)) {
	n, start := len(producers), time.Now().Add(writerLead)
	due := func(i int) time.Time { return start.Add(time.Duration(i) * time.Second / SteadyRate) }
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
		for int64(i/n)-acknowledged[i%n].Load() >= InFlight && !stopping.Load() {
			time.Sleep(time.Millisecond)
		}
		if stopping.Load() {
			total.CompareAndSwap(math.MaxInt64, int64(i+n)) // each receiver may already wait for one more response
		}
		machine.SleepUntil(due(i))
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
