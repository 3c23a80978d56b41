package brokers

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gregor-broker/gregor/bench/machine"
)

// A JVM counts as warm when its compiler threads take less than QuietShare of its CPU time
// during QuietWindow of load.
const (
	QuietShare  = 0.05
	QuietWindow = 2 * time.Second
)

// BusyShare is the compiler threads' share during a measurement above which the report warns of the result.
const BusyShare = 0.15

// IgnoreJavaOptions removes the variables that add flags to every JVM. Kafka must run with the
// flags that the report names.
func IgnoreJavaOptions() {
	for _, name := range []string{"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"} {
		_ = os.Unsetenv(name) // fails only for an invalid name
	}
}

// CompilerThreads returns the directories in /proc of the threads with which the subject's JVMs
// compile. With up to three CPUs a JVM has two such threads, and never ends them.
func (s *Subject) CompilerThreads() []string {
	if s.Name != "kafka" {
		return nil
	}
	var found []string
	for _, pid := range s.PIDs() {
		for _, thread := range machine.ThreadsOf(pid) {
			// The kernel cuts "C2 CompilerThread0" to 15 bytes.
			if name, _ := os.ReadFile(thread + "/comm"); strings.Contains(string(name), "CompilerThre") {
				found = append(found, thread)
			}
		}
	}
	return found
}

// threadCPU is the CPU time that some threads have used. A thread that has ended counts as zero.
func threadCPU(threads []string) time.Duration {
	var sum time.Duration
	for _, thread := range threads {
		stat, _ := os.ReadFile(thread + "/schedstat")
		first, _, _ := strings.Cut(string(stat), " ")
		ns, _ := strconv.ParseInt(first, 10, 64)
		sum += time.Duration(ns)
	}
	return sum
}

// Hurry lets threads use both CPUs, at a higher priority where that is allowed, until it is undone.
func Hurry(threads []string) (undo func()) {
	var both unix.CPUSet
	both.Set(machine.BrokerCPU)
	both.Set(machine.ClientCPU)
	before := map[int]*unix.CPUSet{}
	for _, thread := range threads {
		var set unix.CPUSet
		if tid, err := strconv.Atoi(filepath.Base(thread)); err == nil && unix.SchedGetaffinity(tid, &set) == nil {
			before[tid] = &set
			_ = unix.SchedSetaffinity(tid, &both)
			_ = unix.Setpriority(unix.PRIO_PROCESS, tid, -5)
		}
	}
	return func() {
		for tid, set := range before {
			_ = unix.SchedSetaffinity(tid, set)
			_ = unix.Setpriority(unix.PRIO_PROCESS, tid, 0)
		}
	}
}
