package cleaner

import "context"

// Job is what a clean of a log would do.
type Job struct {
	Due bool
	// Prepares says that the job only makes a later clean possible, such as by a roll.
	Prepares bool
	// Ratio is the dirty share of what can be cleaned.
	Ratio      float64
	DirtyBytes int64
	// Removable are the bytes of the tombstones and markers that may go.
	Removable int64
	// FreeBytes is how much the clean may write.
	FreeBytes int64
	Run       func(Env) (Result, error)
}

// Env is what a clean needs of the cleaner.
type Env struct {
	Ctx        context.Context // ends the clean
	DedupeSize int64           // bytes
	LoadFactor float64
	IOBuffer   int64
	Throttle   func(ctx context.Context, n int) error
	// Progress says that the disk responds, during work on many segments that neither reads nor writes records.
	Progress func()
}

// Result is what was done.
type Result struct {
	From, End              int64 // of the dirty part; everything below End is clean
	RecordsRead, Kept      int64
	BytesRead, BytesKept   int64
	Unreadable             int64 // batches
	MapUtilization         float64
	SegmentsIn, SegmentsUp int
}
