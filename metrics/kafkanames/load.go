package kafkanames

import (
	"bytes"
	"os"
	"runtime"
	"strconv"
	"sync"
	"time"
)

// loadWindow is for how long at least the load is averaged, once the process is that old.
const loadWindow = 30 * time.Second

// load tells how much of its processors a process uses.
type load struct {
	now func() time.Time

	mu sync.Mutex
	// from is where the average begins, next where the following one will.
	from, next usage
}

// usage is the processor time of this process until a moment.
type usage struct {
	at  time.Time
	cpu time.Duration
}

func newLoad(now func() time.Time) load {
	start := usage{at: now(), cpu: cpuTime()}
	return load{now: now, from: start, next: start}
}

// idle is the share of the processors' time that was left since some time ago. It is not known
// where the system does not tell.
func (l *load) idle() (share float64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := usage{at: l.now(), cpu: cpuTime()}
	if now.cpu == 0 {
		return 0, false
	}
	if now.at.Sub(l.next.at) >= loadWindow {
		l.from, l.next = l.next, now
	}
	there := now.at.Sub(l.from.at) * time.Duration(runtime.GOMAXPROCS(0))
	if there <= 0 {
		return 1, true
	}
	return min(max(1-float64(now.cpu-l.from.cpu)/float64(there), 0), 1), true
}

// diskBytes is what Linux counts of this process's reads and writes that reached a disk.
func diskBytes() (read, written float64, ok bool) {
	data, err := os.ReadFile("/proc/self/io")
	if err != nil {
		return 0, 0, false
	}
	for line := range bytes.Lines(data) {
		name, value, _ := bytes.Cut(line, []byte(": "))
		n, err := strconv.ParseFloat(string(bytes.TrimSpace(value)), 64)
		if err != nil {
			continue
		}
		switch string(name) {
		case "read_bytes":
			read, ok = n, true
		case "write_bytes":
			written = n
		}
	}
	return read, written, ok
}
