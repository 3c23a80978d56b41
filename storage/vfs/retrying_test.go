package vfs

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// TestPatient: work that must be done waits for a descriptor, though not for ever. Other errors come out at once.
func TestPatient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		err, free := error(syscall.EMFILE), begun.Add(20*time.Second)
		disk := NewPatient(NewFaulty(NewMem(), func(Op) *Fault {
			if time.Now().Before(free) {
				return &Fault{Err: err}
			}
			return nil
		}))
		defer disk.Close()
		f, got := disk.Create("a")
		if took := time.Since(begun); got != nil || took < 20*time.Second || took > 21*time.Second {
			t.Fatalf("%v after %v", got, took)
		}
		f.Close()
		begun, free = time.Now(), time.Now().Add(time.Hour)
		if got := disk.SyncDir("."); !TooManyOpen(got) || time.Since(begun) < retryTimeout {
			t.Errorf("%v after %v", got, time.Since(begun))
		}
		begun, err = time.Now(), syscall.EIO
		if _, got := disk.List("."); got == nil || time.Since(begun) > 0 {
			t.Errorf("%v after %v", got, time.Since(begun))
		}
	})
}
