package main

import (
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// memoryLimits is what the process may take of memory.
type memoryLimits struct {
	// process is GOMEMLIMIT, else the limit of the control group, else what the machine
	// has; 0 where none of them is known.
	process int64
	// collector is the limit that the garbage collector was given here, 0 for none.
	collector int64
}

// outsideHeap is for what the collector does not know of: the program, mapped files, the
// kernel's buffers for connections.
const outsideHeap = 48 << 20

// limitMemory tells the garbage collector of the container's memory limit, which Go does
// not look for itself: it collects harder when the heap comes near the limit, instead of
// growing until the kernel ends the process. An explicit GOMEMLIMIT wins.
func limitMemory(container, machine int64) memoryLimits {
	if os.Getenv("GOMEMLIMIT") != "" {
		if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt64 {
			return memoryLimits{process: limit}
		}
		return memoryLimits{process: machine}
	}
	if container == 0 {
		return memoryLimits{process: machine}
	}
	collector := container - min(max(container/10, outsideHeap), container/2)
	debug.SetMemoryLimit(collector)
	return memoryLimits{process: container, collector: collector}
}

// hardMemoryLimit is the memory above which the kernel ends the process, or 0 if that is not known. GOMEMLIMIT is only a target.
func hardMemoryLimit(container, machine int64) int64 {
	if container == 0 || machine == 0 {
		return max(container, machine)
	}
	return min(container, machine)
}

// collectLessOften is for a command that passes gigabytes through a heap of a few megabytes, which Go would collect
// every few thousand records. An explicit GOGC or GOMEMLIMIT wins.
func collectLessOften() {
	if os.Getenv("GOGC") == "" && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetGCPercent(400)
		debug.SetMemoryLimit(80 << 20)
	}
}

// cgroupLimit is the smallest memory limit of the control groups that the process is in. 0 means none, or that none can be read.
func cgroupLimit() int64 {
	limit, err := memlimit.FromCgroup()
	if err != nil {
		return 0
	}
	return int64(min(limit, math.MaxInt64))
}

// machineMemory is what the machine has, 0 where that is not known. An LXC container shows its limit only in /proc/meminfo, so
// memlimit.FromSystem, which asks the kernel, would return the memory of the host.
func machineMemory(root string) int64 {
	data, _ := os.ReadFile(filepath.Join(root, "proc/meminfo"))
	for line := range strings.Lines(string(data)) {
		if f := strings.Fields(line); len(f) >= 2 && f[0] == "MemTotal:" {
			n, _ := strconv.ParseInt(f[1], 10, 64)
			return n << 10
		}
	}
	return 0
}
