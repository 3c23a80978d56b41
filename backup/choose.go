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
	// A partition that has got no record for idleTime before its leader was lost is not worth going back for.
	idleTime = time.Hour
	// A cluster may still be running while its newest restore point is younger than mayBeAlive, or than missedPoints intervals.
	mayBeAlive   = 5 * time.Minute
	missedPoints = 3
)

// Selection says which restore point of a bucket is wanted.
type Selection struct {
	// Cluster may be empty if the bucket has only one cluster.
	Cluster string
	// At excludes the restore points that were taken later. The zero time excludes none.
	At time.Time
	// Point is the name of a restore point, which is then taken in any case.
	Point string
}

// in returns the restore point that At or Point selects, and its index. It is nil if all restore points are later than At.
func (s Selection) in(ctx context.Context, store remote.Store, cluster string, listed []Listed) (*Point, int, error) {
	if s.Point == "" {
		return lastUpTo(ctx, store, cluster, listed, s.At)
	}
	i := slices.IndexFunc(listed, func(l Listed) bool { return l.Name == s.Point })
	if i < 0 {
		return nil, 0, fmt.Errorf("the bucket has no restore point %q of the cluster %s, or it has expired", s.Point, cluster)
	}
	p, err := listed[i].read(ctx, store, cluster)
	return p, i, err
}

// Chosen is the restore point that a Selection selects.
type Chosen struct {
	*Point
	// Time is when the restore point was taken. Oldest and Newest are the times of the cluster's first one and its last readable one.
	Time, Oldest, Newest time.Time
	// All has all restore points of the cluster, the oldest first.
	All []Listed

	// selected is the last restore point that the Selection allows. If it has partitions behind, complete is a slightly older one
	// that has none, or nil.
	newest, selected, complete *Point
	// olderComplete is the last complete restore point, if that is older than lookBack. It is chosen only if that undoes nothing.
	olderComplete *Point
	missing       []metadata.MissingOffsets
}

// Choose returns the newest of the selected restore points. If that one may lack records of some partitions that go with
// the records of others, Choose prefers a slightly older restore point that has all partitions at one moment.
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
	newest, last, err := firstReadable(ctx, store, cluster, slices.Backward(all))
	if err != nil {
		return nil, err
	}
	c.newest, c.selected, c.Oldest, c.Newest = newest, newest, all[0].Time, newest.taken()
	if oldest, err := all[0].read(ctx, store, cluster); err == nil { // the time is only shown
		c.Oldest = oldest.taken()
	}
	if s.Point != "" || !s.At.IsZero() {
		if c.selected, last, err = s.in(ctx, store, cluster, all); err != nil {
			return nil, err
		}
		if c.selected == nil {
			return nil, fmt.Errorf("found no readable restore point up to that time; the oldest restore point is of %s", formatTime(c.Oldest))
		}
	} else if last < len(all)-1 {
		return nil, fmt.Errorf("the restore point %s is %w or archived; --at %s selects the one before it", all[last+1].Name, errDamaged, formatTime(c.Newest))
	}
	if c.Point = c.selected; len(c.rangesBehind()) > 0 {
		if c.complete, err = c.lastComplete(ctx, store, all[:last]); err != nil {
			return nil, err
		}
	}
	if name := c.newestComplete(); c.complete == nil && name != "" && name != c.Name {
		if c.olderComplete, err = readPoint(ctx, store, cluster, name); err != nil && !isUnusable(err) {
			return nil, err
		}
	}
	if c.complete != nil && s.Point == "" {
		before, _, err := lastUpTo(ctx, store, cluster, all[:last], c.complete.taken().Add(-idleTime))
		if err != nil {
			return nil, err
		}
		if c.mayLackRecords(before) {
			c.Point = c.complete
		}
	}
	if older := c.olderComplete; older != nil && s.Point == "" && c.isWithinKeepTime(older) && c.onlyLacksRecordsOf(older) {
		c.Point = older
	}
	c.Time = c.taken()
	return c, nil
}

// isWithinKeepTime says that the cleanup has spared all records of a restore point, also those that were deleted since.
func (c *Chosen) isWithinKeepTime(p *Point) bool {
	return c.newest.TakenMs-p.TakenMs+c.newest.image.Backup().FullMs < c.newest.image.Backup().KeepMs
}

// rangesBehind returns the ranges that are behind. It omits the topics that are excluded from the backup, because no restore
// point has their new records.
func (p *Point) rangesBehind() []Cut {
	return slices.DeleteFunc(slices.Clone(p.Cuts), func(c Cut) bool { return !c.isOld() || disablesCopy(p.image.TopicByID(c.Topic)) })
}

