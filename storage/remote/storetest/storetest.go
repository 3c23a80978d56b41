// Package storetest has the contract that every remote.Store must pass.
package storetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/gregor-broker/gregor/storage/remote"
)

// Subject is an empty store, and the means to make it fail.
type Subject struct {
	remote.Store
	// Fail gives all following calls a fault, as far below the store as the subject can.
	Fail func(remote.Fault)
}

// Run tests the contract. Each part calls open for a store of its own. The longest listing has listed objects.
func Run(t *testing.T, listed int, open func(*testing.T) Subject) {
	for _, part := range []struct {
		name string
		test func(*testing.T, Subject)
	}{
		{"ranges", ranges},
		{"replace and delete", replaceAndDelete},
		{"failing content", failingContent},
		{"checksum", checksum},
		{"listing", listing},
		{"long listing", func(t *testing.T, s Subject) { longListing(t, s, listed) }},
		{"invalid arguments", invalidArguments},
		{"concurrent calls", concurrentCalls},
		{"faults", faults},
		{"no answer", noAnswer},
	} {
		t.Run(part.name, func(t *testing.T) { part.test(t, open(t)) })
	}
}

func put(t *testing.T, s remote.Store, name, content string) {
	t.Helper()
	if err := s.Put(t.Context(), name, strings.NewReader(content), int64(len(content))); err != nil {
		t.Fatal(err)
	}
}

func wantContent(t *testing.T, s remote.Store, name, want string) {
	t.Helper()
	if got, err := remote.ReadAll(t.Context(), s, name, 1<<20); err != nil || string(got) != want {
		t.Errorf("%s has %q, %v; want %q", name, got, err, want)
	}
}

func wantMissing(t *testing.T, s remote.Store, name string) {
	t.Helper()
	if _, err := s.Get(t.Context(), name, 0, 1); !errors.Is(err, remote.ErrNotFound) {
		t.Errorf("Get(%s): %v, want ErrNotFound", name, err)
	}
	if _, err := remote.Stat(t.Context(), s, name); !errors.Is(err, remote.ErrNotFound) {
		t.Errorf("Stat(%s): %v, want ErrNotFound", name, err)
	}
}

func ranges(t *testing.T, s Subject) {
	content := make([]byte, 1<<20+7)
	for i := range content {
		content[i] = byte(i ^ i>>8 ^ i>>16)
	}
	put(t, s, "a/object", string(content))
	size := int64(len(content))
	for _, r := range [][2]int64{{0, 1}, {0, size}, {1, 1}, {4093, 70000}, {size - 1, 1}} {
		if got, err := s.Get(t.Context(), "a/object", r[0], r[1]); err != nil || !bytes.Equal(got, content[r[0]:r[0]+r[1]]) {
			t.Errorf("range %v: %d bytes that differ, or %v", r, len(got), err)
		}
	}
	for _, r := range [][2]int64{{0, size + 1}, {size - 1, 2}, {size, 1}, {size + 100, 1}} {
		if got, err := s.Get(t.Context(), "a/object", r[0], r[1]); !errors.Is(err, remote.ErrShort) || got != nil {
			t.Errorf("range %v: %d bytes and %v, want ErrShort", r, len(got), err)
		}
	}
	if _, err := remote.ReadAll(t.Context(), s, "a/object", size-1); err == nil {
		t.Error("ReadAll ignored its limit")
	}
	wantMissing(t, s, "a/obj")
	wantMissing(t, s, "b/object")
	put(t, s, "empty", "")
	wantContent(t, s, "empty", "")
}

func replaceAndDelete(t *testing.T, s Subject) {
	put(t, s, "a/b/c", "the first content")
	put(t, s, "a/b/c", "second")
	put(t, s, "a/d", "stays")
	wantContent(t, s, "a/b/c", "second")
	for _, name := range []string{"a/b/c", "a/b/c", "never/there"} {
		if err := s.Delete(t.Context(), name); err != nil {
			t.Errorf("Delete(%s): %v", name, err)
		}
	}
	wantMissing(t, s, "a/b/c")
	wantContent(t, s, "a/d", "stays")
	put(t, s, "a/b/c", "third")
	wantContent(t, s, "a/b/c", "third")
}

