package storage

import (
	"bytes"
	"errors"
	"io"
	"math"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// committedLog has the offsets 0 to 19 in segments of three batches. Those below 15 are committed.
func committedLog(t *testing.T, disk vfs.FS) (*Manager, *Log) {
	t.Helper()
	m := openTwoDirs(t, disk)
	t.Cleanup(func() { m.Close(t.Context()) })
	l, err := m.CreateLogIn("a", siteLog, TopicID{1}, smallSegments())
	must(t, err)
	appendValues(t, l, 20, 500)
	l.SetHighWatermark(15)
	must(t, l.Flush())
	return m, l
}

// offsetsOnDisk lists the offsets of the whole batches in the .log files of the directories in "a" whose names have a suffix.
func offsetsOnDisk(t *testing.T, disk vfs.FS, suffix string) (offsets []int64) {
	t.Helper()
	dirs, err := disk.List("a")
	must(t, err)
	for _, dir := range dirs {
		if !strings.HasSuffix(dir.Name, suffix) {
			continue
		}
		files, err := disk.List(path.Join("a", dir.Name))
		must(t, err)
		for _, f := range files {
			if !strings.HasSuffix(f.Name, format.LogSuffix) {
				continue
			}
			data, err := format.ReadFile(disk, path.Join("a", dir.Name, f.Name), math.MaxInt32)
			must(t, err)
			for b, rest, err := protocol.NextBatch(data); err == nil && b.ValidCRC(); b, rest, err = protocol.NextBatch(rest) {
				offsets = append(offsets, b.BaseOffset())
			}
		}
	}
	return offsets
}

func offsetRange(from, to int64) (offsets []int64) {
	for o := from; o < to; o++ {
		offsets = append(offsets, o)
	}
	return offsets
}

func TestTruncationSetsCommittedRecordsAside(t *testing.T) {
	otherDisk := func(op vfs.Op) *vfs.Fault {
		if op.Kind == vfs.OpRename && strings.Contains(op.Name, format.NextSuffix+format.TmpSuffix) {
			return &vfs.Fault{Err: syscall.EXDEV}
		}
		return nil
	}
	for name, c := range map[string]struct {
		to    int64
		rule  vfs.Rule
		aside []int64
	}{
		"at the high watermark":  {15, nil, nil},
		"within a segment":       {7, nil, offsetRange(7, 20)},
		"at a segment's base":    {6, nil, offsetRange(6, 20)},
		"everything":             {0, nil, offsetRange(0, 20)},
		"linked to another disk": {7, otherDisk, offsetRange(7, 20)},
	} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewFaulty(vfs.NewMem(), c.rule)
			m, l := committedLog(t, disk)
			size := l.Size()
			must(t, l.TruncateTo(c.to))
			m.Tick(stoppedClock())
			if got := offsetsOnDisk(t, disk, format.StrayDirSuffix); !slices.Equal(got, c.aside) || l.LogEndOffset() != c.to {
				t.Errorf("set aside %v, and the log ends at %d", got, l.LogEndOffset())
			}
			var want StrayUsage
			if c.aside != nil {
				want = StrayUsage{Strays: 1, Bytes: size - l.Size(), Truncations: 1}
			}
			if got := m.Dirs()[0].Strays; got != want {
				t.Errorf("%+v, want %+v", got, want)
			}
			if m.SetAside(siteLog, TopicID{1}) != "" {
				t.Error("a tail counts as a whole log")
			}
		})
	}
}

// nearlyFull is a disk with a given number of usable bytes.
type nearlyFull struct {
	vfs.FS
	usable int64
}

func (f *nearlyFull) Usage(string) (total, usable int64, err error) { return 1 << 40, f.usable, nil }

func TestNoTruncationWithoutRoomForTheCopy(t *testing.T) {
	faulty := vfs.NewFaulty(vfs.NewMem(), nil)
	disk := &nearlyFull{FS: faulty}
	_, l := committedLog(t, disk)
	refused := func() {
		t.Helper()
		if err := l.TruncateTo(7); !errors.Is(err, ErrNoCopy) || l.Err() != nil || l.LogEndOffset() != 20 || offsetsOnDisk(t, disk, format.StrayDirSuffix) != nil {
			t.Fatalf("%v; the directory: %v; the log ends at %d", err, l.Err(), l.LogEndOffset())
		}
	}
	refused()
	disk.usable = 1 << 30 // a quota does not show in the free space
	faulty.SetRule(vfs.FailNth(0, vfs.Fault{Err: syscall.ENOSPC}, vfs.OpWrite))
	refused()
	must(t, l.TruncateTo(7))

	disk.usable = 0 // renaming takes no space
	must(t, l.SetAsideAndStartAt(0))
	if got := offsetsOnDisk(t, disk, format.StrayDirSuffix); len(got) != 20 || l.LogEndOffset() != 0 {
		t.Errorf("set aside %v, and the log ends at %d", got, l.LogEndOffset())
	}
}

func TestPowerCutDuringATruncationLosesNoCommittedRecord(t *testing.T) {
	for _, to := range []int64{0, 7} {
		mem := vfs.NewMem()
		disk := vfs.NewFaulty(mem, nil)
		_, l := committedLog(t, disk)
		var crashes []*vfs.Mem
		disk.SetRule(func(op vfs.Op) *vfs.Fault {
			for seed := range testutil.Size[uint64](1, 3) {
				crashes = append(crashes, mem.CrashClone(uint64(op.Index)*3+seed))
			}
			return nil
		})
		must(t, l.TruncateTo(to))
		disk.SetRule(nil)
		for i, crashed := range append(crashes, mem.CrashClone(0)) {
			must(t, openTwoDirs(t, crashed).Close(t.Context()))
			found := append(offsetsOnDisk(t, crashed, siteLog.String()), offsetsOnDisk(t, crashed, format.StrayDirSuffix)...)
			slices.Sort(found)
			if found = slices.Compact(found); !slices.Equal(found, offsetRange(0, 20)) {
				t.Fatalf("truncation to %d, power cut %d: the disk has %v", to, i, found)
			}
		}
	}
}

// The manual's way to read what a truncation has set aside: copy its files into the empty log of another topic.
func TestTailOpensAsALog(t *testing.T) {
	disk := vfs.NewMem()
	m, l := committedLog(t, disk)
	before, err := readAll(l, 1<<20)
	must(t, err)
	must(t, l.TruncateTo(7))
	rescue := TopicPartition{Topic: "rescue"}
	_, err = m.CreateLogIn("a", rescue, TopicID{2}, smallSegments())
	must(t, err)
	must(t, m.Close(t.Context()))

	must(t, disk.Remove("a/rescue-0/"+format.FileName(0, format.LogSuffix)))
	dirs, err := disk.List("a")
	must(t, err)
	stray := "a/" + dirs[slices.IndexFunc(dirs, isStray)].Name
	files, err := disk.List(stray)
	must(t, err)
	for _, f := range files {
		must(t, disk.Rename(path.Join(stray, f.Name), path.Join("a/rescue-0", f.Name)))
	}
	m = openTwoDirs(t, disk)
	defer m.Close(t.Context())
	after, err := readAll(m.Log(rescue), 1<<20)
	if err != nil && !errors.Is(err, io.EOF) || !slices.EqualFunc(after, before[7:], func(a, b protocol.Batch) bool { return bytes.Equal(a, b) }) {
		t.Errorf("%d of 13 batches: %v", len(after), err)
	}
}
