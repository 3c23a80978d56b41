package main

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/storage/journal"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// withJournal has records that are only in the journal.
const withJournal = "testdata/format-7-killed.tar.gz"

func TestJournalReplay(t *testing.T) {
	t.Parallel()
	dir := storedNode(t, withJournal)
	data := filepath.Join(dir, "data")
	before := fileSums(t, data)
	if out, said, code := run(t, dir, nil, "journal", "replay", "server.properties"); code != 0 || out != "Replayed and removed the journal of data\n" || said != "" {
		t.Fatal(code, out, said)
	}
	if has, err := journal.NeedsReplay(vfs.OS{}, data); has || err != nil {
		t.Error("the journal is still there: ", err)
	}
	after := fileSums(t, data)
	for _, name := range []string{".kafka_cleanshutdown", "replication-offset-checkpoint", "gregor.stamp", "meta.properties"} {
		if path := filepath.Join(data, name); before[path] != after[path] {
			t.Errorf("%s has changed, by which the next start judges the crash", name)
		}
	}
	if segment := filepath.Join(data, "trimmed-0", "00000000000000000000.log"); before[segment] == after[segment] {
		t.Error("the journal had nothing to replay")
	}
	p := start(t, dir, nil, "server.properties")
	checkStored(t, p.addr)
	if _, said, code := run(t, dir, nil, "journal", "replay", "server.properties"); code == 0 || !strings.Contains(said, "is in use by") {
		t.Error("beside a running broker: ", code, said)
	}
	p.stop()
}

func TestJournalReplayChangesNothing(t *testing.T) {
	testutil.OnlyInFull(t, "starts many processes")
	t.Parallel()
	for name, c := range map[string]struct {
		archive, setting, want string
		fails                  bool
	}{
		"after a clean shutdown": {"testdata/format-7-stopped.tar.gz", "", "There is no journal to replay.", false},
		"without a disk":         {withJournal, "log.dirs=data,unmounted", "unmounted is not a log directory that gregor has used", true},
		"of another node":        {withJournal, "node.id=77", "this is node 77", true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := storedNode(t, c.archive, c.setting)
			files := func() map[string][32]byte {
				sums := fileSums(t, dir)
				delete(sums, filepath.Join(dir, "data", ".lock")) // it names the last process
				return sums
			}
			before := files()
			if out, said, code := run(t, dir, nil, "journal", "replay", "server.properties"); (code != 0) != c.fails || !strings.Contains(out+said, c.want) {
				t.Error(code, out, said)
			}
			if _, err := os.Stat(filepath.Join(dir, "unmounted")); err == nil || !maps.Equal(before, files()) {
				t.Error("files have changed")
			}
		})
	}
}