func failingContent(t *testing.T, s Subject) {
	broken := errors.New("the disk is broken")
	if err := s.Put(t.Context(), "broken", io.MultiReader(strings.NewReader("abc"), iotest.ErrReader(broken)), 10); !errors.Is(err, broken) {
		t.Errorf("content that fails: %v", err)
	}
	if err := s.Put(t.Context(), "short", strings.NewReader("abc"), 10); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("content that ends early: %v", err)
	}
	wantMissing(t, s, "broken")
	wantMissing(t, s, "short")
	if err := s.Put(t.Context(), "long", strings.NewReader("abcdef"), 3); err != nil {
		t.Error(err)
	}
	wantContent(t, s, "long", "abc")
}

func checksum(t *testing.T, s Subject) {
	right := remote.Bytes([]byte("con"), []byte("tent"))
	sum, _ := remote.ChecksumOf(right)
	if err := s.Put(t.Context(), "object", right, 7); err != nil {
		t.Fatal(err)
	}
	changed := remote.NewContent(sum, func() io.Reader { return strings.NewReader("context") })
	if err := s.Put(t.Context(), "object", changed, 7); !errors.Is(err, remote.ErrChecksum) || !remote.OfOneObject(err) {
		t.Errorf("content that has changed: %v", err)
	}
	wantContent(t, s, "object", "content")
}

func listing(t *testing.T, s Subject) {
	all := []string{"c/B", "c/p/1/007-a", "c/p/1/007-b", "c/p/1/010", "c/p/10/001", "c/p/2/001", "c/q=1", "id"}
	before := time.Now().Add(-time.Minute)
	for _, name := range slices.Backward(all) {
		put(t, s, name, name)
	}
	for _, c := range []struct {
		prefix, after string
		limit         int
		want          []string
	}{
		{"", "", 100, all},
		{"", "", 3, all[:3]},
		{"c/p/1/", "", 100, all[1:4]},
		{"c/p/1", "", 100, all[1:5]},
		{"c/p/1/007", "", 100, all[1:3]},
		{"c/p/", "c/p/1/007-a", 3, all[2:5]},
		{"c/p/1/", "c/p/1/008", 100, all[3:4]},
		{"c/", "c/p/2/001", 100, all[6:7]},
		{"c/", "c/z", 100, nil},
		{"nothing/", "", 100, nil},
	} {
		found, err := s.List(t.Context(), c.prefix, c.after, c.limit)
		var names []string
		for _, object := range found {
			names = append(names, object.Name)
			if object.Size != int64(len(object.Name)) || object.Modified.Before(before) || time.Until(object.Modified) > time.Minute {
				t.Errorf("wrong size or time: %+v", object)
			}
		}
		if err != nil || !slices.Equal(names, c.want) {
			t.Errorf("List(%q, %q, %d) = %q, %v; want %q", c.prefix, c.after, c.limit, names, err, c.want)
		}
	}
}

func longListing(t *testing.T, s Subject, count int) {
	name := func(i int) string { return fmt.Sprintf("many/%05d", i) }
	for i := range count {
		put(t, s, name(i), "x")
	}
	next := 1
	for object, err := range remote.All(t.Context(), s, "many/", name(0)) {
		if err != nil || object.Name != name(next) {
			t.Fatalf("object %d is %q, %v", next, object.Name, err)
		}
		next++
	}
	if next != count {
		t.Errorf("the listing ended before %d of %d", next, count)
	}
}

