package storage

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestJournalNeverMakesItsDirectoryFull(t *testing.T) {
	const total, reserve = 16 << 20, 2 << 20
	r := newJournalRig(t, 1, defaultThresholds().journalFileBytes)
	r.mem.SetCapacity(total)
	r.m.SetSpaceLimits(SpaceLimits{MinFreeBytes: reserve})
	r.m.Tick(stoppedClock())
	for range 500 {
		r.appendAndSync(0)
	}
	if size := len(journalBytes(r.mem)); size < total/20 || size > total/10 {
		t.Errorf("the journal has %d bytes", size)
	}

	// Another program leaves a little more than the reserve.
	must(t, vfs.WriteFileAtomic(r.mem, "other", make([]byte, r.m.Space("data").FreeBytes-reserve*5/4)))
	r.m.Tick(stoppedClock())
	r.m.Tick(stoppedClock())
	if size := len(journalBytes(r.mem)); size > 0 {
		t.Errorf("on a volume that fills, the journal keeps %d bytes", size)
	}
	for range 200 {
		r.appendAndSync(0)
		r.m.Tick(stoppedClock())
	}
	if space := r.m.Space("data"); space.Full || space.FreeBytes < reserve*7/4 {
		t.Errorf("the journal has grown again: %+v", space)
	}
	must(t, r.checkDisk(r.mem.CrashClone(1)))
}

func TestReplayWithoutSpaceSaysWhatToDo(t *testing.T) {
	r := newJournalRig(t, 1, 1<<20)
	r.appendAndSync(0)
	disk := r.withoutRecords()
	_, err := openJournaled(vfs.NewFaulty(disk, func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpWrite && strings.HasSuffix(op.Name, format.LogSuffix) {
			return &vfs.Fault{Err: syscall.ENOSPC}
		}
		return nil
	}), 1<<20)
	if text := fmt.Sprint(err); !strings.Contains(text, "free up to 1 MiB") || strings.Contains(text, "delete topics") {
		t.Errorf("the start ends with %v", err)
	}
	must(t, r.checkDisk(disk))
}
