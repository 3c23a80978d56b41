package main

import (
	"math"
	"os"
	"path"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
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
func limitMemory(root string) memoryLimits {
	if os.Getenv("GOMEMLIMIT") != "" {
		if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt64 {
			return memoryLimits{process: limit}
		}
		return memoryLimits{process: machineMemory(root)}
	}
	limit := cgroupLimit(root)
	if limit == 0 {
		return memoryLimits{process: machineMemory(root)}
	}
	collector := limit - min(max(limit/10, outsideHeap), limit/2)
	debug.SetMemoryLimit(collector)
	return memoryLimits{process: limit, collector: collector}
}

// hardMemoryLimit is the memory above which the kernel ends the process, or 0 if that is not known. GOMEMLIMIT is only a target.
func hardMemoryLimit(root string) int64 {
	container, machine := cgroupLimit(root), machineMemory(root)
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

// cgroupLimit is the smallest memory limit of the control groups that the process is in,
// of version 2 or 1, as seen from inside a container or not. 0 means none.
func cgroupLimit(root string) int64 {
	least := int64(0)
	look := func(dir, file, group string) {
		for {
			// "max" does not parse; version 1 writes a huge number instead.
			n, err := readNumber(filepath.Join(root, "sys/fs/cgroup", dir, group, file))
			if err == nil && n > 0 && n < math.MaxInt64/4 && (least == 0 || n < least) {
				least = n
			}
			if group == "/" {
				return
			}
			group = path.Dir(group)
		}
	}
	groups, _ := os.ReadFile(filepath.Join(root, "proc/self/cgroup")) // without it, what is mounted is ours
	for line := range strings.Lines(string(groups) + "0::/\n0:memory:/\n") {
		// number:controllers:path
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		switch {
		case len(parts) < 3:
		case parts[1] == "":
			look("", "memory.max", path.Clean("/"+parts[2]))
		case parts[1] == "memory":
			look("memory", "memory.limit_in_bytes", path.Clean("/"+parts[2]))
		}
	}
	return least
}

func readNumber(file string) (int64, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(data)), 10, 64)
}

// machineMemory is what the machine has, 0 where that is not known.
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
