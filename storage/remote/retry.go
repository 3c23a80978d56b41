package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
)

const (
	// Attempts is how often a store from WithRetries sends a request at most. The pauses in between add up to 1.5 s.
	Attempts        = 5
	firstRetryPause = 100 * time.Millisecond
	// retryTime ends the attempts early if the store is slow to fail, because callers report an outage only when a call has failed.
	// The time in which an upload sends its content does not count.
	retryTime = 5 * time.Second
)

// WithRetries returns a store that repeats a call a few times after ErrUnavailable or ErrChecksum, as S3 requires of its clients. A
// Put is repeated if its content is a Content, or is in memory like a bytes.Reader. Any other reader is sent once, without a checksum.
//
// A request that failed may have been carried out, and only its response lost. Repeating it is safe all the same. A second PUT
// stores the same bytes, and a second DELETE finds no object, which is no error. Neither can undo the work of another writer,
// because no name is ever used for different bytes.
func WithRetries(store Store) Store { return retries{store} }

type retries struct{ store Store }

// repeat runs the attempts of one call. An attempt returns since when it has only been waiting for the store.
func repeat(ctx context.Context, what, name string, attempt func(began time.Time) (waitingSince time.Time, err error)) error {
	pause := backoff.Backoff{First: firstRetryPause, Longest: time.Second}
	var waited time.Duration
	for n := 1; ; n++ {
		since, err := attempt(time.Now())
		if !errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrChecksum) {
			return err
		}
		next := pause.Next()
		if waited += time.Since(since) + next; n == Attempts || waited > retryTime {
			return err
		}
		if ended := backoff.Sleep(ctx, next); ended != nil {
			// The failure of the store is the reason why the caller's time has run out.
			return fmt.Errorf("%s %s: %w, after %w", what, name, ended, err)
		}
	}
}

func (r retries) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	if inMemory, is := content.(interface{ Len() int }); is && 0 <= size && size <= int64(inMemory.Len()) {
		var copied bytes.Buffer
		if err := copyContent(&copied, content, size); err != nil {
			return fmt.Errorf("put %s: %w", name, err)
		}
		content = Bytes(copied.Bytes())
	}
	if _, repeatable := content.(*Content); !repeatable {
		return r.store.Put(ctx, name, content, size)
	}
	return repeat(ctx, "put", name, func(began time.Time) (time.Time, error) {
		var sending atomic.Int64
		err := r.store.Put(ctx, name, readThrough(content, func(from io.Reader) io.Reader {
			return readerFunc(func(p []byte) (int, error) {
				defer func() { sending.Store(int64(time.Since(began))) }()
				return from.Read(p)
			})
		}), size)
		return began.Add(time.Duration(sending.Load())), err
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func (r retries) Get(ctx context.Context, name string, offset, length int64) (content []byte, err error) {
	err = repeat(ctx, "get", name, func(began time.Time) (time.Time, error) {
		content, err = r.store.Get(ctx, name, offset, length)
		return began, err
	})
	return content, err
}

func (r retries) List(ctx context.Context, prefix, after string, limit int) (found []Object, err error) {
	err = repeat(ctx, "list", prefix, func(began time.Time) (time.Time, error) {
		found, err = r.store.List(ctx, prefix, after, limit)
		return began, err
	})
	return found, err
}

func (r retries) Delete(ctx context.Context, name string) error {
	return repeat(ctx, "delete", name, func(began time.Time) (time.Time, error) { return began, r.store.Delete(ctx, name) })
}
