package backup

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

const (
	firstReadPause   = 100 * time.Millisecond
	longestReadPause = 5 * time.Second
	// objectRetryTimeout is how long reads of an object may fail while the bucket works, before the object counts as
	// unreadable.
	objectRetryTimeout = 30 * time.Second
	// commandRetryTimeout is how long a command waits for a bucket that fails in the middle of the command's work.
	commandRetryTimeout = 2 * time.Minute
)

// retryingStore repeats reads while the whole bucket fails, so that work of hours does not fail because of one request. An object with
// records that cannot be read although the bucket works counts as damaged, and so costs only its own records.
type retryingStore struct {
	remote.Store
	log zerolog.Logger
	// limit is for how long one read is repeated. Zero means no limit.
	limit time.Duration
	// loaded counts the bytes of all reads. While logs are built, expected is about what loaded will reach, or 0 if that is not known.
	loaded, expected atomic.Int64
	// unreadable has the names of the objects that have used up objectRetryTimeout.
	unreadable sync.Map
	// denies says that one of those was denied. Further denials then count at once, because a permission may concern thousands of objects.
	denies atomic.Bool
}

// unreadableError is the error of an object that exists, but cannot be read. isDamage holds for it, whatever its cause is.
type unreadableError struct{ cause error }

func (e unreadableError) Error() string { return "the object cannot be read: " + e.cause.Error() }
func (e unreadableError) Unwrap() error { return object.ErrDamaged }

func (s *retryingStore) Get(ctx context.Context, name string, offset, length int64) (data []byte, err error) {
	if err := remote.CheckGet(name, offset, length); err != nil {
		return nil, err
	}
	var aloneSince time.Time
	err = s.insist(ctx, func() (again bool, err error) {
		data, err = s.Store.Get(ctx, name, offset, length)
		switch {
		case err == nil || !hasRecordsOfLogs(name):
			return err != nil && !remote.OfOneObject(err), err
		case errors.Is(err, remote.ErrArchived):
			return false, unreadableError{err}
		}
		if bucketErr := object.CheckID(ctx, s.Store, name); bucketErr != nil {
			aloneSince = time.Time{}
			return true, bucketErr
		}
		_, known := s.unreadable.Load(name)
		switch denied := errors.Is(err, remote.ErrDenied); {
		case isDamage(err):
			data, err = s.Store.Get(ctx, name, offset, length) // the bucket may have recovered between the read and the check
			return err != nil && !isDamage(err), err
		case aloneSince.IsZero():
			aloneSince = time.Now() // the bucket may only just have recovered
		case known || denied && s.denies.Load() || time.Since(aloneSince) >= objectRetryTimeout:
			s.unreadable.Store(name, true)
			s.denies.CompareAndSwap(false, denied)
			return false, unreadableError{err}
		}
		return true, err
	})
	s.loaded.Add(int64(len(data)))
	return data, err
}

// hasRecordsOfLogs is false for the id object and the restore points. All brokers must find the same restore points, so no timer may
// decide that one is unreadable.
func hasRecordsOfLogs(name string) bool {
	cluster, _, _ := strings.Cut(name, "/")
	return name != object.IDName(cluster) && !strings.HasPrefix(name, pointsFolder(cluster))
}

func (s *retryingStore) List(ctx context.Context, prefix, after string, limit int) (objects []remote.Object, err error) {
	err = s.insist(ctx, func() (again bool, err error) {
		objects, err = s.Store.List(ctx, prefix, after, limit)
		return err != nil, err
	})
	return objects, err
}

func (s *retryingStore) insist(ctx context.Context, call func() (again bool, err error)) error {
	pause, began := backoff.Backoff{First: firstReadPause, Longest: longestReadPause}, time.Now()
	for {
		again, err := call()
		if !again || ctx.Err() != nil || s.limit > 0 && time.Since(began) > s.limit {
			return err
		}
		s.log.Warn().Err(err).Msg("waiting for the bucket")
		if err := pause.Wait(ctx); err != nil {
			return err
		}
	}
}

// forCommand returns the store with which a command reads many objects.
func forCommand(store remote.Store) *retryingStore {
	return &retryingStore{Store: store, log: zerolog.Nop(), limit: commandRetryTimeout}
}
