package follow

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// A fetch compares two logs by offset and leader epoch. A source that was started from disk snapshots uses both again, for other records.
// Such a start interrupts the copy. So wherever a copy continues after an interruption or a truncation, the batch before that offset is
// compared with the source's (rule F7 of docs/guarantees.md). The copy never waits for a comparison; only the cutover does.

// longestPause is the longest time between two fetches that is no interruption. A connection that rests may be replaced without an error.
const longestPause = 10 * time.Second

// resumption is where the copy of a partition has continued.
type resumption struct {
	metadata.PartitionID
	// offset is the mirror's log end at that time, and epoch that of its last batch.
	offset int64
	epoch  int32
}

// resumptions are the comparisons that a broker still has to make for a link. They outlast the link's sessions. The methods may be called
// from any goroutine.
type resumptions struct {
	linkID string

	mu sync.Mutex
	// open has the reason why each resumption is not compared yet, and openSince is when it last stopped being empty.
	open      map[resumption]error
	openSince time.Time
	// diverged is the partition of a finding that the link does not show yet.
	diverged string
	// news holds a token when there is work.
	news chan struct{}
}

func newResumptions(linkID string) *resumptions {
	return &resumptions{linkID: linkID, open: map[resumption]error{}, news: make(chan struct{}, 1)}
}

var errNotAskedYet = errors.New("its last batch is still to be read in both clusters")

func (r *resumptions) add(at resumption) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.open) == 0 {
		r.openSince = time.Now()
	}
	if r.open[at] == nil {
		r.open[at] = errNotAskedYet
		token(r.news)
	}
}

// update removes a resumption if why is nil.
func (r *resumptions) update(at resumption, why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open[at] = why; why == nil {
		delete(r.open, at)
	}
}

func (r *resumptions) noteDivergence(img *metadata.Image, id metadata.PartitionID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := img.TopicByID(id.Topic); t != nil && r.diverged == "" {
		r.diverged = fmt.Sprintf("%s-%d", t.Name, id.Partition)
		token(r.news)
	}
}

// slowComparison is how long comparisons may be open before the operator is told.
const slowComparison = 2 * time.Second

// unverified says why this broker holds a cutover up, and is empty if it does not.
func (r *resumptions) unverified(img *metadata.Image) (why string, slow bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.diverged != "" {
		return divergence(r.diverged), false // the link shows it in a moment
	}
	open := 0
	for at, reason := range r.open {
		if t := img.TopicByID(at.Topic); img.IsShadow(t) && !t.Gone {
			if open++; open == 1 {
				why = fmt.Sprintf("%s-%d is not compared with the source yet: %v.", t.Name, at.Partition, reason)
			}
		}
	}
	if open > 1 {
		why += fmt.Sprintf(" The cutover waits for %d more comparisons of that broker.", open-1)
	}
	return why, open > 0 && time.Since(r.openSince) >= slowComparison
}

func divergence(partition string) string {
	return fmt.Sprintf("The source has used a leader epoch of %s twice, as after a start from disk snapshots. Its records in any topic may differ "+
		"from this cluster's.", partition)
}

// reportDivergence needs only the metadata, so that a failover prints this obstacle too.
func (f *Findings) reportDivergence(link *metadata.Link) {
	if link.Diverged != "" {
		f.obstacle("", "%s To copy the source again, remove the link and add it again.", divergence(link.Diverged))
	}
}

// unseenStrays is the error of a search for strays, which finds the end of the common records by their leader epochs.
func unseenStrays(link *metadata.Link) []Trouble {
	if link.Diverged == "" {
		return nil
	}
	return []Trouble{{Partition: -1, What: divergence(link.Diverged) + " The search misses such records, so keep the source."}}
}

// storeDivergence reports whether the link shows the finding of this broker, if there is one.
func (n *session) storeDivergence(ctx context.Context) bool {
	n.resumed.mu.Lock()
	partition := n.resumed.diverged
	n.resumed.mu.Unlock()
	_, link := n.link()
	if partition == "" || link == nil || link.Diverged != "" {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	next := *link
	next.Diverged = partition
	if err := decided(n.o.Cluster.ChangeLink(ctx, next, nil)); err != nil {
		n.log.Debug().Err(err).Msg("the link does not show the divergence yet")
	}
	return false
}

// watchedLeader is a broker of the source. It notes the resumptions, and changes neither requests nor responses. One fetcher uses it.
type watchedLeader struct {
	replication.Leader
	n *session
	// ends are the offsets that were asked for since the last interruption.
	ends map[metadata.PartitionID]int64
	// lastEnded is when the last fetch ended, and zero if that fetch has failed.
	lastEnded time.Time
}

func (w *watchedLeader) Fetch(ctx context.Context, req *replication.FetchRequest, resp *replication.FetchResponse) error {
	if time.Since(w.lastEnded) > longestPause {
		w.ends = map[metadata.PartitionID]int64{}
	}
	for _, p := range req.Partitions {
		if end, known := w.ends[p.PartitionID]; (!known || p.Offset < end) && p.LastEpoch != replication.NoEpoch {
			w.n.resumed.add(resumption{p.PartitionID, p.Offset, p.LastEpoch})
		}
		w.ends[p.PartitionID] = p.Offset
	}
	err := w.Leader.Fetch(ctx, req, resp)
	if w.lastEnded = time.Now(); err != nil {
		if !errors.Is(ctx.Err(), context.Canceled) { // the fetcher itself ends a long poll for each new partition
			w.lastEnded = time.Time{}
		}
		return err
	}
	for i := range resp.Partitions {
		w.n.judgeTruncation(&resp.Partitions[i])
	}
	return nil
}

// judgeTruncation notes a source that takes back records of its present epoch. After an unclean election, the source leads in a later
// epoch than that of the records.
func (n *session) judgeTruncation(got *replication.Fetched) {
	if got.Diverging == nil {
		return
	}
	if there, known := partitionIn(n.source.View(), got.PartitionID); known && there.LeaderEpoch <= got.Diverging.Epoch {
		n.resumed.noteDivergence(n.o.Cluster.Image(), got.PartitionID)
	}
}
