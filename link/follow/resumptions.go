package follow

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

// resumption is where the copy of a partition, or the search for its strays, continues.
type resumption struct {
	metadata.PartitionID
	// Offset follows the last batch that this cluster has from the source, and Epoch is the leader epoch of that batch.
	Offset int64 `json:"Offset"`
	Epoch  int32 `json:"Epoch"`
}

// comparison is an open resumption.
type comparison struct {
	resumption
	since time.Time
	// why says why the comparison has no result yet. It is under resumptions.mu.
	why error

	// The other fields belong to the comparer. here is this cluster's batch, and nil until it was read.
	here *batchSummary
	// sharedEpoch is this cluster's last leader epoch up to Epoch. Two logs that have an epoch are equal up to its first end.
	sharedEpoch int32
	failedReads int
}

// lastOffset is the offset at which the source is asked for its copy of here.
func (c *comparison) lastOffset() int64 { return min(c.Offset-1, c.here.LastOffset) }

// resumptions are comparisons that are still to be made. The methods may be called from any goroutine.
type resumptions struct {
	mu   sync.Mutex
	open map[resumption]*comparison
	// diverged is the partition of the first finding.
	diverged string
	// wake holds a token when there may be work.
	wake chan struct{}
}

func newResumptions() *resumptions {
	return &resumptions{open: map[resumption]*comparison{}, wake: make(chan struct{}, 1)}
}

var errNotAskedYet = errors.New("its last batch is still to be read in both clusters")

func (r *resumptions) add(at resumption) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open[at] == nil {
		r.open[at] = &comparison{resumption: at, since: time.Now(), why: errNotAskedYet}
		token(r.wake)
	}
}

// update removes a comparison if why is nil.
func (r *resumptions) update(c *comparison, why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.why = why; why == nil {
		delete(r.open, c.resumption)
	}
}

func (r *resumptions) all() []*comparison {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.open))
}

func (r *resumptions) noteDivergence(img *metadata.Image, id metadata.PartitionID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := img.TopicByID(id.Topic); t != nil && r.diverged == "" {
		r.diverged = fmt.Sprintf("%s-%d", t.Name, id.Partition)
		token(r.wake)
	}
}

func (r *resumptions) finding() (partition string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.diverged
}

// slowComparison is how long a comparison may be open before the operator is told.
const slowComparison = 2 * time.Second

// unverified says why this broker holds a cutover up, and is empty if it does not.
func (r *resumptions) unverified(img *metadata.Image) (why string, slow bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.diverged != "" {
		return divergence(r.diverged), false // the link shows it in a moment
	}
	var oldest *comparison
	open := 0
	for _, c := range r.open {
		if t := img.TopicByID(c.Topic); img.IsShadow(t) && !t.Gone {
			if open++; oldest == nil || c.since.Before(oldest.since) {
				oldest = c
			}
		}
	}
	if oldest == nil {
		return "", false
	}
	why = fmt.Sprintf("%s-%d is not compared with the source yet: %v.", img.TopicByID(oldest.Topic).Name, oldest.Partition, oldest.why)
	if open > 1 {
		why += fmt.Sprintf(" The cutover waits for %d more comparisons of that broker.", open-1)
	}
	return why, time.Since(oldest.since) >= slowComparison
}
