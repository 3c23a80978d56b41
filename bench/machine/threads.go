package machine

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

func Sleeping(d time.Duration) func() error {
	return func() error {
		time.Sleep(d)
		return nil
	}
}

// RepeatFor calls step once every gap, or as fast as it can, until d is over. It returns the number of calls.
func RepeatFor(d, gap time.Duration, step func() error) (n int, err error) {
	for began := time.Now(); err == nil && (n == 0 || time.Since(began) < d); {
		err = step()
		n++
		time.Sleep(min(time.Duration(n)*gap, d) - time.Since(began))
	}
	return n, err
}

// Nap is how long the client sleeps when there is nothing to drop. It drops
// bytes faster than they come; if it waited for them, it would be woken after
// each segment, and waking is charged to the sender: on a virtual machine that
// was a third of what a fetch cost the broker.
const Nap = 20 * time.Microsecond

// Parallel runs f n times at once and returns an error if there was one.
func Parallel(n int, f func() error) error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { errs[i] = f() })
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// ManyThreads lets n goroutines go on while others block in system calls, until it
// is undone: on one CPU Go would keep them waiting for a while.
func ManyThreads(n int) (undo func()) {
	before := runtime.GOMAXPROCS(max(n, runtime.GOMAXPROCS(0)))
	return func() { runtime.GOMAXPROCS(before) }
}

func ForEach(from, to, step int, f func(i int) error) error {
	for i := from; i < to; i += step {
		if err := f(i); err != nil {
			return err
		}
	}
	return nil
}

func SleepUntil(t time.Time) {
	for {
		d := time.Until(t)
		if d <= 0 {
			return
		}
		ts := unix.NsecToTimespec(int64(d))
		_ = unix.Nanosleep(&ts, nil)
	}
}

// Await polls, because neither the protocol nor a bucket tells a client what a broker has done in the background. Its only limit is
// that of the scenario, so it logs what takes long.
func Await(what string, done func() (bool, error)) error {
	slow := time.AfterFunc(time.Minute, func() { fmt.Fprintln(os.Stderr, "  still waiting for", what) })
	defer slow.Stop()
	for {
		began := time.Now()
		if ok, err := done(); ok || err != nil {
			return err
		}
		// A question about many partitions is expensive, and must leave the broker to its work.
		time.Sleep(max(5*time.Millisecond, min(10*time.Since(began), 250*time.Millisecond)))
	}
}
