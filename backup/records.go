package backup

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"golang.org/x/sync/semaphore"

	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// reading is the records of one cut on their way out of the bucket.
type reading struct {
	Cut
	key  *metadata.Tier
	gaps []metadata.Gap
	// take gets the batches in order. The first ones may be below Start.
	take func(batches []byte) error
	// from is the first offset that is wanted, and position the offset up to which the records have been read.
	from, position int64
	// damage says why the reading has given up.
	damage error
	// suspect is the error of a bundle that may have had records of the partition.
	suspect error

	// missing are the offsets that may be lost, the lowest first. aborted are the aborted transactions that are open where those begin.
	missing []metadata.MissingOffsets
	aborted []object.Aborted
	// With listsLosses, a reading never gives up, and lists its losses. With footersOnly, it downloads no records of
	// objects.
	listsLosses, footersOnly bool
	losses                   []lostRange
}

func (p *Point) newReading(c Cut, take func([]byte) error) *reading {
	r := &reading{Cut: c, key: p.image.Tier(c.Topic, c.Partition), gaps: p.image.Gaps(c.PartitionID), take: take}
	if r.key != nil {
		r.Start = min(max(r.Start, r.key.Start), r.End) // DeleteRecords raises the key's start before the log's
	}
	r.from, r.position = r.Start, r.Start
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
func (p *Point) readRecords(ctx context.Context, store remote.Store, budget readBudget, all []*reading, done func(*reading) error) error {
	finish := func(r *reading) error {
		r.lacks(r.End)
		return done(r)
	}
	ranges, footers := budget.ranges(), semaphore.NewWeighted(footersAhead)
	err := overlap.UntilError(ctx, readers, all, func(ctx context.Context, r *reading) error {
		if err := r.note(r.readObjects(ctx, store, ranges, footers, p.image.ClusterID)); err != nil || r.First > 0 {
			return err
		}
		return finish(r)
	})
	bundled := slices.DeleteFunc(slices.Clone(all), func(r *reading) bool { return r.First == 0 })
	if err == nil {
		err = p.readBundles(ctx, store, budget, bundled)
	}
	if err != nil {
		return err
	}
	return overlap.UntilError(ctx, readers, bundled, func(_ context.Context, r *reading) error { return finish(r) })
}

func (r *reading) readObjects(ctx context.Context, store remote.Store, ranges rangeLimits, footers *semaphore.Weighted, cluster string) error {
	if _, found := object.Head(r.key); !found || r.from >= min(r.key.End, r.End) {
		return nil
	}
	chain := object.Chain{Store: store, Folder: object.Folder(cluster, r.key.Folder, r.Partition), Key: r.key, Gaps: r.gaps}
	err := readChunks(ctx, store, ranges, r.intactObjects(ctx, chain, footers), func(c object.Chunk, batches []byte, why error) error {
		if why == nil {
			r.position = c.Offset
			return r.take(batches)
		}
		if isDamage(why) && r.lose(lostRange{from: c.Offset, to: c.End, why: why}) {
			return nil
		}
		return why
	})
	if err == nil {
		r.position = r.key.End
	}
	return err
}

// intactObjects yields the wanted chunks of the objects whose footers can be read, and notes the other offsets of the key as lost.
func (r *reading) intactObjects(ctx context.Context, chain object.Chain, ahead *semaphore.Weighted) iter.Seq2[objectChunks, error] {
	return func(yield func(objectChunks, error) bool) {
		listed := r.from
		for item, err := range walkFooters(ctx, chain, r.from, ahead) {
			if isDamage(err) {
				r.lose(lostRange{from: listed, to: r.key.End, why: err})
				return
			} else if err != nil {
				yield(objectChunks{}, err)
				return
			}
			footer, err := item.footer, item.err
			continues := r.lose(lostRange{from: listed, to: item.Start, why: errNoObject})
			switch {
			case isDamage(err):
				continues = r.lose(lostRange{from: item.Start, to: item.End, why: err})
			case err != nil:
				yield(objectChunks{}, err)
				return
			case continues && !r.footersOnly:
				r.noteAborted(footer)
				continues = yield(objectChunks{chain.Folder + item.Name.String(), footer.ChunksOf(item.Item, listed)}, nil)
			}
			if listed = item.End; !continues {
				return
			}
		}
		r.lose(lostRange{from: listed, to: r.key.End, why: errNoObject})
	}
}

var errNoObject = errors.New("no object has them")

// readBundles passes the runs of all bundles to their readings. It loads several bundles at a time, and uses them in order.
func (p *Point) readBundles(ctx context.Context, store remote.Store, budget readBudget, all []*reading) error {
	byID, wanted, cluster := readingsByID(all), wantedBy(all), p.image.ClusterID
	batches := overlap.NewWindow(ctx, semaphore.NewWeighted(int64(budget)), func(l loadedBundle) error { return l.pass(all, byID) })
	defer batches.Close()
	// Only its index says how much of a bundle is wanted, and so how much memory the download needs.
	indexes := overlap.NewWindow(ctx, semaphore.NewWeighted(bundlesAhead-1), func(l loadedBundle) error {
		weight := budget.weightOf(l.downloadBytes(), bundlesAhead)
		return batches.Start(weight, func(ctx context.Context) loadedBundle { return l.loadBatches(ctx, store, cluster) })
	})
	defer indexes.Close()
	for _, b := range p.bundlesOf(all) {
		err := indexes.Start(1, func(ctx context.Context) loadedBundle { return selectRuns(ctx, store, cluster, b, wanted) })
		if err != nil {
			return err
		}
	}
	if err := indexes.Finish(); err != nil {
		return err
	}
	return batches.Finish()
}

// wantedBy returns a function that says whether one of the readings needs a run. It uses copies, so the readings may advance meanwhile.
func wantedBy(all []*reading) func(Bundle, run) bool {
	copies := make(map[metadata.PartitionID]*reading, len(all))
	for _, r := range all {
		copies[r.PartitionID] = new(*r)
	}
	return func(b Bundle, r run) bool { return copies[r.id].wants(b, r) }
}

func (l loadedBundle) pass(all []*reading, byID map[metadata.PartitionID]*reading) error {
	if l.err != nil && !isDamage(l.err) {
		return l.err
	}
	// Without its index, nothing tells which partitions a bundle has. These partitions find that a run is missing.
	for _, r := range all {
		if l.err != nil && r.needs(l.Bundle) && r.suspect == nil {
			r.suspect = l.err
		}
	}
	for _, run := range l.runs {
		if err := byID[run.id].takeRun(run); err != nil {
			return err
		}
	}
	return nil
}

func readingsByID(all []*reading) map[metadata.PartitionID]*reading {
	byID := map[metadata.PartitionID]*reading{}
	for _, r := range all {
		byID[r.PartitionID] = r
	}
	return byID
}

// bundlesOf returns the bundles that some readings need.
func (p *Point) bundlesOf(all []*reading) []Bundle {
	return slices.DeleteFunc(slices.Clone(p.Bundles), func(b Bundle) bool {
		return !slices.ContainsFunc(all, func(r *reading) bool { return r.needs(b) })
	})
}

// wants says whether a reading needs a run of its partition. The reading may be nil.
func (r *reading) wants(b Bundle, run run) bool {
	return r != nil && r.needs(b) && run.to > r.position
}

func (r *reading) takeRun(run loadedRun) (err error) {
	if run.to <= r.position || !r.lacks(run.from) {
		return nil // damage stays with its partition, and the other partitions go on
	}
	if run.err == nil {
		err = r.note(r.take(run.batches))
	} else {
		r.lose(lostRange{from: max(r.position, run.from), to: run.to, why: run.err})
	}
	r.position = run.to
	return err
}

// lacks notes that no bundle has the offsets from the position up to an offset, if there are any. It says whether the reading goes on.
func (r *reading) lacks(upTo int64) bool {
	return r.lose(lostRange{from: r.position, to: upTo, why: r.suspect, inBundles: true})
}
