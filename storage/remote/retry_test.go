package remote_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/storage/remote"
)

// opened returns store as a broker sees it.
func opened(t *testing.T, store remote.Store) remote.Store {
	t.Helper()
	url, withdraw := remote.Publish("retry-test", store)
	defer withdraw()
	store, err := remote.Open(url, nil)
	if err != nil {
		t.Fatal(err)
	}
	return store
}

var everyCall = map[remote.Op]func(context.Context, remote.Store) error{
	remote.OpPut: func(ctx context.Context, s remote.Store) error {
		return s.Put(ctx, "new", strings.NewReader("text"), 4)
	},
	remote.OpDelete: func(ctx context.Context, s remote.Store) error { return s.Delete(ctx, "old") },
	remote.OpGet: func(ctx context.Context, s remote.Store) error {
		_, err := s.Get(ctx, "old", 0, 4)
		return err
	},
	remote.OpList: func(ctx context.Context, s remote.Store) error {
		_, err := s.List(ctx, "", "", 1)
		return err
	},
}

func TestEveryCallIsRepeatedForSecondsOnly(t *testing.T) {
	for name, c := range map[string]struct {
		fault              remote.Fault
		latency            time.Duration
		failures, requests int
		longest            time.Duration
	}{
		"503":             {remote.Unavailable, 0, remote.Attempts - 1, remote.Attempts, 1500 * time.Millisecond},
		"lost response":   {remote.ResponseLost, 0, remote.Attempts - 1, remote.Attempts, 1500 * time.Millisecond},
		"outage":          {remote.Unavailable, 0, 100, remote.Attempts, 1500 * time.Millisecond},
		"slow to fail":    {remote.Unavailable, 3 * time.Second, 100, 2, 6100 * time.Millisecond},
		"does not answer": {remote.NoAnswer, 0, 100, 1, 30 * time.Second},
	} {
		for op, call := range everyCall {
			synctest.Test(t, func(t *testing.T) {
				memory := remote.NewMemory()
				if err := putText(t, memory, "old"); err != nil {
					t.Fatal(err)
				}
				faulty := remote.NewFaulty(memory)
				faulty.SetLatency(c.latency)
				faulty.SetRule(func(remote.Call) remote.Fault {
					if faulty.Count(op) > c.failures {
						return remote.NoFault
					}
					return c.fault
				})
				began := time.Now()
				err := call(t.Context(), opened(t, faulty))
				var want error
				if c.failures >= c.requests {
					want = remote.ErrUnavailable
				}
				if !errors.Is(err, want) || faulty.Count(op) != c.requests || time.Since(began) > c.longest {
					t.Errorf("%s, %v: %d requests in %v: %v", name, op, faulty.Count(op), time.Since(began), err)
				}
			})
		}
	}
}

func TestLastingErrorsAndStreamsAreNotRepeated(t *testing.T) {
	faulty := remote.NewFaulty(remote.NewMemory())
	store := opened(t, faulty)
	if _, err := store.Get(t.Context(), "missing", 0, 1); !errors.Is(err, remote.ErrNotFound) || faulty.Count(remote.OpGet) != 1 {
		t.Errorf("%d requests for a missing object: %v", faulty.Count(remote.OpGet), err)
	}
	faulty.Fail(remote.ResponseLost)
	if err := store.Put(t.Context(), "stream", io.LimitReader(strings.NewReader("text"), 4), 4); !errors.Is(err, remote.ErrUnavailable) || faulty.Count(remote.OpPut) != 1 {
		t.Errorf("%d requests for a stream: %v", faulty.Count(remote.OpPut), err)
	}
}

// impatientStore fails its first Put, and leaves a Read of that Put running.
type impatientStore struct {
	*remote.Memory
	abandoned io.Reader
}

func (s *impatientStore) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	if s.abandoned == nil {
		s.abandoned = content
		go content.Read(make([]byte, 1))
		synctest.Wait()
		return remote.ErrUnavailable
	}
	return s.Memory.Put(ctx, name, content, size)
}

func TestSlowUploadIsRepeatedFromItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sum, _ := remote.ChecksumOf(remote.Bytes([]byte("xxx")))
		var attempts atomic.Int32
		content := remote.NewContent(sum, func() io.Reader {
			if attempts.Add(1) == 2 {
				return io.MultiReader(io.LimitReader(throttled{}, 2), strings.NewReader("y"))
			}
			return throttled{}
		})
		store := opened(t, &impatientStore{Memory: remote.NewMemory()})
		err := store.Put(t.Context(), "object", content, 3)
		if got, getErr := store.Get(t.Context(), "object", 0, 3); errors.Join(err, getErr) != nil || string(got) != "xxx" || attempts.Load() != 3 {
			t.Errorf("%q after %d attempts: %v, %v", got, attempts.Load(), err, getErr)
		}
	})
}

// slowLink moves 128 KiB a second, and stops for good at stallsAt. Its buffers take the first 8 MiB of an upload at once.
type slowLink struct {
	remote.Store
	stallsAt int64
}

func (l slowLink) move(ctx context.Context, from io.Reader, size, buffered int64) error {
	const piece = 128 << 10
	_, _ = io.CopyN(io.Discard, from, buffered)
	for moved := int64(0); moved < size; moved += piece {
		if moved == l.stallsAt {
			<-ctx.Done()
		}
		if time.Sleep(time.Second); ctx.Err() != nil {
			return ctx.Err()
		}
		_, _ = io.CopyN(io.Discard, from, piece)
	}
	return nil
}

func (l slowLink) Put(ctx context.Context, _ string, content io.Reader, size int64) error {
	return l.move(ctx, content, size, 8<<20)
}

func (l slowLink) Get(ctx context.Context, _ string, _, length int64) ([]byte, error) {
	content := make([]byte, length)
	return content, l.move(ctx, remote.Download(ctx, bytes.NewReader(content)), length, 0)
}

func TestTransferEndsOnlyWithoutProgress(t *testing.T) {
	const size = 16 << 20
	content := remote.Bytes(make([]byte, size))
	for stallsAt, want := range map[int64]error{-1: nil, size / 2: remote.ErrUnavailable} {
		synctest.Test(t, func(t *testing.T) {
			store := opened(t, slowLink{stallsAt: stallsAt})
			_, getErr := store.Get(t.Context(), "object", 0, size)
			if putErr := store.Put(t.Context(), "object", content, size); !errors.Is(getErr, want) || !errors.Is(putErr, want) {
				t.Errorf("a link that stalls at %d: %v, %v", stallsAt, getErr, putErr)
			}
			time.Sleep(time.Second) // until the link has noticed
		})
	}
}

// emptyPages lists nothing, in 100 pages of five seconds each. From the page repeatsAt on, it sends the same marker.
type emptyPages struct {
	remote.Store
	repeatsAt int
}

func (e emptyPages) List(ctx context.Context, _, _ string, _ int) ([]remote.Object, error) {
	for page := 0; page < 100 && backoff.Sleep(ctx, 5*time.Second) == nil; page++ {
		remote.NextPage(ctx, strconv.Itoa(min(page, e.repeatsAt)))
	}
	return nil, ctx.Err()
}

func TestListingEndsOnlyWithoutProgress(t *testing.T) {
	for repeatsAt, want := range map[int]error{100: nil, 50: remote.ErrUnavailable} {
		synctest.Test(t, func(t *testing.T) {
			if _, err := opened(t, emptyPages{repeatsAt: repeatsAt}).List(t.Context(), "", "", 1); !errors.Is(err, want) {
				t.Errorf("a marker that repeats from page %d on: %v", repeatsAt, err)
			}
		})
	}
}
