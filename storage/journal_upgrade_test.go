package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/journal"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestJournalOfRelease090IsReplayedAndRemoved(t *testing.T) {
	r := newJournalRig(t, 1, 1<<20)
	r.appendAndSync(0)
	disk := r.withoutRecords()
	must(t, errors.Join(disk.RemoveAll("data/gregor.journal.0"), vfs.RenameDurably(disk, journalFilesIn("data")[0], "data/gregor.journal.1")))
	if got := recoveredValues(t, disk); !slices.Equal(got, r.written[0]) {
		t.Errorf("the log has %q", got)
	}
	if has, err := journal.NeedsReplay(disk, "data"); has || err != nil {
		t.Errorf("HasJournal: %t, %v", has, err)
	}
}

// An operator has removed the guard, and release 0.9.0 has written the mark again for its own journal.
func TestJournalIsNotReplayedAfterRelease090HasRun(t *testing.T) {
	r := newJournalRig(t, 1, 1<<20)
	r.appendAndSync(0)
	disk := r.withoutRecords()
	must(t, errors.Join(disk.RemoveAll("data/gregor.journal.0"), vfs.WriteFileAtomic(disk, "data/gregor.journal.0", make([]byte, vfs.Page))))
	if got := recoveredValues(t, disk); len(got) > 0 {
		t.Errorf("the log has %q", got)
	}
}

func hasGuard(disk vfs.FS) bool {
	info, err := disk.Stat("data/gregor.journal.0")
	return err == nil && info.Dir
}

// compat-tests/upgrade starts the real binary. COMPAT(0.9)
func TestPreviousReleaseIsKeptOutWhileTheJournalMayHaveRecords(t *testing.T) {
	r := newJournalRig(t, 1, 1<<20)
	r.appendAndSync(0)
	for seed := range uint64(20) {
		disk := r.mem.CrashClone(seed)
		if !hasGuard(disk) {
			t.Fatal("a power cut lets the previous release in")
		}
		must(t, ReplayJournals(Options{FS: disk, Dirs: []string{"data"}, NodeID: 1}))
		if disk = disk.CrashClone(seed); hasGuard(disk) || len(journalBytes(disk)) > 0 {
			t.Fatal("a replay leaves the journal, or keeps the previous release out")
		}
		must(t, r.checkDisk(disk))
	}
}

func TestLaterFormatOfTheJournalEndsTheStartBeforeAnyWrite(t *testing.T) {
	for _, name := range append(journal.Files[:], "gregor.journal.1") {
		for _, torn := range []bool{false, true} {
			r := newJournalRig(t, 1, 1<<20, "other")
			header := append([]byte("gregor journal 2"), make([]byte, vfs.Page-16)...)
			if !torn {
				binary.BigEndian.PutUint32(header[32:], format.Checksum(header[:32]))
			}
			disk := r.mem.KillClone()
			must(t, vfs.WriteFileAtomic(disk, "other/"+name, header))
			writes := 0
			m, err := openJournaled(vfs.NewFaulty(disk, func(op vfs.Op) *vfs.Fault {
				if !slices.Contains([]vfs.OpKind{vfs.OpOpen, vfs.OpRead, vfs.OpStat, vfs.OpSize}, op.Kind) {
					writes++
				}
				return nil
			}), 1<<20, "other")
			if err == nil {
				m.unlock()
			}
			if format.IsLaterFormat(err) == torn || !torn && writes > 0 || torn && err != nil {
				t.Errorf("%s, torn %t: the start ends with %v after %d changes", name, torn, err, writes)
			}
		}
	}
}

// `cp -al` shares all files between the directory and its copy.
func TestJournalFileWithAnotherNameIsNotWrittenAgain(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()+"/copy"
	r := &journalRig{t: t, logs: make([]*Log, 1), written: make([][]string, 1), durable: make([]int, 1)}
	var copied []byte
	for start := range 2 {
		var err error
		r.m, err = openStopped(Options{FS: vfs.OS{}, Dirs: []string{dir}, NodeID: 1})
		must(t, err)
		r.logs[0], err = r.m.CreateLogIn(dir, journalPartition(0), TopicID{7}, logconfig.Default())
		must(t, err)
		r.appendAndSync(0)
		r.logs[0].shut()
		r.m.unlock()
		if start == 0 {
			must(t, os.Link(journalFilesIn(dir)[0], other))
			copied, err = os.ReadFile(other)
			must(t, err)
		}
	}
	if now, err := os.ReadFile(other); err != nil || !bytes.Equal(now, copied) || !bytes.Contains(now, []byte("value 1")) {
		t.Errorf("the copy of the journal has changed: %v", err)
	}
}
