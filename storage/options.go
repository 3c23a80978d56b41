package storage

import (
	"cmp"
	"io"
	"math"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/storage/journal"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Options is what a Manager needs. The zero value of an interval means Kafka's default.
type Options struct {
	FS   vfs.FS   // default: vfs.OS{}
	Dirs []string // log.dirs; at least one
	Log  zerolog.Logger
	Now  func() time.Time // default: time.Now

	ClusterID string
	NodeID    int32
	// Locks are those that the caller holds already, by directory. Open takes them over, also where it fails.
	Locks map[string]io.Closer
	// Mend lists the directories whose meta.properties is invalid and is written again.
	Mend []string
	// Replaced says that the node had log directories before, and that none of them is among Dirs.
	Replaced    bool
	BrokerEpoch int64 // goes into the clean-shutdown marker; see Manager.SetBrokerEpoch

	// Defaults configures logs found on disk until SetConfig or CreateLogIn names theirs. Zero: logconfig.Default
	// without a cleanup policy, because only the topic knows which records may go.
	Defaults LogConfig

	RecoveryThreads            int           // per directory (num.recovery.threads.per.data.dir); default 2
	RetentionCheckInterval     time.Duration // log.retention.check.interval.ms; default 5m
	InitialTaskDelay           time.Duration // until the first retention check (log.initial.task.delay.ms); default RetentionCheckInterval
	FlushCheckInterval         time.Duration // how often flush.ms is looked at; default 1s
	RecoveryCheckpointInterval time.Duration // log.flush.offset.checkpoint.interval.ms; default 1m
	StartCheckpointInterval    time.Duration // log.flush.start.offset.checkpoint.interval.ms; default 1m
	HighWatermarkInterval      time.Duration // replica.high.watermark.checkpoint.interval.ms; default 5s
	ProducerIDExpirationMs     int64         // producer.id.expiration.ms; default one day
	ProducerIDExpirationCheck  time.Duration // producer.id.expiration.check.interval.ms; default 10m

	// MemoryLimit is the memory of the process, 0 if it is not known. It bounds the batches that are decompressed as a whole.
	MemoryLimit int64
	// ProducerGate may be nil, which admits all producers.
	ProducerGate ProducerGate

	Cleaner CleanerConfig // log.cleaner.*

	Space SpaceLimits // see Manager.SetSpaceLimits

	// OnDirFailure is told once for each directory that goes offline, on a goroutine of its own.
	OnDirFailure func(dir string, err error)

	thresholds thresholds // set only by tests
	// openFilesBlockRenames is asked of FS before Open wraps FS.
	openFilesBlockRenames bool
}

func (o *Options) setDefaults() {
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	o.openFilesBlockRenames = openFilesBlockRenames(o.FS)
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Defaults == (LogConfig{}) {
		o.Defaults = logconfig.Default()
		o.Defaults.Delete, o.Defaults.Compact = false, false
	}
	if o.thresholds == (thresholds{}) {
		o.thresholds = defaultThresholds()
	}
	o.RecoveryThreads = cmpOr(o.RecoveryThreads, 2)
	o.RetentionCheckInterval = cmpOr(o.RetentionCheckInterval, 5*time.Minute)
	o.InitialTaskDelay = cmpOr(o.InitialTaskDelay, o.RetentionCheckInterval)
	o.FlushCheckInterval = cmpOr(o.FlushCheckInterval, time.Second)
	o.RecoveryCheckpointInterval = cmpOr(o.RecoveryCheckpointInterval, time.Minute)
	o.StartCheckpointInterval = cmpOr(o.StartCheckpointInterval, time.Minute)
	o.HighWatermarkInterval = cmpOr(o.HighWatermarkInterval, 5*time.Second)
	o.ProducerIDExpirationMs = cmpOr(o.ProducerIDExpirationMs, 24*3600*1000)
	o.ProducerIDExpirationCheck = cmpOr(o.ProducerIDExpirationCheck, 10*time.Minute)
}

// cmpOr returns v, or def if v is not positive.
func cmpOr[T int | int64 | time.Duration](v, def T) T {
	if v <= 0 {
		return def
	}
	return v
}

// thresholds bound the memory of indexes and the work of a recovery. They are no settings. The crash tests and the simulator make them
// tiny, so that small logs reach them.
type thresholds struct {
	// keptEntries of an index stay in memory when the file has them, for readers near the end of the log.
	keptEntries int
	// The indexes of the active segment are written after every spillEntries entries.
	spillEntries int
	// A search reads blockEntries of an index file at once.
	blockEntries int
	// A producer snapshot is due after every snapshotBytes of a segment. A log whose tail after its last snapshot is shorter than
	// leastTailBytes gets none, because reading that tail once costs less than the fsyncs.
	snapshotBytes, leastTailBytes int64
	// A file of the journal takes journalFileBytes of tails, or less on a small volume. A tail above journaledTail is synced in its segment,
	// because writing it twice would cost more than that sync.
	journalFileBytes, journaledTail int64
	// A replay of the journal keeps the files of replayedAtOnce logs open.
	replayedAtOnce int
	// No cleaned segment exceeds cleanedSegmentBytes, which is the highest position that an offset index can store.
	cleanedSegmentBytes int64
}

func defaultThresholds() thresholds {
	return thresholds{
		keptEntries: 64, spillEntries: 512, blockEntries: 128, snapshotBytes: 64 << 20, leastTailBytes: 4 << 20,
		journalFileBytes: journal.DefaultFileBytes, journaledTail: 256 << 10,
		replayedAtOnce: int(min(cmp.Or(vfs.MaxOpen(), 1024)/4, 1<<20)), cleanedSegmentBytes: math.MaxInt32,
	}
}

// passesMultiple says whether a growing size has reached another multiple of step. Work that is due then, and fails on a full disk, is
// not tried again with each append.
func passesMultiple[T int | int64](before, after, step T) bool { return before/step != after/step }
