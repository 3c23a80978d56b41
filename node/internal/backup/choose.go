package backup

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	snapshot "github.com/gregor-broker/gregor/metadata/backup"
	"github.com/gregor-broker/gregor/storage/remote"
)

const (
	// lookBack is how far a restore goes back for a restore point that has all partitions at the same moment.
	lookBack = 15 * time.Minute
	// mayBeAlive is the age of a restore point below which its cluster may still be running.
	mayBeAlive = 5 * time.Minute
)

// Selection says which restore point of a bucket is wanted.
type Selection struct {
	// Cluster may be empty if the bucket has only one cluster.
	Cluster string
	// At excludes the restore points that were taken later. The zero time excludes none.
	At time.Time
}

// Chosen is the restore point that a Selection selects.
type Chosen struct {
	*Point
	// Time is when the restore point was taken. Oldest and Newest are the times of the cluster's first and last readable ones.
	Time, Oldest, Newest time.Time
	// All has all restore points of the cluster, the oldest first.
	All []Listed
}

// Choose returns the newest of the selected restore points. If that one has an older state of some partitions, Choose prefers a
// slightly older restore point that does not.
func Choose(ctx context.Context, store remote.Store, s Selection) (*Chosen, error) {
	cluster, err := onlyCluster(ctx, store, s.Cluster)
	if err != nil {
		return nil, err
	}
	all, err := listPoints(ctx, store, cluster, 0)
	if err != nil {
		return nil, err
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("the bucket has no restore point of the cluster %q", cluster)
	}
	c := &Chosen{All: all}
	oldest, _, err := firstReadable(ctx, store, cluster, slices.All(all))
	if err != nil {
		return nil, err
	}
	newest, last, err := firstReadable(ctx, store, cluster, slices.Backward(all))
	if err != nil {
		return nil, err
	}
	c.Point, c.Oldest, c.Newest = newest, oldest.taken(), newest.taken()
	if s.At.IsZero() && last < len(all)-1 {
		return nil, fmt.Errorf("the restore point %s is %w; --at %s selects the one before it", all[last+1].Name, errDamaged, formatTime(c.Newest))
	}
	if !s.At.IsZero() {
		if c.Point, last, err = lastUpTo(ctx, store, cluster, all, s.At); err != nil {
			return nil, err
		}
		if c.Point == nil {
			return nil, fmt.Errorf("the oldest restore point is of %s", formatTime(c.Oldest))
		}
	}
	if len(c.Behind()) > 0 {
		c.Point = c.completeOrSelf(ctx, store, all[:last])
	}
	c.Time = c.taken()
	return c, nil
}

// completeOrSelf returns a slightly older restore point that has no partition behind, or p if there is none.
func (p *Point) completeOrSelf(ctx context.Context, store remote.Store, earlier []Listed) *Point {
	for _, listed := range slices.Backward(earlier) {
		older, err := listed.read(ctx, store, p.image.ClusterID)
		if err != nil || p.taken().Sub(older.taken()) > lookBack || older.Records != p.Records || !p.descendsFrom(older) {
			break
		}
		if len(older.Behind()) == 0 {
			return older
		}
	}
	return p
}

// firstReadable returns the first restore point that is neither damaged nor just deleted, and its index. There must be one to try.
func firstReadable(ctx context.Context, store remote.Store, cluster string, listed iter.Seq2[int, Listed]) (p *Point, index int, err error) {
	for i, l := range listed {
		if p, err = l.read(ctx, store, cluster); !isDamage(err) {
			return p, i, err
		}
	}
	return nil, 0, err
}

// lastUpTo returns the last readable restore point up to a time and its index, or nil. It compares in seconds, because times
// are shown in seconds.
func lastUpTo(ctx context.Context, store remote.Store, cluster string, listed []Listed, at time.Time) (found *Point, index int, _ error) {
	for from, to := 0, len(listed); from < to; {
		middle := (from + to) / 2
		p, i, err := firstReadable(ctx, store, cluster, slices.All(listed[middle:to]))
		switch {
		case err != nil && !isDamage(err):
			return nil, 0, err
		case err != nil || p.taken().Truncate(time.Second).After(at):
			to = middle
		default:
			found, index, from = p, middle+i, middle+i+1
		}
	}
	return found, index, nil
}

// descendsFrom is false for an earlier restore point from before the last restore, which may belong to an abandoned past.
func (p *Point) descendsFrom(earlier *Point) bool {
	return numberOf(earlier.Name) >= p.image.Backup().OwnFrom
}

// formatTime shows the time of a restore point in the form that --at takes.
func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }

func onlyCluster(ctx context.Context, store remote.Store, wanted string) (string, error) {
	if wanted != "" {
		return wanted, remote.CheckName(wanted)
	}
	ids, err := Clusters(ctx, store)
	switch {
	case err != nil:
		return "", err
	case len(ids) == 0:
		return "", errors.New("the bucket has no restore point")
	case len(ids) > 1:
		return "", fmt.Errorf("the bucket has the clusters %s: choose one with --cluster", strings.Join(ids, ", "))
	}
	return ids[0], nil
}

// Claim says what a restored cluster does with the bucket.
type Claim int

const (
	// Continue goes on after the newest restore point. It is refused while the old cluster may be running.
	Continue Claim = iota
	// Seize goes on in any case, and makes the old cluster stop writing to the bucket.
	Seize
	// Drill never writes to the bucket.
	Drill
)

// Restoration returns the metadata to restore, and where the brokers find the records.
func (c *Chosen) Restoration(claim Claim, now time.Time) (snapshot.Snapshot, metadata.RestoreSource, error) {
	newest := c.All[len(c.All)-1]
	age := max(now.Sub(newest.Time), 0)
	if claim == Continue && age < mayBeAlive {
		return snapshot.Snapshot{}, metadata.RestoreSource{}, fmt.Errorf("the newest restore point is only %s old, so its cluster may still be running: "+
			"add --take-over to replace that cluster, or --drill to try the restore without writing to the bucket", age.Round(time.Second))
	}
	s := continuedAfter(metadata.BackupState{Newest: c.Name, TakenMs: c.TakenMs, Behind: len(c.Behind()), Records: c.Records}, numberOf(newest.Name))
	s.Drill, s.TakeOver = claim == Drill, claim == Seize
	kvs := withValues(c.Metadata.KVs, map[string][]byte{metadata.BackupKey: s.Put().Then[0].Value})
	source := metadata.RestoreSource{Point: c.Name, Newest: newest.Name, ElapsedMs: max(age, now.Sub(c.Newest)).Milliseconds()}
	return snapshot.Snapshot{KVs: kvs, Revision: c.Metadata.Revision}, source, nil
}

// IsIn returns an error unless a bucket has the restore point.
func (c *Chosen) IsIn(ctx context.Context, store remote.Store) error {
	_, err := remote.Stat(ctx, store, pointsFolder(c.image.ClusterID)+c.Name)
	return err
}
