package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

const (
	// readers is how many partitions are read at a time, and bundlesAhead how many bundles.
	readers      = 16
	bundlesAhead = 8
)

// reading is the records of one cut on their way out of the bucket.
type reading struct {
	Cut
	key *metadata.Tier
	// take gets the batches in order. The first ones may be below Start.
	take func(batches []byte) error
	// position is the offset up to which the records have been read.
	position int64
	// damage says why the bucket cannot give all records.
	damage error
	// suspect is the error of a bundle that may have had records of the partition.
	suspect error
}

func (p *Point) newReading(c Cut, take func([]byte) error) *reading {
	r := &reading{Cut: c, key: p.image.Tier(c.Topic, c.Partition), take: take}
	if r.key != nil {
		r.Start = min(max(r.Start, r.key.Start), r.End) // DeleteRecords raises the key's start before the log's
	}
	r.position = r.Start
	return r
}

// isDamage tells an object that is missing or damaged from a bucket that fails.
func isDamage(err error) bool {
	if errors.Is(err, remote.ErrUnavailable) {
		return false // also a response that was cut off
	}
	return errors.Is(err, errDamaged) || errors.Is(err, object.ErrDamaged) || errors.Is(err, remote.ErrNotFound) || errors.Is(err, remote.ErrShort)
}

// note keeps damage for the partition, and returns any other error.
func (r *reading) note(err error) error {
	if !isDamage(err) {
		return err
	}
	if r.damage == nil {
		r.damage = fmt.Errorf("from offset %d on: %w", r.position, err)
	}
	return nil
}

// readRecords reads the records of some cuts: first the objects of each, and then the bundles that they share. done is called once
// for each reading, for several at a time. Damage ends only the readings that it concerns.
func (p *Point) readRecords(ctx context.Context, store remote.Store, all []*reading, done func(*reading) error) error {
	finish := func(r *reading) error {
		if r.position < r.End {
			r.lacks(r.End)
		}
		return done(r)
	}
	ahead := newReadAhead()
	err := inParallel(ctx, all, func(ctx context.Context, r *reading) error {
		if err := r.note(r.readObjects(ctx, store, ahead, p.image.ClusterID)); err != nil || r.First > 0 {
			return err
		}
		return finish(r)
	})
	bundled := slices.DeleteFunc(slices.Clone(all), func(r *reading) bool { return r.First == 0 })
	if err == nil {
		err = p.readBundles(ctx, store, bundled)
	}
	if err != nil {
		return err
	}
	return inParallel(ctx, bundled, func(_ context.Context, r *reading) error { return finish(r) })
}

func (r *reading) readObjects(ctx context.Context, store remote.Store, ahead readAhead, cluster string) error {
	head, found := object.Head(r.key)
	if !found || r.position >= r.key.End {
		return nil
	}
	folder := object.Folder(cluster, r.key.Folder, r.Partition)
	footers := lastFooter(object.FootersIn(store, folder))
	listed := r.position
	objects := func(yield func(objectChunks, error) bool) {
		for entry, err := range object.Walk(ctx, footers, head, object.Above(listed)) {
			var footer *object.Footer
			if err == nil && entry.Start > listed {
				err = fmt.Errorf("no object has the offsets up to %d: %w", entry.Start-1, remote.ErrNotFound)
			}
			if err == nil {
				footer, err = footers(ctx, entry.Ref)
			}
			if err != nil {
				yield(objectChunks{}, err)
				return
			}
			if !yield(objectChunks{folder + entry.Name.String(), footer.Chunks[footer.ChunkAt(listed):]}, nil) {
				return
			}
			listed = entry.Name.End
		}
	}
	err := readChunks(ctx, store, ahead, objects, func(c object.Chunk, batches []byte) error {
		err := r.take(batches)
		if err == nil {
			r.position = c.End
		}
		return err
	})
	if err == nil {
		r.position = listed
	}
	return err
}

// lastFooter saves the second request for the footer of a partition's only object.
func lastFooter(read object.Footers) object.Footers {
	var last *object.Footer
	return func(ctx context.Context, ref object.Ref) (_ *object.Footer, err error) {
		if last == nil || last.Self().Ref != ref {
			last, err = read(ctx, ref)
		}
		return last, err
	}
}

// readBundles passes the runs of all bundles to their readings. It loads several bundles at a time, and uses them in order.
func (p *Point) readBundles(ctx context.Context, store remote.Store, all []*reading) error {
	byID := map[metadata.PartitionID]*reading{}
	for _, r := range all {
		byID[r.PartitionID] = r
	}
	needed := slices.DeleteFunc(slices.Clone(p.Bundles), func(b Bundle) bool {
		return !slices.ContainsFunc(all, func(r *reading) bool { return r.needs(b) })
	})
	for bundles := range slices.Chunk(needed, bundlesAhead) {
		runs, errs := make([][]loadedRun, len(bundles)), make([]error, len(bundles))
		var loading sync.WaitGroup
		for i, b := range bundles {
			loading.Go(func() {
				runs[i], errs[i] = loadRuns(ctx, store, p.image.ClusterID, b, func(id metadata.PartitionID) bool { return byID[id] != nil && byID[id].needs(b) })
			})
		}
		loading.Wait()
		for i, b := range bundles {
			if errs[i] != nil && !isDamage(errs[i]) {
				return errs[i]
			}
			// Without its index, nothing tells which partitions a bundle has. These partitions find that a run is missing.
			for _, r := range all {
				if errs[i] != nil && r.needs(b) && r.suspect == nil {
					r.suspect = errs[i]
				}
			}
			for _, run := range runs[i] {
				if err := byID[run.id].takeRun(run); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (r *reading) takeRun(run loadedRun) error {
	switch {
	case r.damage != nil || run.to <= r.position:
		return nil //nolint:nilerr // the damage stays with its partition, and the other partitions go on
	case run.from > r.position:
		r.lacks(run.from)
		return nil
	case run.err != nil:
		return r.note(run.err)
	}
	err := r.note(r.take(run.batches))
	r.position = run.to
	return err
}

// lacks notes that no bundle has the offsets from the position up to an offset.
func (r *reading) lacks(upTo int64) {
	if r.damage == nil {
		r.damage = fmt.Errorf("no bundle has the offsets %d to %d", r.position, upTo-1)
		if r.suspect != nil {
			r.damage = fmt.Errorf("%w: %w", r.damage, r.suspect)
		}
	}
}

// inParallel calls work for each item, for several at a time. It stops at the first error.
func inParallel[T any](ctx context.Context, items []T, work func(context.Context, T) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var next atomic.Int64
	var workers sync.WaitGroup
	for range min(readers, len(items)) {
		workers.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(items)) && ctx.Err() == nil; i = next.Add(1) - 1 {
				if err := work(ctx, items[i]); err != nil {
					stop(err)
				}
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}
