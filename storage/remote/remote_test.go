package remote_test

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/remote/storetest"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func subject(store remote.Store) storetest.Subject {
	faulty := remote.NewFaulty(store)
	return storetest.Subject{Store: remote.WithDeadlines(faulty), Fail: faulty.Fail}
}

func memFolder(t *testing.T) (*remote.Folder, *vfs.Mem) {
	t.Helper()
	disk := vfs.NewMem()
	if err := errors.Join(disk.MkdirAll("/bucket"), disk.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	return remote.NewFolder(disk, "/bucket"), disk
}

func putText(t *testing.T, store remote.Store, name string) error {
	return store.Put(t.Context(), name, strings.NewReader("text"), 4)
}

func TestContract(t *testing.T) {
	t.Parallel()
	t.Run("memory", func(t *testing.T) {
		storetest.Run(t, 2050, func(*testing.T) storetest.Subject { return subject(remote.NewMemory()) })
	})
	t.Run("folder in memory", func(t *testing.T) {
		storetest.Run(t, 1050, func(t *testing.T) storetest.Subject {
			folder, _ := memFolder(t)
			return subject(folder)
		})
	})
	t.Run("folder", func(t *testing.T) {
		storetest.Run(t, 5, func(t *testing.T) storetest.Subject {
			store, err := remote.OpenDriver("file://" + filepath.ToSlash(t.TempDir()))
			if err != nil {
				t.Fatal(err)
			}
			return subject(store)
		})
	})
}

// A file system that is not mounted must look like a bucket that is down, and never like a bucket that is empty.
func TestMissingDirectoryIsNoEmptyBucket(t *testing.T) {
	root := filepath.Join(t.TempDir(), "unmounted")
	store := remote.NewFolder(vfs.OS{}, root)
	_, getErr := store.Get(t.Context(), "a/b", 0, 1)
	_, listErr := store.List(t.Context(), "a/", "", 1)
	for i, err := range []error{getErr, listErr, putText(t, store, "a/b"), store.Delete(t.Context(), "a/b")} {
		if !errors.Is(err, remote.ErrNoBucket) || !strings.Contains(err.Error(), "unmounted") {
			t.Errorf("call %d: %v", i, err)
		}
	}
	if _, err := os.Stat(root); err == nil {
		t.Error("the store created its directory")
	}
}

func TestFolderListsInTheOrderOfNames(t *testing.T) {
	folder, _ := memFolder(t)
	want := []string{"a-b", "a/x", "a0"}
	for _, name := range want {
		if err := putText(t, folder, name); err != nil {
			t.Fatal(err)
		}
	}
	after := ""
	for _, name := range want {
		found, err := folder.List(t.Context(), "", after, 1)
		if err != nil || len(found) != 1 || found[0].Name != name {
			t.Fatalf("after %q: %v, %v; want %s", after, found, err, name)
		}
		after = name
	}
}

func TestFolderSurvivesAPowerCut(t *testing.T) {
	folder, disk := memFolder(t)
	if err := putText(t, folder, "new/deep/object"); err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(20) {
		after := remote.NewFolder(disk.CrashClone(seed), "/bucket")
		if got, err := remote.ReadAll(t.Context(), after, "new/deep/object", 100); err != nil || string(got) != "text" {
			t.Errorf("after power cut %d: %q, %v", seed, got, err)
		}
	}
}

func TestFullFolderKeepsNoPartialFile(t *testing.T) {
	_, disk := memFolder(t)
	folder := remote.NewFolder(vfs.NewFaulty(disk, vfs.FailNth(0, vfs.Fault{Err: syscall.ENOSPC, Short: 2}, vfs.OpWrite)), "/bucket")
	if err := putText(t, folder, "object"); !errors.Is(err, remote.ErrFull) {
		t.Errorf("Put: %v, want ErrFull", err)
	}
	if left, err := disk.List("/bucket/.incomplete"); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestFolderRemovesOldLeftoversOnly(t *testing.T) {
	root := t.TempDir()
	old, recent := filepath.Join(root, ".incomplete", "old"), filepath.Join(root, ".incomplete", "recent")
	long := time.Now().Add(-25 * time.Hour)
	if err := errors.Join(os.Mkdir(filepath.Dir(old), 0o755), os.WriteFile(old, nil, 0o644), os.WriteFile(recent, nil, 0o644),
		os.Chtimes(old, long, long), putText(t, remote.NewFolder(vfs.OS{}, root), "object")); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(filepath.Dir(old)); err != nil || len(left) != 1 || left[0].Name() != "recent" {
		t.Errorf("left: %v, %v", left, err)
	}
}

func TestFolderRemovesLeftoversThatGrowOldWhileItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := t.TempDir()
		folder, left := remote.NewFolder(vfs.OS{}, root), filepath.Join(root, ".incomplete", "left")
		if err := errors.Join(putText(t, folder, "first"), os.WriteFile(left, nil, 0o644), os.Chtimes(left, time.Now(), time.Now())); err != nil {
			t.Fatal(err)
		}
		time.Sleep(25 * time.Hour)
		if err := putText(t, folder, "second"); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(left); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("the file is still there: %v", err)
		}
	})
}

func TestDeadlineGrowsWithTheSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faulty := remote.NewFaulty(remote.NewMemory())
		faulty.Fail(remote.NoAnswer)
		start := time.Now()
		_, err := remote.WithDeadlines(faulty).Get(t.Context(), "object", 0, 8<<20)
		if took := time.Since(start); !errors.Is(err, remote.ErrUnavailable) || took != 38*time.Second {
			t.Errorf("after %v: %v", took, err)
		}
	})
}

// throttled takes a minute for each byte.
type throttled struct{}

func (throttled) Read(p []byte) (int, error) {
	time.Sleep(time.Minute)
	return copy(p, "x"), nil
}

func TestThrottledUploadHasNoDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := remote.WithDeadlines(remote.NewMemory()).Put(t.Context(), "object", throttled{}, 5); err != nil {
			t.Error(err)
		}
	})
}

func TestCallThatCannotBeCancelledLosesItsSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory := remote.NewMemory()
		faulty := remote.NewFaulty(memory)
		store := remote.WithDeadlines(faulty)
		if err := putText(t, store, "kept"); err != nil {
			t.Fatal(err)
		}
		thawed := make(chan struct{})
		faulty.SetRule(func(call remote.Call) remote.Fault {
			if call.Op == remote.OpPut {
				<-thawed
			}
			return remote.NoFault
		})
		content := strings.NewReader("text")
		for range remote.Slots + 5 {
			if err := store.Put(t.Context(), "new", content, 4); !errors.Is(err, remote.ErrUnavailable) {
				t.Fatalf("Put: %v", err)
			}
		}
		if hanging := faulty.Count(remote.OpPut) - 1; hanging != remote.Slots {
			t.Errorf("%d calls hang, want %d", hanging, remote.Slots)
		}
		if _, err := store.Get(t.Context(), "kept", 0, 4); err != nil {
			t.Errorf("a read beside uploads that hang: %v", err)
		}
		close(thawed)
		synctest.Wait()
		if content.Len() != 4 {
			t.Error("a Put read its content after it had returned")
		}
		if err := putText(t, store, "new"); err != nil {
			t.Errorf("after the store recovered: %v", err)
		}
	})
}

// shortStore returns too few bytes without an error.
type shortStore struct{ remote.Store }

func (shortStore) Get(context.Context, string, int64, int64) ([]byte, error) { return []byte("x"), nil }

func TestShortResultIsAnError(t *testing.T) {
	if _, err := remote.WithDeadlines(shortStore{}).Get(t.Context(), "object", 0, 2); !errors.Is(err, remote.ErrShort) {
		t.Errorf("Get: %v", err)
	}
}

func TestOpen(t *testing.T) {
	memory := remote.NewMemory()
	url, withdraw := remote.Publish("open-test", memory)
	store, err := remote.Open(url, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Put(t.Context(), "object", io.LimitReader(nil, 0), 0); err != nil {
		t.Fatal(err)
	}
	if _, err := remote.Stat(t.Context(), memory.Clone(), "object"); err != nil {
		t.Error(err)
	}
	withdraw()
	if _, err := remote.Open(url, nil); !errors.Is(err, remote.ErrNoBucket) {
		t.Errorf("after withdraw: %v", err)
	}
	if _, err := remote.Open("s3://bucket", nil); err == nil || !strings.Contains(err.Error(), "no driver for s3://") {
		t.Errorf("without the driver: %v", err)
	}
}