func invalidArguments(t *testing.T, s Subject) {
	put(t, s, "a", "content")
	for _, name := range []string{"", "/a", "a/", "a//b", "../a", "b/../a", ".incomplete/a", "a b", `b\a`, "a?b", strings.Repeat("a", 600)} {
		_, getErr := s.Get(t.Context(), name, 0, 1)
		if getErr == nil || s.Put(t.Context(), name, strings.NewReader("x"), 1) == nil || s.Delete(t.Context(), name) == nil {
			t.Errorf("the name %q was accepted", name)
		}
	}
	for _, r := range [][2]int64{{-1, 1}, {0, 0}, {0, -1}, {0, 1 << 40}, {1<<63 - 1, 2}} {
		if _, err := s.Get(t.Context(), "a", r[0], r[1]); err == nil {
			t.Errorf("the range %v was accepted", r)
		}
	}
	for prefix, limit := range map[string]int{"../": 1, "/": 1, "a": 0, "": remote.MaxList + 1} {
		if _, err := s.List(t.Context(), prefix, "", limit); err == nil {
			t.Errorf("List(%q, %d) was accepted", prefix, limit)
		}
	}
	wantContent(t, s, "a", "content")
}

func concurrentCalls(t *testing.T, s Subject) {
	var group sync.WaitGroup
	for writer := range 4 {
		group.Go(func() {
			for round := range 5 {
				name := fmt.Sprintf("shared/folder/%d-%d", writer, round)
				err := s.Put(t.Context(), name, strings.NewReader(name), int64(len(name)))
				got, getErr := s.Get(t.Context(), name, 0, int64(len(name)))
				if err := errors.Join(err, getErr, s.Delete(t.Context(), name)); err != nil || string(got) != name {
					t.Errorf("%s has %q, %v", name, got, err)
				}
			}
		})
	}
	group.Wait()
}

// everyCall makes the four calls, each with a context of its own, and returns their errors.
func everyCall(s remote.Store, newContext func() context.Context) map[remote.Op]error {
	_, getErr := s.Get(newContext(), "kept", 0, 7)
	_, listErr := s.List(newContext(), "", "", 10)
	return map[remote.Op]error{
		remote.OpGet: getErr, remote.OpList: listErr,
		remote.OpPut:    s.Put(newContext(), "new", strings.NewReader("x"), 1),
		remote.OpDelete: s.Delete(newContext(), "kept"),
	}
}

func faults(t *testing.T, s Subject) {
	put(t, s, "kept", "content")

	s.Fail(remote.Unavailable)
	for op, err := range everyCall(s, t.Context) {
		if !errors.Is(err, remote.ErrUnavailable) || errors.Is(err, remote.ErrNotFound) {
			t.Errorf("%v while the store is unavailable: %v", op, err)
		}
	}

	s.Fail(remote.ShortRange)
	if got, err := s.Get(t.Context(), "kept", 1, 6); !errors.Is(err, remote.ErrShort) || !errors.Is(err, remote.ErrUnavailable) || got != nil {
		t.Errorf("a response that ends early: %q, %v", got, err)
	}

	s.Fail(remote.Full)
	if err := s.Put(t.Context(), "new", strings.NewReader("x"), 1); !errors.Is(err, remote.ErrFull) {
		t.Errorf("Put to a full store: %v", err)
	}
	wantContent(t, s, "kept", "content")

	// Only reading an object back shows that a store has dropped it, so no store may respond from a cache of its own.
	s.Fail(remote.NotStored)
	put(t, s, "new", "x")
	s.Fail(remote.NoFault)
	wantMissing(t, s, "new")

	s.Fail(remote.ResponseLost)
	if err := s.Put(t.Context(), "new", strings.NewReader("x"), 1); !errors.Is(err, remote.ErrUnavailable) {
		t.Errorf("Put whose response is lost: %v", err)
	}
	s.Fail(remote.NoFault)
	wantContent(t, s, "new", "x")
}

func noAnswer(t *testing.T, s Subject) {
	put(t, s, "kept", "content")
	s.Fail(remote.NoAnswer)
	impatient := func() context.Context {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		t.Cleanup(cancel)
		return ctx
	}
	for op, err := range everyCall(s, impatient) {
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%v without an answer: %v", op, err)
		}
	}
	// A listing that was cancelled must not look like an empty bucket.
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	if found, err := s.List(cancelled, "", "", 10); !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled listing: %v, %v", found, err)
	}
}
