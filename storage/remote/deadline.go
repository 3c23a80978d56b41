package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

const (
	// A call may make no progress for callTime. A store need not report its progress, so the call gets timePerMiB more for each MiB
	// that it moves.
	callTime   = 30 * time.Second
	timePerMiB = time.Second
	// An upload shows its progress by reading its content. On a slow link it reads nothing while the buffers of sockets and proxies
	// drain, above all after its last byte. Up to bufferedMiB may be in those buffers, and get timePerBufferedMiB each.
	bufferedMiB        = 8
	timePerBufferedMiB = 8 * time.Second
	// Slots is how many calls other than reads (Get) a store from WithDeadlines runs at once. Callers usually keep their reads within
	// twice that number, but the store runs up to readSlots, so that a caller can go on beside the reads of objects that hang.
	Slots     = 64
	readSlots = 8 * Slots
)

var errDeadline = errors.New("deadline")

// WithDeadlines returns a store whose calls fail with ErrUnavailable when they make no progress, whatever the store below does. A
// call that cannot be cancelled, as on a network file system that hangs, keeps its slot until it ends, so a hanging store cannot use
// up threads or memory. Reads have slots of their own, so that uploads that hang do not stop consumers.
func WithDeadlines(store Store) Store {
	return &deadlines{store: store, reads: make(chan struct{}, readSlots), others: make(chan struct{}, Slots)}
}

type deadlines struct {
	store         Store
	reads, others chan struct{}
}

// stallTimeout returns how long a call that transfers size bytes may make no progress.
func stallTimeout(size int64) time.Duration {
	return callTime + time.Duration(min(max(size, 0)>>20, 1<<20))*timePerMiB
}

// watchdog ends a call that makes no progress. The call's context has it under the key watchdogKey{}.
type watchdog struct {
	timer *time.Timer
	limit time.Duration
	// marker is where the latest page of a listing begins.
	marker string
}

type watchdogKey struct{}

// Download returns a reader of body that tells WithDeadlines about the progress of the Get with the context ctx. It is for the
// implementations of Store.
func Download(ctx context.Context, body io.Reader) io.Reader {
	w, watched := ctx.Value(watchdogKey{}).(*watchdog)
	if !watched {
		return body
	}
	return readerFunc(func(p []byte) (int, error) {
		n, err := body.Read(p[:min(len(p), pooledBytes)]) // a file would fill p in one Read, however long that takes
		if n > 0 && ctx.Err() == nil {
			w.timer.Reset(w.limit)
		}
		return n, err
	})
}

// NextPage tells WithDeadlines that the List with the context ctx asks for the page at a marker. A new marker is progress even after
// an empty page, which stores send while they scan deleted objects. It is for the implementations of Store.
func NextPage(ctx context.Context, marker string) {
	if w, watched := ctx.Value(watchdogKey{}).(*watchdog); watched && marker != w.marker && ctx.Err() == nil {
		w.marker = marker
		w.timer.Reset(w.limit)
	}
}

// upload returns a reader of content that stops the clock of the call during each Read, and reads no more once the call has returned.
func (w *watchdog) upload(ctx context.Context, content io.Reader) io.Reader {
	return readerFunc(func(p []byte) (int, error) {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		w.timer.Stop()
		n, err := content.Read(p)
		if ctx.Err() == nil {
			w.timer.Reset(w.limit)
		}
		return n, err
	})
}

// within runs call on a goroutine of its own, and waits for it until it has made no progress for limit.
func within[T any](ctx context.Context, slots chan struct{}, what, name string, limit time.Duration, call func(context.Context, *watchdog) (T, error)) (T, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	w := &watchdog{timer: time.AfterFunc(limit, func() { cancel(errDeadline) }), limit: limit}
	defer w.timer.Stop()

	var none T
	late := func(why string) (T, error) {
		if errors.Is(context.Cause(ctx), errDeadline) {
			return none, fmt.Errorf("%s %s: %w: %s within %v", what, name, ErrUnavailable, why, limit)
		}
		return none, fmt.Errorf("%s %s: %w", what, name, ctx.Err())
	}
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return late("earlier calls did not end")
	}
	type outcome struct {
		value T
		err   error
	}
	done := make(chan outcome, 1)
	go func() {
		value, err := call(ctx, w)
		<-slots
		done <- outcome{value, err}
	}()
	select {
	case result := <-done:
		if result.err == nil || ctx.Err() == nil {
			return result.value, result.err
		}
	case <-ctx.Done():
	}
	return late("no response")
}

// Put does not count the time that content takes, because the caller may throttle an upload there. If Put gives up, one Read of
// content may still be running.
func (d *deadlines) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	limit := max(stallTimeout(size), callTime+time.Duration(min(size>>20, bufferedMiB))*timePerBufferedMiB)
	_, err := within(ctx, d.others, "put", name, limit, func(ctx context.Context, w *watchdog) (struct{}, error) {
		return struct{}{}, d.store.Put(ctx, name, readThrough(content, func(from io.Reader) io.Reader { return w.upload(ctx, from) }), size)
	})
	return err
}

func (d *deadlines) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	return within(ctx, d.reads, "get", name, stallTimeout(length), func(ctx context.Context, w *watchdog) ([]byte, error) {
		content, err := d.store.Get(context.WithValue(ctx, watchdogKey{}, w), name, offset, length)
		if err == nil && int64(len(content)) != length {
			return nil, fmt.Errorf("get %s: %w: received %d of %d bytes", name, ErrShort, len(content), length)
		}
		return content, err
	})
}

func (d *deadlines) List(ctx context.Context, prefix, after string, limit int) ([]Object, error) {
	return within(ctx, d.others, "list", prefix, callTime, func(ctx context.Context, w *watchdog) ([]Object, error) {
		return d.store.List(context.WithValue(ctx, watchdogKey{}, w), prefix, after, limit)
	})
}

func (d *deadlines) Delete(ctx context.Context, name string) error {
	_, err := within(ctx, d.others, "delete", name, callTime, func(ctx context.Context, _ *watchdog) (struct{}, error) {
		return struct{}{}, d.store.Delete(ctx, name)
	})
	return err
}
