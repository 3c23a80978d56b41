package vfs

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"syscall"
	"testing"
)

func TestUncachedReadsAreLikeOtherReads(t *testing.T) {
	data := make([]byte, 4<<20+100)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	dir := filepath.ToSlash(t.TempDir())
	for name, fsys := range map[string]FS{"os": OS{}, "mem": NewMem()} {
		if err := fsys.MkdirAll(dir); err != nil {
			t.Fatal(err)
		}
		f, err := Bounded(NewFaulty(fsys, nil), []string{dir}).Create(dir + "/f")
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.WriteAt(data, 0); err != nil {
			t.Fatal(err)
		}
		end := int64(len(data))
		for _, off := range []int64{0, 1, 4095, 4096, end - 101, end - 1, end, end + 5000} {
			for _, size := range []int{1, 100, 4096, 4097, len(data)} {
				got, want := make([]byte, size), make([]byte, size)
				n, err := ReadUncachedAt(f, got, off)
				wantN, wantErr := f.ReadAt(want, off)
				if n != wantN || err != wantErr || !bytes.Equal(got, want) {
					t.Errorf("%s, %d bytes at %d: %d bytes and %v, want %d and %v", name, size, off, n, err, wantN, wantErr)
				}
			}
		}
		if _, err := f.WriteAt([]byte("x"), 1); err != nil {
			t.Errorf("%s: a write that is not aligned: %v", name, err)
		}
	}
}

func TestEachLossOfWrites(t *testing.T) {
	for like, want := range map[Loss][3]string{
		LikeXFS:       {"a\x00", "ab", "ab"},
		LikeExt4:      {"a\x00", "a\x00", "ab"},
		LikeNewerExt4: {"error", "a\x00", "ab"},
		LikeBtrfs:     {"ab", "ab", "ab"},
	} {
		mem := NewMem()
		f, err := NewFaulty(mem, FailNth(1, Fault{Err: syscall.EIO, LosesWrites: true, Like: like}, OpSync)).Create("/f")
		if err = errors.Join(err, mem.SyncDir("/")); err != nil {
			t.Fatal(err)
		}
		store := func(text string, off int64) error {
			_, err := f.WriteAt([]byte(text), off)
			return errors.Join(err, f.Sync())
		}
		if store("a", 0) != nil || store("b", 1) == nil {
			t.Fatal("the second Sync must fail, and no other")
		}
		mem = mem.KillClone()
		if f, err = mem.Open("/f"); err != nil {
			t.Fatal(err)
		}
		onDisk := func() string { return string(mem.CrashClone(1).lookup("/f").data) }
		read := make([]byte, 2)
		if _, err := ReadUncachedAt(f, read, 0); err != nil {
			read = []byte("error")
		}
		err = store("b", 1)
		rewritten := onDisk()
		err = errors.Join(err, f.Truncate(1), store("b", 1))
		if got := [3]string{string(read), rewritten, onDisk()}; err != nil || got != want {
			t.Errorf("%v: read, written again, and written after a truncation: %q, want %q; %v", like, got, want, err)
		}
	}
}
