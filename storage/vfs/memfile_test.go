package vfs

import (
	"errors"
	"syscall"
	"testing"
)

func TestFailedSyncLosesWritesAsOnLinux(t *testing.T) {
	mem := NewMem()
	f, err := NewFaulty(mem, FailNth(1, Fault{Err: syscall.EIO, LosesWrites: true}, OpSync)).Create("/f")
	if err = errors.Join(err, mem.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	for i, text := range []string{"a", "b", "c"} {
		_, err := f.WriteAt([]byte(text), int64(i))
		if err = errors.Join(err, f.Sync()); (err != nil) != (text == "b") {
			t.Fatalf("%s: %v", text, err)
		}
	}
	expect := func(when string, disk *Mem, want string) {
		t.Helper()
		if got := string(disk.lookup("/f").data); got != want {
			t.Errorf("%s: %q, want %q", when, got, want)
		}
	}
	expect("in the same process", mem, "abc")
	expect("in the next process", mem.KillClone(), "abc")
	expect("after a power cut", mem.CrashClone(1), "a\x00c")
	expect("after a kill and a power cut", mem.KillClone().CrashClone(1), "a\x00c")
	_, err = f.WriteAt([]byte("d"), 3)
	onDisk := make([]byte, 4)
	if _, readErr := ReadUncachedAt(f, onDisk, 0); err != nil || readErr != nil || string(onDisk) != "a\x00cd" {
		t.Errorf("without the cache: %q, %v", onDisk, errors.Join(err, readErr))
	}
}
