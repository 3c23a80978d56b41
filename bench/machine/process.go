package machine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The broker has the first CPU, the client the second.
const (
	BrokerCPU = 0
	ClientCPU = 1
)

// pinning is set by PinSelf. Tests do not call PinSelf, and so run on any CPU.
var pinning bool

// PinSelf puts this process on the client's CPU by starting it anew: threads
// that exist already would keep their own affinity.
func PinSelf() error {
	pinning = true
	if runtime.NumCPU() == 1 || os.Getenv("GREGOR_BENCH_PINNED") != "" {
		return nil
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := setAffinity(ClientCPU); err != nil {
		return fmt.Errorf("pin to CPU %d: %w", ClientCPU, err)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return syscall.Exec(self, os.Args, append(os.Environ(), "GREGOR_BENCH_PINNED=1"))
}

func setAffinity(cpus ...int) error {
	if !pinning {
		return nil
	}
	var set unix.CPUSet
	for _, cpu := range cpus {
		set.Set(cpu)
	}
	return unix.SchedSetaffinity(0, &set)
}

// OnBrokerCPU runs f, which starts a process: the process inherits the CPU.
func OnBrokerCPU(f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := setAffinity(BrokerCPU); err != nil {
		return fmt.Errorf("pin to CPU %d: %w", BrokerCPU, err)
	}
	err := f()
	return errors.Join(err, setAffinity(ClientCPU))
}

// OnAnyCPU runs a tool that has nothing to do with what is measured.
func OnAnyCPU(f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := setAffinity(BrokerCPU, ClientCPU); err != nil {
		return err
	}
	err := f()
	return errors.Join(err, setAffinity(ClientCPU))
}

// ProcessCPU is the CPU time that a process and its ended threads have used, in
// nanoseconds: the kernel's own clock of the process, not the ticks of
// /proc/PID/stat.
func ProcessCPU(pid int) (time.Duration, error) {
	const scheduler = 2 // CPUCLOCK_SCHED
	var ts unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|scheduler), &ts); err != nil {
		return 0, fmt.Errorf("CPU clock of process %d: %w", pid, err)
	}
	return time.Duration(ts.Nano()), nil
}

// Memory is what a process holds: all of it, and the part that no file backs.
func Memory(pid int) (resident, anonymous int64, err error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	if err != nil {
		return 0, 0, err
	}
	for line := range strings.Lines(string(data)) {
		f := strings.Fields(line)
		if len(f) < 2 {
			continue
		}
		n, _ := strconv.ParseInt(f[1], 10, 64)
		switch f[0] {
		case "Rss:":
			resident = n << 10
		case "Pss_Anon:":
			anonymous = n << 10
		}
	}
	return resident, anonymous, nil
}

// PeakPrivateMemory is the most that a process has had resident, without the files that it has mapped now.
func PeakPrivateMemory(pid int) (int64, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	var peak, files int64
	for line := range strings.Lines(string(data)) {
		_, _ = fmt.Sscanf(line, "VmHWM: %d", &peak) // the other lines do not match
		_, _ = fmt.Sscanf(line, "RssFile: %d", &files)
	}
	return (peak - files) << 10, err
}

// BytesRead is what the read calls of a process have returned, from the disk, the page cache or sockets.
func BytesRead(pid int) (n int64, err error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err == nil {
		_, err = fmt.Sscanf(string(data), "rchar: %d", &n)
	}
	return n, err
}

// Stolen is how much CPU time the machine below took, and all there was, in
// ticks.
func Stolen() (steal, total int64) {
	data, _ := os.ReadFile("/proc/stat")
	line, _, _ := strings.Cut(string(data), "\n")
	for i, f := range strings.Fields(line)[1:] {
		n, _ := strconv.ParseInt(f, 10, 64)
		if i == 7 {
			steal = n
		}
		if i < 8 {
			total += n
		}
	}
	return steal, total
}

// LoadAverage is the load of the last minute.
func LoadAverage() float64 {
	data, _ := os.ReadFile("/proc/loadavg")
	first, _, _ := strings.Cut(string(data), " ")
	load, _ := strconv.ParseFloat(first, 64)
	return load
}

