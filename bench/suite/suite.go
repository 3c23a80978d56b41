package suite

import (
	"fmt"
	"os"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/report"
)

// Bench is the settings and the brokers of one run.
type Bench struct {
	// Dir is on the disk, and MemoryDir in memory.
	Dir, MemoryDir string
	Tools          brokers.Tools
	// These subjects run all the time. baseline and Kafka can be nil.
	Gregor, baseline, Kafka, Floor *brokers.Subject
	// Clusters run during the scenarios that use SharedClusters, DistantClusters or EncryptedClusters.
	Clusters []*brokers.Cluster
	// Unpinned run during the scenarios that use UnpinnedBrokers.
	Unpinned []UnpinnedBroker
	// OnDisks run during the scenarios that use DiskBrokers.
	OnDisks []DiskBroker
	// Running are the brokers of the last scenario.
	Running BrokerSet
	NoKafka bool

	Reps int
	Size int64
	// Warmup is the usual time limit for warming Kafka up. A scenario takes a part or a multiple of it.
	Warmup      time.Duration
	LatencyTime time.Duration
	Idle        time.Duration
	Calls, Fill bool
	// Groups commit, Members are in one group, Offsets are loaded.
	Groups, Members, Offsets int
	// Consumers are idle, Backlog records wait for a share group, Keys are compacted, Partitions fail over.
	Consumers, Backlog, Keys, Partitions int
	// Buckets are the sizes of the scenarios with a bucket.
	Buckets BucketSizes
	// Delayed are the sizes of the scenarios with a delay.
	Delayed DelaySizes
	// Full are the sizes of the scenarios with full segments, and Template is their log once it is written.
	Full     FullSizes
	Template *LogTemplate
	// Grid has the flags of the grid.
	Grid GridSettings
	// Producers replace zonesProducers.
	Producers []string
	// Tiny is set by tests. Scenarios 3.6 to 3.8 and 29 to 31 then need only Go, and do not depend on the machine's speed.
	Tiny bool
	// Rates are the requests per second of the sweep.
	Rates []int
	Waits Waits
	// FloodCommits are in one repetition of a flood of offset commits.
	FloodCommits int
	// Patience is how long the producer of the failover scenario waits for a response.
	Patience time.Duration
	// Exclusive lets the run pause the subjects that are not measured, and ask for real-time
	// scheduling. A test shares the machine with other tests, and does neither.
	Exclusive bool
	// Favoured tells that the latency scenario ran with precedence.
	Favoured bool

	Topics int
	// Report is that of the scenario that runs.
	Report *report.Report
}

// Waits are the times that keep one measurement from disturbing the next. A scenario
// works without them, so a test can set them to zero.
type Waits struct {
	// Settle lets the work of the last step come to its end.
	Settle time.Duration
	// Resumed lets a broker catch up after it was paused.
	Resumed time.Duration
	// StableGroup is how long the heartbeats of a stable group are counted.
	StableGroup time.Duration
	// Compacted is how long a log must keep its size to count as compacted.
	Compacted time.Duration
	// Calm is how long acknowledgements must be steady before and after a fault.
	Calm time.Duration
	// LongPoll is fetch.max.wait.ms of an idle consumer.
	LongPoll time.Duration
}

var MeasuringWaits = Waits{
	Settle: 300 * time.Millisecond, Resumed: time.Second, Calm: time.Second, LongPoll: 2 * time.Second,
	StableGroup: 6*clients.Beat + clients.Beat/2, // the heartbeats of a classic group come all at once, so stop between two rounds
	Compacted:   4 * time.Second,                 // beyond the delay with which segments are deleted
}

func (b *Bench) Logf(format string, args ...any) {
	fmt.Fprintf(os.Stderr, format+"\n", args...)
}

// FewReps is how often something is repeated that takes long each time.
func (b *Bench) FewReps() int { return min(b.Reps, 3) }

// SlowReps is how often something is repeated that takes longer still, or that has many samples in each repetition.
func (b *Bench) SlowReps() int { return min(b.Reps, 2) }

func (b *Bench) NextTopic(prefix string) string {
	b.Topics++
	return fmt.Sprintf("%s-%d", prefix, b.Topics)
}
