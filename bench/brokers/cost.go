package brokers

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/stats"
)

// Pace says what f cost the subject, which returns how long each of its
// requests took.
func (s *Subject) Pace(f func() ([]time.Duration, error)) (stats.Paces, error) {
	var took []time.Duration
	m, err := s.Timed(0, func() (err error) {
		took, err = f()
		return err
	})
	return stats.Paces{Took: took, CPU: m.CPU.Seconds() * 1e6 / float64(len(took)), Stolen: m.Stolen}, err
}

// AwaitRest returns when the subject has used less than half a CPU for d. Brokers create their
// replicas after the metadata shows them.
func (s *Subject) AwaitRest(d time.Duration) error {
	for deadline := time.Now().Add(ManyLimit); d > 0; {
		before, err := s.CPU()
		time.Sleep(d)
		after, err2 := s.CPU()
		if err = cmp.Or(err, err2); err != nil || after-before < d/2 {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s is still busy after %s", s.Name, ManyLimit)
		}
	}
	return nil
}

// PIDs are the subject's process, or all processes of its cluster.
func (s *Subject) PIDs() []int {
	if s.FloorPids != nil {
		return s.FloorPids
	}
	if s.Nodes == nil {
		return []int{s.PID}
	}
	var pids []int
	for _, n := range s.Nodes {
		pids = append(pids, n.Pid())
	}
	return pids
}

// CPU is the CPU time of the subject's processes.
func (s *Subject) CPU() (time.Duration, error) {
	var sum time.Duration
	for _, pid := range s.PIDs() {
		t, err := machine.ProcessCPU(pid)
		if err != nil {
			return 0, err
		}
		sum += t
	}
	return sum, nil
}

// Timed runs f and says what it cost the subject.
func (s *Subject) Timed(amount int64, f func() error) (stats.Sample, error) {
	s.Profiler.Begin(s.HTTP)
	compilers := s.CompilerThreads()
	steal0, total0 := machine.Stolen()
	compiler0 := threadCPU(compilers)
	cpu0, err := s.CPU()
	if err != nil {
		return stats.Sample{}, err
	}
	client0, err := machine.ProcessCPU(os.Getpid())
	if err != nil {
		return stats.Sample{}, err
	}
	start := time.Now()
	if err := f(); err != nil {
		return stats.Sample{}, fmt.Errorf("%s: %w", s.Name, err)
	}
	out := stats.Sample{Wall: time.Since(start), Amount: amount, Calls: -1}
	client1, err := machine.ProcessCPU(os.Getpid())
	if err != nil {
		return stats.Sample{}, err
	}
	cpu1, err := s.CPU()
	if err != nil {
		return stats.Sample{}, err
	}
	out.Compiler = max(threadCPU(compilers)-compiler0, 0)
	steal1, total1 := machine.Stolen()
	out.CPU, out.Client = cpu1-cpu0-out.Compiler, client1-client0
	out.Stolen = float64(steal1-steal0) / float64(max(total1-total0, 1))
	return out, nil
}

// Wakeups returns a sample whose amount is how often the subject's threads have woken during some time.
func (s *Subject) Wakeups(during time.Duration) (stats.Sample, error) {
	before := voluntarySwitches(s.PID)
	m, err := s.Timed(0, machine.Sleeping(during))
	for thread, n := range voluntarySwitches(s.PID) {
		m.Amount += n - before[thread]
	}
	return m, err
}

// voluntarySwitches is how often each thread of a process has gone to sleep. A thread that ends meanwhile is left out.
func voluntarySwitches(pid int) map[string]int64 {
	counts := map[string]int64{}
	for _, thread := range machine.ThreadsOf(pid) {
		status, _ := os.ReadFile(thread + "/status")
		_, rest, _ := strings.Cut(string(status), "\nvoluntary_ctxt_switches:")
		var n int64
		if _, err := fmt.Sscan(rest, &n); err == nil {
			counts[thread] = n
		}
	}
	return counts
}
