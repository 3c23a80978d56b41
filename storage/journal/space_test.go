package journal

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/storage/space"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestJournalTakesATenthOfItsVolumeAnd512MiBAtMost(t *testing.T) {
	for _, total := range []int64{1 << 20, 64 << 20, 1 << 30, 5 << 30, 6 << 30, 1 << 40} {
		disk, reserve := vfs.NewMem(), new(atomic.Pointer[space.Limits])
		disk.SetCapacity(total)
		reserve.Store(&space.Limits{})
		volume := space.NewDir(".", space.Options{FS: disk, Limits: reserve, Running: new(atomic.Bool), Now: time.Now})
		volume.Check()
		j := New(Options{Space: volume, FileBytes: DefaultFileBytes})
		limits, want := j.limitsOf(j.current), min(total/20, 256<<20)
		if limits.tails > 0 && limits.truncations != want || (limits.tails < want*9/10) != (total < 5<<20) {
			t.Errorf("on a volume of %d MiB, a file has the limits %+v", total>>20, limits)
		}
	}
}
