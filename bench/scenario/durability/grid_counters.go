package durability

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
)

// gridCounters are read at both ends of a turn.
type gridCounters struct {
	at       time.Time
	consumed int64
	writes   float64
	producer threadTimes
	// journals has the first page of each file of a journal, by its path.
	journals map[string][]byte
	segments int
}

// watchedPartitions are searched for new segments. Keys spread the records evenly, so a few partitions stand for all.
const watchedPartitions = 12

func (t *gridTarget) count(topic string, p *clients.RealProducer, readers *clients.TailGroup) (c gridCounters, err error) {
	c = gridCounters{at: time.Now(), consumed: readers.Consumed.Load(), producer: threadTimesOf(p.Cmd.Process.Pid), journals: map[string][]byte{}}
	if c.writes, err = t.diskWrites(); err != nil {
		return c, err
	}
	for i := range watchedPartitions {
		segments, err := filepath.Glob(filepath.Join(t.Broker.DataDir, fmt.Sprint(topic, "-", i), "*.log"))
		if err != nil {
			return c, err
		}
		c.segments += len(segments)
	}
	for _, node := range t.cluster.Nodes {
		for _, name := range []string{"gregor.journal.a", "gregor.journal.b"} {
			path := filepath.Join(node.DataDir, name)
			if c.journals[path], err = firstPage(path); err != nil {
				return c, err
			}
		}
	}
	return c, nil
}

// firstPage returns the start of a file without its trailing zeros. A missing file is empty.
func firstPage(path string) ([]byte, error) {
	// A cached page would slow down the broker's direct writes.
	f, page, done, err := machine.OpenDirect(path, os.O_RDONLY)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer done()
	n, err := unix.Pread(int(f.Fd()), page, 0)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return bytes.Clone(bytes.TrimRight(page[:n], "\x00")), nil
}

// journalChanged reports whether a release began or ended. A release begins when the journal changes to its other file, which then gets a
// header, and ends when the old file loses its header. The first header of an empty journal is no release.
func journalChanged(before, after map[string][]byte) bool {
	inUse := map[string]bool{}
	for path, header := range before {
		inUse[filepath.Dir(path)] = inUse[filepath.Dir(path)] || len(header) > 0
	}
	for path, header := range before {
		if inUse[filepath.Dir(path)] && !bytes.Equal(header, after[path]) {
			return true
		}
	}
	return false
}

// threadTimes says how long each thread of a process has run, and has waited for a CPU.
type threadTimes map[string]struct{ ran, waited time.Duration }

func threadTimesOf(pid int) threadTimes {
	times := threadTimes{}
	for _, thread := range machine.ThreadsOf(pid) {
		stat, _ := os.ReadFile(thread + "/schedstat") // a thread that has ended counts as zero
		t := times[thread]
		if _, err := fmt.Sscan(string(stat), &t.ran, &t.waited); err == nil {
			times[thread] = t
		}
	}
	return times
}

// busySince reports whether a thread hardly slept during d, or the process used a whole CPU, as a goroutine does that changes threads.
func (now threadTimes) busySince(before threadTimes, d time.Duration) bool {
	var ran, busiest time.Duration
	for thread, t := range now {
		ran += t.ran - before[thread].ran
		busiest = max(busiest, t.ran+t.waited-before[thread].ran-before[thread].waited)
	}
	return max(ran, busiest) >= d*9/10
}
