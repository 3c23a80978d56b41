package cleaner

import (
	"cmp"
	"context"
	"math"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/internal/diskwatch"
	"github.com/gregor-broker/gregor/internal/pace"
	"github.com/gregor-broker/gregor/protocol"
)

// Config holds the log.cleaner.* keys of a broker. A zero value means Kafka's default.
type Config struct {
	Disabled          bool          // log.cleaner.enable=false
	Threads           int           // log.cleaner.threads; -1: none
	DedupeBufferBytes int64         // log.cleaner.dedupe.buffer.size, of all threads together
	LoadFactor        float64       // log.cleaner.io.buffer.load.factor
	IOBufferBytes     int64         // log.cleaner.io.buffer.size, of all threads together
	MaxBytesPerSecond float64       // log.cleaner.io.max.bytes.per.second, of all threads together, read and written
	Backoff           time.Duration // log.cleaner.backoff.ms
}

func (c Config) withDefaults() Config {
	switch {
	case c.Threads == 0:
		c.Threads = 1
	case c.Threads < 0:
		c.Threads = 0
	}
	c.DedupeBufferBytes = cmp.Or(max(c.DedupeBufferBytes, 0), 128<<20)
	c.IOBufferBytes = cmp.Or(max(c.IOBufferBytes, 0), 512<<10)
	c.Backoff = cmp.Or(max(c.Backoff, 0), 15*time.Second)
	if c.LoadFactor <= 0 {
		c.LoadFactor = 0.9
	}
	if c.MaxBytesPerSecond <= 0 {
		c.MaxBytesPerSecond = math.MaxFloat64
	}
	return c
}

// Stats describes the cleaner's work since the start.
type Stats struct {
	MaxDirtyPercent int       // dirty share of the dirtiest log, when one was last looked for
	LastRun         time.Time // when that was; zero: never
	Cleanings       int64     // logs cleaned
	BytesRead       int64
	BytesWritten    int64
	RecordsRead     int64
	RecordsRetained int64
	// UnreadableBatches were left as they are, because their records cannot be read; each clean counts them again.
	UnreadableBatches int64
	// MaxBufferUtilization is how full the map of keys became, in percent, in the last clean.
	MaxBufferUtilization int
	// LastCleanTime is how long the last clean took.
	LastCleanTime time.Duration
	// Uncleanable logs by directory: those whose last clean failed.
	Uncleanable map[string]UncleanableLogs
}

// UncleanableLogs counts the logs of a directory whose last clean failed.
type UncleanableLogs struct {
	Logs  int
	Bytes int64
}

// Dir is a log directory, as the cleaner sees it.
type Dir interface {
	Path() string
	Watch() *diskwatch.Watch
	CompactedLogs() []Log
	// Checkpoint stores how far the logs are clean. After an error, the next call tries again.
	Checkpoint()
}

// Log is a compacted log. Its values must be comparable.
type Log interface {
	TopicPartition() protocol.TopicPartition
	Dir() string
	Removed() bool
	// MayBeCleaned uses no disk, and does not block.
	MayBeCleaned() bool
	// Plan works out what there is to clean. It may use the disk. With an error, the job has only FreeBytes.
	Plan(now time.Time) (Job, error)
	// Judge says whether the error of a plan or a clean makes the log uncleanable, and after what time to try again. 0 means never.
	Judge(err error) (uncleanable bool, retryAfter time.Duration)
}

// Cleaner cleans compacted logs. It has log.cleaner.threads goroutines between start and stop, each of
// which cleans the logs that are due, the dirtiest first, and waits for log.cleaner.backoff.ms when there is none.
type Cleaner struct {
	dirs  []Dir
	log   zerolog.Logger
	now   func() time.Time
	pacer *pace.Pacer
	// wake ends the backoff of a thread.
	wake chan struct{}

	mu          sync.Mutex
	cfg         Config
	running     bool
	cancel      context.CancelFunc // ends the threads
	threads     sync.WaitGroup
	busy        map[protocol.TopicPartition]bool
	uncleanable map[Log]uncleanable
	stats       Stats

	resizing sync.Mutex // keeps two changes of the threads apart; before mu
}

// uncleanable is a log whose clean failed.
type uncleanable struct {
	retry time.Time // zero: not while the process lives
	bytes int64
	// removable is that of the job. The log is tried again before retry when more can go, because that may be what makes room.
	removable int64
	// freeBytes is copied from the job, too. The log is tried again before retry if the cleaner has a quarter more space.
	freeBytes int64
}

// New starts no goroutine. The cleaner sets the pacer's rate.
func New(cfg Config, dirs []Dir, pacer *pace.Pacer, log zerolog.Logger, now func() time.Time) *Cleaner {
	c := &Cleaner{
		dirs: dirs, log: log, now: now, pacer: pacer, wake: make(chan struct{}, 1),
		cfg: cfg.withDefaults(), busy: map[protocol.TopicPartition]bool{}, uncleanable: map[Log]uncleanable{},
	}
	c.pacer.SetRate(c.cfg.MaxBytesPerSecond)
	return c
}

// WakeUp ends the backoff of a thread.
func (c *Cleaner) WakeUp() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Configure changes the configuration. Cleans under way are broken off, without harm, and begun again. It does
// not wait for that.
func (c *Cleaner) Configure(cfg Config) {
	c.resizing.Lock()
	defer c.resizing.Unlock()
	c.mu.Lock()
	old, running := c.cfg, c.running
	c.cfg = cfg.withDefaults()
	same := c.cfg == old
	c.mu.Unlock()
	if same {
		return
	}
	c.pacer.SetRate(cfg.withDefaults().MaxBytesPerSecond)
	if running {
		c.cancelThreads()
		c.launch()
	}
}

// Stats returns what the cleaner did so far.
func (c *Cleaner) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.stats
	s.Uncleanable = map[string]UncleanableLogs{}
	for _, d := range c.dirs {
		s.Uncleanable[d.Path()] = UncleanableLogs{}
	}
	for l, u := range c.uncleanable {
		if l.Removed() {
			delete(c.uncleanable, l)
			continue
		}
		n := s.Uncleanable[l.Dir()]
		s.Uncleanable[l.Dir()] = UncleanableLogs{n.Logs + 1, n.Bytes + u.bytes}
	}
	return s
}

// Start launches the threads. round works without them.
func (c *Cleaner) Start() {
	c.resizing.Lock()
	defer c.resizing.Unlock()
	c.mu.Lock()
	running := c.running
	c.running = true
	c.mu.Unlock()
	if !running {
		c.launch()
	}
}

// Stop breaks off the running cleans, and waits for the threads.
func (c *Cleaner) Stop() {
	c.resizing.Lock()
	defer c.resizing.Unlock()
	c.mu.Lock()
	running := c.running
	c.running = false
	c.mu.Unlock()
	if running {
		c.cancelThreads()
		c.threads.Wait()
	}
}

func (c *Cleaner) launch() {
	ctx, cancel := context.WithCancel(context.Background())
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancel = cancel
	if c.cfg.Disabled {
		return
	}
	backoff := c.cfg.Backoff
	for range c.cfg.Threads {
		c.threads.Go(func() { c.loop(ctx, backoff) })
	}
}

func (c *Cleaner) cancelThreads() {
	c.mu.Lock()
	cancel := c.cancel
	c.mu.Unlock()
	cancel()
}

func (c *Cleaner) loop(ctx context.Context, backoff time.Duration) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-c.wake:
		}
		c.Round(ctx, c.now)
		timer.Reset(backoff)
	}
}
