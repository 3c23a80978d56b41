package backup

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

const (
	// takeOverGap is how many numbers a take-over skips. A restore point that the other cluster is just writing then has a lower
	// number than ours, so the other cluster stops and this one does not.
	takeOverGap = 1000
	// maxNoted bounds the names of restore points that failed one after the other. Older ones are not checked any more.
	maxNoted = 64
)

// continuedAfter returns the state of a cluster that takes all restore points up to a number for its past.
func continuedAfter(s metadata.BackupState, number int64) metadata.BackupState {
	s.Number, s.CheckFrom, s.OwnFrom = number, number+1, number+1
	s.Noted, s.Drill, s.Other, s.Paused, s.TakeOver = nil, false, "", false, false
	return s
}

// begun returns the state in which the next restore point is noted, and its name. listed has the bucket's restore points from
// s.CheckFrom on. If another cluster has written one of them, the state says so and the name is empty.
func begun(s metadata.BackupState, listed []Listed, random uint64) (_ metadata.BackupState, name string) {
	if s.TakeOver {
		last := s.Number
		if len(listed) > 0 {
			last = max(last, numberOf(listed[len(listed)-1].Name))
		}
		s, listed = continuedAfter(s, last+takeOverGap), nil
	}
	if s.Other = otherClustersPoint(s, listed); s.Other != "" {
		return s, ""
	}
	s.Number++
	name = pointName(s.Number, random)
	if s.Noted = append(slices.Clone(s.Noted), name); len(s.Noted) > maxNoted {
		s.Noted = s.Noted[1:]
		s.CheckFrom = numberOf(s.Noted[0])
	}
	return s, name
}

// otherClustersPoint returns the name of a listed restore point that another cluster has written, or "".
func otherClustersPoint(s metadata.BackupState, listed []Listed) string {
	for _, p := range listed {
		if numberOf(p.Name) >= s.CheckFrom && !slices.Contains(s.Noted, p.Name) {
			return p.Name
		}
	}
	return ""
}

// onlyNoted returns the state without the traces of the attempts before a restore point.
func onlyNoted(s metadata.BackupState, name string) metadata.BackupState {
	s.CheckFrom, s.Noted, s.FullMs = numberOf(name), []string{name}, 0
	return s
}

// completed returns the state after a restore point was written.
func completed(s metadata.BackupState, p *Point) metadata.BackupState {
	s = onlyNoted(s, p.Name)
	s.Newest, s.TakenMs, s.Behind, s.Records = p.Name, p.TakenMs, len(p.Behind()), p.Records
	s.Complete = p.newestComplete()
	return s
}

// newestComplete returns BackupState.Complete for a cluster whose newest restore point this is.
func (p *Point) newestComplete() string {
	if len(p.rangesBehind()) == 0 {
		return p.Name
	}
	if before := p.image.Backup(); before.Records == p.Records {
		return before.Complete
	}
	return "" // the restore points from before the backup have no records
}

// readState reads the state from the store, because the image may lack the last write.
func readState(ctx context.Context, store metadata.Store) (metadata.BackupState, error) {
	kvs, revision, err := retry.List(ctx, store, metadata.BackupKey)
	if err != nil {
		return metadata.BackupState{}, err
	}
	img, err := metadata.FromKVs(kvs, revision)
	if err != nil {
		return metadata.BackupState{}, err
	}
	return img.Backup(), nil
}

// changeState stores what change makes of the present state, unless change fails.
func (s *Service) changeState(ctx context.Context, change func(*metadata.BackupState) error) error {
	for {
		state, err := readState(ctx, s.o.Metadata)
		if err == nil {
			err = change(&state)
		}
		if err != nil {
			return err
		}
		if done, err := retry.Commit(ctx, s.o.Metadata, state.Put()); done || err != nil {
			return err
		}
	}
}

// TakeOver makes the cluster continue after the newest restore point in the bucket. It ends a drill or a pause, and makes any other cluster
// that writes to the bucket stop. newBucket confirms that a bucket which the cluster has never written to replaces the former one.
func (s *Service) TakeOver(ctx context.Context, newBucket bool) error {
	check := s.o.Verify
	if newBucket {
		check = s.checkNewBucket
	}
	if err := check(ctx); err != nil {
		return err
	}
	if err := s.o.Mark(ctx); err != nil { // this also tells the operator of credentials that may only read
		return err
	}
	return s.changeState(ctx, func(state *metadata.BackupState) error {
		state.TakeOver = true
		return nil
	})
}

var errUsedBucket = errors.New("the bucket is not new, because a cluster with this id has written to it: check remote.storage.url on all nodes; " +
	"to take this bucket over, which stops the backup of any other cluster that writes there, leave out --new-bucket")

// checkNewBucket keeps a drill that still has the real cluster's URL from ending that cluster's backup.
func (s *Service) checkNewBucket(ctx context.Context) error {
	_, err := remote.Stat(ctx, s.o.Bucket, object.IDName(s.o.Cluster.Image().ClusterID))
	if errors.Is(err, remote.ErrNotFound) {
		return nil
	}
	return cmp.Or(err, errUsedBucket)
}
