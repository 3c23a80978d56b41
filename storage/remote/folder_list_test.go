package remote_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// wideFS has the files /bucket/p/000000 and so on. It counts the entries that it has looked at, and cannot describe the file broken.
type wideFS struct {
	vfs.FS
	files, looks int
	broken       string
}

func (w *wideFS) List(dir string) (entries []vfs.Info, _ error) {
	if dir == "/bucket" {
		return []vfs.Info{{Name: "p", Dir: true}}, nil
	}
	for i := range w.files {
		entries = append(entries, vfs.Info{Name: fmt.Sprintf("%06d", i)})
	}
	w.looks += w.files
	return entries, nil
}

func (w *wideFS) Stat(name string) (vfs.Info, error) {
	if w.looks++; name == w.broken {
		return vfs.Info{}, syscall.EIO
	}
	return vfs.Info{Dir: name == "/bucket"}, nil
}

func (*wideFS) Usage(string) (total, usable int64, err error) { return 100, 40, nil }

func TestWholeListingLooksAtEachFileTwice(t *testing.T) {
	disk := &wideFS{files: testutil.Size(10_000, 100_000)}
	store := opened(t, remote.NewFolder(disk, "/bucket"))
	listed := 0
	for object, err := range remote.All(t.Context(), store, "", "") {
		if err != nil || object.Name != fmt.Sprintf("p/%06d", listed) {
			t.Fatalf("object %d is %q, %v", listed, object.Name, err)
		}
		listed++
	}
	if pages := listed/remote.MaxList + 1; listed != disk.files || disk.looks > 2*listed+pages {
		t.Errorf("%d looks for %d of %d files", disk.looks, listed, disk.files)
	}
	disk.looks = 0
	if _, err := remote.Stat(t.Context(), store, "p/000007"); err != nil || disk.looks > 2 {
		t.Errorf("%d looks for one file: %v", disk.looks, err)
	}
}

func TestFileThatCannotBeDescribedIsNotMissing(t *testing.T) {
	folder := remote.NewFolder(&wideFS{files: 3, broken: "/bucket/p/000001"}, "/bucket")
	_, statErr := remote.Stat(t.Context(), folder, "p/000001")
	if found, err := folder.List(t.Context(), "p/", "", 10); !errors.Is(err, syscall.EIO) || !errors.Is(statErr, syscall.EIO) {
		t.Errorf("List: %v, %v; Stat: %v", found, err, statErr)
	}
}

func TestFolderListsLikeMemory(t *testing.T) {
	// No file has the name of a directory, which ends with a or -.
	name := rapid.StringMatching(`([ab]?[a-]/){0,2}[ab]?[a-]?[0b]`)
	start := func(rt *rapid.T, label string) string {
		text := name.Draw(rt, label)
		return text[:rapid.IntRange(0, len(text)).Draw(rt, "length")]
	}
	rapid.Check(t, func(rt *rapid.T) {
		folder, _ := memFolder(t)
		memory := remote.NewMemory()
		for _, name := range rapid.SliceOfN(name, 0, 30).Draw(rt, "names") {
			if err := errors.Join(putText(t, folder, name), putText(t, memory, name)); err != nil {
				rt.Fatal(err)
			}
		}
		for range 20 {
			prefix, after, limit := start(rt, "prefix"), start(rt, "after"), rapid.IntRange(1, 10).Draw(rt, "limit")
			got, err := folder.List(t.Context(), prefix, after, limit)
			want, _ := memory.List(t.Context(), prefix, after, limit)
			if err != nil || !slices.EqualFunc(got, want, func(a, b remote.Object) bool { return a.Name == b.Name && a.Size == b.Size }) {
				rt.Fatalf("List(%q, %q, %d) = %v, %v; want %v", prefix, after, limit, got, err, want)
			}
		}
	})
}

func TestOnlyAFolderKnowsItsSpace(t *testing.T) {
	if got, err := remote.SpaceOf(t.Context(), opened(t, remote.NewFolder(&wideFS{}, "/bucket"))); err != nil || got != (remote.Space{Total: 100, Free: 40}) {
		t.Errorf("a folder has %+v, %v", got, err)
	}
	if _, err := remote.SpaceOf(t.Context(), opened(t, remote.NewMemory())); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("memory: %v", err)
	}
	if _, err := remote.SpaceOf(t.Context(), remote.NewFolder(vfs.NewMem(), "/unmounted")); !errors.Is(err, remote.ErrNoBucket) || !strings.Contains(err.Error(), "mount") {
		t.Errorf("a missing directory: %v", err)
	}
}
