package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// bench is the settings and the brokers of one run.
type bench struct {
	// dir is on the disk, and memoryDir in memory.
	dir, memoryDir string
	tools          tools
	// These subjects run all the time. baseline and kafka can be nil.
	gregor, baseline, kafka, floor *subject
	// clusters run during the scenarios that use sharedClusters, distantClusters or encryptedClusters.
	clusters []*cluster
	// unpinned run during the scenarios that use unpinnedBrokers.
	unpinned []unpinnedBroker
	// onDisks run during the scenarios that use diskBrokers.
	onDisks []diskBroker
	// running are the brokers of the last scenario.
	running brokerSet
	noKafka bool

	reps int
	size int64
	// warmup is the usual time limit for warming Kafka up. A scenario takes a part or a multiple of it.
	warmup      time.Duration
	latencyTime time.Duration
	idle        time.Duration
	calls, fill bool
	// groups commit, members are in one group, offsets are loaded.
	groups, members, offsets int
	// consumers are idle, backlog records wait for a share group, keys are compacted, partitions fail over.
	consumers, backlog, keys, partitions int
	// buckets are the sizes of the scenarios with a bucket.
	buckets bucketSizes
	// delayed are the sizes of the scenarios with a delay.
	delayed delaySizes
	// full are the sizes of the scenarios with full segments, and template is their log once it is written.
	full     fullSizes
	template *logTemplate
	// grid has the flags of the grid.
	grid gridSettings
	// producers replace zonesProducers.
	producers []string
	// tiny is set by tests. Scenarios 3.6 to 3.8 and 29 to 31 then need only Go, and do not depend on the machine's speed.
	tiny bool
	// rates are the requests per second of the sweep.
	rates []int
	waits waits
	// floodCommits are in one repetition of a flood of offset commits.
	floodCommits int
	// patience is how long the producer of the failover scenario waits for a response.
	patience time.Duration
	// exclusive lets the run pause the subjects that are not measured, and ask for real-time
	// scheduling. A test shares the machine with other tests, and does neither.
	exclusive bool
	// favoured tells that the latency scenario ran with precedence.
	favoured bool

	topics int
	// report is that of the scenario that runs.
	report *report
}

// waits are the times that keep one measurement from disturbing the next. A scenario
// works without them, so a test can set them to zero.
type waits struct {
	// settle lets the work of the last step come to its end.
	settle time.Duration
	// resumed lets a broker catch up after it was paused.
	resumed time.Duration
	// stableGroup is how long the heartbeats of a stable group are counted.
	stableGroup time.Duration
	// compacted is how long a log must keep its size to count as compacted.
	compacted time.Duration
	// calm is how long acknowledgements must be steady before and after a fault.
	calm time.Duration
	// longPoll is fetch.max.wait.ms of an idle consumer.
	longPoll time.Duration
}

var measuringWaits = waits{
	settle: 300 * time.Millisecond, resumed: time.Second, calm: time.Second, longPoll: 2 * time.Second,
	stableGroup: 6*beat + beat/2, // the heartbeats of a classic group come all at once, so stop between two rounds
	compacted:   4 * time.Second, // beyond the delay with which segments are deleted
}

func (b *bench) logf(format string, args ...any) {
	fmt.Fprintf(os.Stderr, format+"\n", args...)
}

// start starts the single brokers and the floor.
func (b *bench) start() (err error) {
	for _, s := range []struct {
		name string
		at   **subject
	}{{"gregor", &b.gregor}, {"baseline", &b.baseline}, {"kafka", &b.kafka}, {"floor", &b.floor}} {
		if s.name == "kafka" && b.noKafka || s.name == "baseline" && b.tools.baseline == "" {
			continue
		}
		if *s.at, err = b.tools.prepare(s.name, b.dir); err != nil {
			return err
		}
		if err := (*s.at).start(); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) stop() {
	b.stopClusters()
	b.stopUnpinned()
	b.stopDiskBrokers()
	for _, s := range b.subjects() {
		s.stop()
	}
}

// touchMemory fills the memory that nobody uses, except what the run itself
// needs, with page cache, and lets the page cache use the rest once. On a
// virtual machine memory that the guest has not used for a while belongs to the
// host, and whoever touches it next pays many times what writing a page costs:
// more than all that is measured here. The fill is clean and goes where someone
// needs the memory.
func (b *bench) touchMemory() error {
	need := 8 * b.size
	f, err := os.Create(filepath.Join(b.dir, "fill"))
	if err != nil {
		return err
	}
	defer f.Close()
	chunk := make([]byte, megabyte)
	if fill := freeMemory() - need; fill > 0 && b.fill {
		if err := f.Truncate(fill); err != nil { // a hole, which costs no disk
			return err
		}
		if _, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{f}, chunk); err != nil {
			return err
		}
	}
	return b.warmMemory(need)
}

// warmMemory writes and deletes a file, so that the next size bytes of page cache are pages that were just in use. A virtual
// machine returns free pages to its host within seconds, so each subject needs this right before it is measured.
func (b *bench) warmMemory(size int64) error {
	chunk := make([]byte, megabyte)
	t, err := os.Create(filepath.Join(b.dir, "touch"))
	if err != nil {
		return err
	}
	defer os.Remove(t.Name())
	defer t.Close()
	for n := int64(0); n < size; n += megabyte {
		if _, err := t.Write(chunk); err != nil {
			return err
		}
	}
	return nil
}

// subjects are in the order in which they take turns.
func (b *bench) subjects() []*subject {
	return slices.DeleteFunc([]*subject{b.gregor, b.baseline, b.kafka, b.floor}, func(s *subject) bool { return s == nil })
}

// brokers are the subjects without the floor.
func (b *bench) brokers() []*subject {
	return slices.DeleteFunc(b.subjects(), func(s *subject) bool { return s.broker == nil })
}

func names(ss []*subject) []string {
	var out []string
	for _, s := range ss {
		out = append(out, s.name)
	}
	return out
}

// fewReps is how often something is repeated that takes long each time.
func (b *bench) fewReps() int { return min(b.reps, 3) }

// slowReps is how often something is repeated that takes longer still, or that has many samples in each repetition.
func (b *bench) slowReps() int { return min(b.reps, 2) }

func (b *bench) contenders(of func(*subject) contender) []contender {
	var cs []contender
	for _, s := range b.subjects() {
		cs = append(cs, of(s))
	}
	return cs
}
