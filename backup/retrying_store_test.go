package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// unreadableStore fails the reads for which fail returns an error, and lists objects as older than they are.
type unreadableStore struct {
	remote.Store
	fail   func(name string) error
	slowBy time.Duration
}

func (s *unreadableStore) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	if s.fail != nil {
		if err := s.fail(name); err != nil {
			return nil, fmt.Errorf("get %s: %w", name, err)
		}
	}
	return s.Store.Get(ctx, name, offset, length)
}

func (s *unreadableStore) List(ctx context.Context, prefix, after string, limit int) ([]remote.Object, error) {
	objects, err := s.Store.List(ctx, prefix, after, limit)
	for i := range objects {
		objects[i].Modified = objects[i].Modified.Add(-s.slowBy)
	}
	return objects, err
}

func (s *unreadableStore) failFor(prefix string, d time.Duration, err error) {
	until := time.Now().Add(d)
	s.fail = func(name string) error {
		if strings.HasPrefix(name, prefix) && time.Now().Before(until) {
			return err
		}
		return nil
	}
}

func inLabWithUnreadableStore(t *testing.T, test func(t *testing.T, l *lab, store *unreadableStore)) {
	synctest.Test(t, func(t *testing.T) {
		store := &unreadableStore{Store: remote.NewMemory()}
		l := newLab(t, store)
		l.markBucket()
		test(t, l, store)
	})
}

const forever = 1000 * time.Hour

func TestAnObjectThatCannotBeReadCountsAsMissing(t *testing.T) {
	inLabWithUnreadableStore(t, func(t *testing.T, l *lab, store *unreadableStore) {
		p, object := l.filled()
		for _, failure := range []error{remote.ErrArchived, remote.ErrDenied, remote.ErrUnavailable, errors.New("input/output error")} {
			for name, want := range map[string]struct{ logs, finding string }{
				object: {"?|xy", "t-0: the offsets 0 to 1"},
				bundlesFolder(labCluster) + p.Bundles[0].name(): {"abc|?", "t-1: "},
			} {
				store.failFor(name, forever, failure)
				l.wantRestored(p, want.logs)
				findings, err := p.Check(t.Context(), l.bucket, "", true)
				if err != nil || len(findings) != 1 || !strings.HasPrefix(findings[0], want.finding) || !strings.Contains(findings[0], failure.Error()) {
					t.Errorf("%s, %v: the check found %q, %v", name, failure, findings, err)
				}
			}
		}
	})
}

func TestNoOffsetsAreGivenUpBecauseTheBucketFails(t *testing.T) {
	inLabWithUnreadableStore(t, func(t *testing.T, l *lab, store *unreadableStore) {
		l.filled()
		chosen, err := Choose(t.Context(), l.bucket, Selection{})
		must(t, err)
		for _, c := range []struct {
			prefix           string
			lasts            time.Duration
			failure, wantErr error
		}{
			{bundlesFolder(labCluster), objectRetryTimeout / 2, remote.ErrUnavailable, nil},
			{"", commandRetryTimeout / 2, remote.ErrUnavailable, nil},
			{"", forever, remote.ErrUnavailable, remote.ErrUnavailable},
			{"", forever, remote.ErrDenied, remote.ErrDenied},
		} {
			store.failFor(c.prefix, c.lasts, c.failure)
			if lines, err := chosen.SkipMissing(t.Context(), l.bucket, []string{"*"}); len(lines) > 0 || !errors.Is(err, c.wantErr) {
				t.Errorf("%+v: got %q, %v", c, lines, err)
			}
		}
	})
}

func TestARestoreWaitsForEveryFailureOfTheWholeBucket(t *testing.T) {
	inLabWithUnreadableStore(t, func(t *testing.T, l *lab, store *unreadableStore) {
		p, _ := l.filled()
		for _, failure := range []error{remote.ErrDenied, remote.ErrNoBucket, remote.ErrNotFound, remote.ErrShort, errors.New("HTTP 400")} {
			logs := openLogs(t, vfs.NewMem(), 1)
			restorer := l.restorer(p, logs)
			store.failFor("", 2*commandRetryTimeout, failure)
			if err := restorer.BuildLogs(t.Context()); err != nil || describe(t, logs) != "abc|xy" {
				t.Errorf("%v: the logs have %q, %v", failure, describe(t, logs), err)
			}
		}
		// New keys may reach a store's servers one by one.
		for _, prefix := range []string{pointsFolder(labCluster), bundlesFolder(labCluster)} {
			store.failFor(prefix, objectRetryTimeout/2, remote.ErrDenied)
			l.wantRestored(p, "abc|xy")
		}
	})
}

func TestAnUnreadableRestorePointBlocksNoOther(t *testing.T) {
	inLabWithUnreadableStore(t, func(t *testing.T, l *lab, store *unreadableStore) {
		oldest, middle, newest := l.point(), l.point(), l.point()
		for _, c := range []struct {
			unreadable *Point
			failure    error
		}{{oldest, remote.ErrArchived}, {oldest, remote.ErrUnavailable}, {newest, remote.ErrArchived}} {
			store.failFor(pointsFolder(labCluster)+c.unreadable.Name, forever, c.failure)
			if chosen, err := Choose(t.Context(), l.bucket, Selection{Point: middle.Name}); err != nil || chosen.Name != middle.Name {
				t.Errorf("%s, %v: got %v", c.unreadable.Name, c.failure, err)
			}
		}
	})
}

func TestASlowClockOfTheStoreChangesNoChoice(t *testing.T) {
	inLabWithUnreadableStore(t, func(t *testing.T, l *lab, store *unreadableStore) {
		wanted, at := l.point(), time.Now()
		l.point()
		store.slowBy = 10 * time.Minute
		chosen, err := Choose(t.Context(), l.bucket, Selection{At: at})
		if must(t, err); chosen.Name != wanted.Name {
			t.Errorf("the time of %s selects %s", wanted.Name, chosen.Name)
		}
		if _, _, err := chosen.Restoration(Continue, time.Now()); err == nil {
			t.Error("a restore beside the running cluster needs no take-over")
		}
	})
}

// A bucket that fails as a whole, such as a folder that is not mounted, may recover between a read and the check of the bucket.
func TestAnObjectIsNotMissingIfTheBucketHasJustRecovered(t *testing.T) {
	inLabWithUnreadableStore(t, func(t *testing.T, l *lab, store *unreadableStore) {
		p, object := l.filled()
		for _, failure := range []error{remote.ErrNotFound, remote.ErrShort} {
			var hasRecovered atomic.Bool
			store.fail = func(name string) error {
				if name == object && !hasRecovered.Swap(true) {
					return failure
				}
				return nil
			}
			l.wantRestored(p, "abc|xy")
		}
	})
}
