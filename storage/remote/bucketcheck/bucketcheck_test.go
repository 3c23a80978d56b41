package bucketcheck

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/storage/remote"
)

// flawed is a store with one flaw.
type flawed struct {
	remote.Store
	flaw      string
	interrupt func()
}

func (s flawed) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	switch {
	case s.flaw == "denies writes":
		return remote.ErrDenied
	case s.flaw == "limits the size" && size > 1000:
		return errors.New("HTTP 413")
	case s.flaw == "ignores checksums":
		content = io.LimitReader(content, size)
	}
	return s.Store.Put(ctx, name, content, size)
}

func (s flawed) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	switch s.flaw {
	case "denies reads":
		return nil, remote.ErrDenied
	case "ignores ranges":
		offset = 0
	case "is interrupted":
		s.interrupt()
		return nil, ctx.Err()
	}
	return s.Store.Get(ctx, name, offset, length)
}

func (s flawed) List(ctx context.Context, prefix, after string, limit int) ([]remote.Object, error) {
	found, err := s.Store.List(ctx, prefix, after, limit)
	switch s.flaw {
	case "denies listings":
		return nil, remote.ErrDenied
	case "does not exist":
		return nil, remote.ErrNoBucket
	case "ignores the start":
		return s.Store.List(ctx, prefix, "", limit)
	case "ignores case":
		slices.SortFunc(found, func(a, b remote.Object) int { return strings.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name)) })
	}
	return found, err
}

func (s flawed) Delete(ctx context.Context, name string) error {
	switch s.flaw {
	case "denies deletions":
		return remote.ErrDenied
	case "ignores deletions":
		return nil
	}
	return errors.Join(ctx.Err(), s.Store.Delete(ctx, name))
}

func TestEachFlawFailsItsOwnStep(t *testing.T) {
	for flaw, step := range map[string]string{
		"":                  "",
		"does not exist":    "list objects",
		"denies listings":   "list objects, which needs the permission s3:ListBucket",
		"denies writes":     "write objects, which needs the permission s3:PutObject",
		"denies reads":      "read ranges, which needs the permission s3:GetObject",
		"denies deletions":  "delete objects, which needs the permission s3:DeleteObject",
		"ignores deletions": "delete objects",
		"ignores ranges":    "read ranges",
		"is interrupted":    "read ranges",
		"ignores case":      "list in order and in pages",
		"ignores the start": "list in order and in pages",
		"ignores checksums": "reject a wrong checksum",
		"limits the size":   "write an object of 2 MiB",
	} {
		bucket, out := remote.NewMemory(), new(strings.Builder)
		bucket.Put(t.Context(), "cluster/point", remote.Bytes(), 0)
		ctx, interrupt := context.WithCancel(t.Context())
		passed := (&Check{Store: flawed{bucket, flaw, interrupt}, URL: remote.URL{Scheme: "s3", Path: "kafka"}, LargeBytes: 2 << 20, Out: out}).Run(ctx)
		var failed string
		for line := range strings.Lines(out.String()) {
			if name, is := strings.CutPrefix(line, "FAILED"); is {
				failed += strings.TrimSpace(name)
			}
		}
		if failed != step || passed != (step == "") {
			t.Errorf("a store that %s passes: %v\n%s", flaw, passed, out)
		}
		left, _ := bucket.List(t.Context(), "", "", 100)
		if len(left) == 0 || (len(left) > 1) != strings.Contains(out.String(), "Remove the objects below kafka/gregor-test-") {
			t.Errorf("a store that %s is left with %v\n%s", flaw, left, out)
		}
	}
}