// mayLackRecords says whether a partition that is behind may have had records above its cut. A leader that gave no report may have taken
// any number. Any other partition may have, unless its log end is the same as in a much earlier restore point. That is nil if there is none.
func (p *Point) mayLackRecords(before *Point) bool {
	var earlier map[metadata.PartitionID]Cut
	if before != nil {
		earlier = before.rangesByID()
	}
	return slices.ContainsFunc(p.rangesBehind(), func(c Cut) bool {
		return c.Latest > c.End || c.End != earlier[c.PartitionID].End || c.Behind == behindNoResponse || c.Behind == behindNewLeader
	})
}

// isUnusable says that a restore point is deleted, damaged or archived, which is the same for all who read it.
func isUnusable(err error) bool { return isDamage(err) || errors.Is(err, remote.ErrArchived) }

// lastComplete returns a slightly older restore point that has no partition behind, or nil.
func (p *Point) lastComplete(ctx context.Context, store remote.Store, earlier []Listed) (found *Point, _ error) {
	previous := p.Previous
	for _, listed := range slices.Backward(earlier) {
		if listed.Name < previous {
			break // the restore point has outlived its successors, and may lack deleted records
		}
		older, err := listed.read(ctx, store, p.image.ClusterID)
		if err != nil && !isUnusable(err) {
			return nil, err
		}
		if err != nil || p.taken().Sub(older.taken()) > lookBack || older.Records != p.Records || !p.descendsFrom(older) {
			break
		}
		if previous = older.Previous; len(older.rangesBehind()) == 0 {
			found = older
			break
		}
	}
	return found, nil
}

// firstReadable returns the first restore point that is not unusable, and its index. There must be one to try.
func firstReadable(ctx context.Context, store remote.Store, cluster string, listed iter.Seq2[int, Listed]) (p *Point, index int, err error) {
	for i, l := range listed {
		if p, err = l.read(ctx, store, cluster); !isUnusable(err) {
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
		case err != nil && !isUnusable(err):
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
	// The store's clock or the coordinator's may be wrong. The guard takes the lower age, and the gap in the offsets takes the higher.
	byStore, byCoordinator := max(now.Sub(newest.Time), 0), max(now.Sub(c.Newest), 0)
	if age := min(byStore, byCoordinator); claim == Continue && age < max(mayBeAlive, missedPoints*c.interval()) {
		return snapshot.Snapshot{}, metadata.RestoreSource{}, fmt.Errorf("the newest restore point is only %s old, so its cluster may still be running: "+
			"add --take-over to replace that cluster, or --drill to try the restore without writing to the bucket", age.Round(time.Second))
	}
	s := continuedAfter(metadata.BackupState{Newest: c.Name, TakenMs: c.TakenMs, Behind: len(c.Behind()), Records: c.Records}, numberOf(newest.Name))
	s.Drill, s.TakeOver = claim == Drill, claim == Seize
	s.KeepMs, s.Complete = c.newest.image.Backup().KeepMs, c.newestComplete()
	kvs := withValues(c.Metadata.KVs, map[string][]byte{metadata.BackupKey: s.Put().Then[0].Value})
	kvs = c.withDecisions(kvs, now)
	source := metadata.RestoreSource{Point: c.Name, Newest: newest.Name, ElapsedMs: max(byStore, byCoordinator).Milliseconds()}
	if !c.newest.descendsFrom(c.Point) {
		for _, t := range c.newest.image.Topics() {
			for _, part := range t.Partitions {
				source.LaterEpoch = max(source.LaterEpoch, part.LeaderEpoch)
			}
		}
	}
	return snapshot.Snapshot{KVs: kvs, Revision: c.Metadata.Revision}, source, nil
}

// withDecisions adds to the metadata where schema ids continue, and which offsets are given up.
func (c *Chosen) withDecisions(kvs []metadata.KV, now time.Time) []metadata.KV {
	values := map[string][]byte{}
	for _, kv := range kvs {
		if strings.HasPrefix(kv.Key, metadata.MissingPrefix) {
			values[kv.Key] = nil // of an earlier restore
		}
	}
	for _, op := range append(metadata.PutMissing(c.missing), metadata.SkipSchemaIDs(c.newest.image, now)) {
		values[op.Key] = op.Value
	}
	return withValues(kvs, values)
}

// interval returns the usual time between the last restore points. The median ignores an outage, and a restore point on command.
func (c *Chosen) interval() time.Duration {
	const considered = 9
	var times []time.Duration
	for i := max(len(c.All)-considered, 1); i < len(c.All); i++ {
		times = append(times, c.All[i].Time.Sub(c.All[i-1].Time))
	}
	if slices.Sort(times); len(times) == 0 {
		return 0
	}
	return times[(len(times)-1)/2]
}

// IsIn returns an error unless a bucket has the restore point.
func (c *Chosen) IsIn(ctx context.Context, store remote.Store) error {
	_, err := remote.Stat(ctx, store, pointsFolder(c.image.ClusterID)+c.Name)
	return err
}