// ThreadsOf returns the directories in /proc of a process's threads.
func ThreadsOf(pid int) []string {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
	return threads
}

// Favour puts threads before what else the machine does (they
// become real-time threads; being nice counts only within a session), or takes
// it back. They take turns: a thread that waits busily for another one must not
// keep it from running. Where that is not allowed nothing happens.
func Favour(threads []string, on bool) bool {
	attr := unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL}
	if on {
		attr.Policy, attr.Priority = unix.SCHED_RR, 1
	}
	for _, t := range threads {
		tid, err := strconv.Atoi(filepath.Base(t))
		if err == nil {
			err = unix.SchedSetAttr(tid, &attr, 0)
		}
		if err != nil && !errors.Is(err, unix.ESRCH) {
			return false
		}
	}
	return len(threads) > 0
}

// Hasten lets the calling thread preempt the other threads of its CPU when it wakes, as far as that is allowed, or takes that back.
// A real-time thread would stop the CPU whenever Go's runtime has it wait busily for an ordinary thread of the same process.
func Hasten(on bool) {
	attr := unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL}
	if on {
		attr.Nice, attr.Runtime = -20, uint64(100*time.Microsecond)
	}
	if unix.SchedSetAttr(0, &attr, 0) != nil {
		attr.Nice = 0 // a short time slice needs no privilege
		_ = unix.SchedSetAttr(0, &attr, 0)
	}
}

// RealTime tells whether this process was started with precedence.
func RealTime() bool {
	attr, err := unix.SchedGetAttr(0, 0)
	return err == nil && (attr.Policy == unix.SCHED_RR || attr.Policy == unix.SCHED_FIFO)
}

// FreeMemory is what nobody uses, not even as page cache.
func FreeMemory() int64 {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return 0
	}
	return int64(info.Freeram) * int64(info.Unit)
}

func TotalMemory() int64 {
	var info unix.Sysinfo_t
	_ = unix.Sysinfo(&info) // fails only for an invalid address
	return int64(info.Totalram) * int64(info.Unit)
}

// Describe describes where this ran.
func Describe() string {
	var un unix.Utsname
	_ = unix.Uname(&un)
	info, _ := os.ReadFile("/proc/cpuinfo")
	model := "unknown CPU"
	if m := regexp.MustCompile(`(?m)^model name\s*:\s*(.+)$`).FindSubmatch(info); m != nil {
		model = string(m[1])
	}
	mem, _ := os.ReadFile("/proc/meminfo")
	kb := 0
	if m := regexp.MustCompile(`MemTotal:\s+(\d+)`).FindSubmatch(mem); m != nil {
		kb, _ = strconv.Atoi(string(m[1]))
	}
	return fmt.Sprintf("%s, %d CPUs, %d GiB, Linux %s, %s", model, strings.Count(string(info), "processor\t:"),
		kb>>20, unix.ByteSliceToString(un.Release[:]), runtime.Version())
}

// CountSyscalls counts the system calls that a process makes while f runs. It
// needs perf and the right to use it; -1 where it has not. The CPU of such a
// run is not counted: tracing costs the traced.
func CountSyscalls(pid int, f func() error) (int64, error) {
	perf, err := exec.LookPath("perf")
	if err != nil {
		return -1, f()
	}
	var out bytes.Buffer
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	cmd := exec.CommandContext(ctx, perf, "stat", "-x,", "-e", "raw_syscalls:sys_enter", "-p", strconv.Itoa(pid))
	cmd.Stderr = &out
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	if err := cmd.Start(); err != nil {
		return -1, f()
	}
	time.Sleep(300 * time.Millisecond) // perf attaches
	err = f()
	cancel()
	_ = cmd.Wait() // ends with the interrupt's status
	first, _, _ := strings.Cut(out.String(), ",")
	n, perr := strconv.ParseInt(strings.TrimSpace(first), 10, 64)
	if perr != nil {
		n = -1
	}
	return n, err
}

// MemoryFileSystem holds the data of the scenarios with very many partitions.
const MemoryFileSystem = "/dev/shm"

const Megabyte = 1 << 20
