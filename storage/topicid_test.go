package storage

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestTopicIDThatAPowerCutTookCausesNoWarning(t *testing.T) {
	for text, warns := range map[string]bool{"": false, "\x00\x00\x00": false, "garbage": true} {
		mem := vfs.NewMem()
		m, err := openStopped(Options{FS: mem, Dirs: []string{"/d"}, NodeID: 1})
		must(t, err)
		_, err = m.CreateLogIn("/d", TopicPartition{Topic: "t"}, TopicID{7}, logconfig.Default())
		must(t, errors.Join(err, vfs.WriteFileAtomic(mem, "/d/t-0/"+format.PartitionMetaFile, []byte(text))))
		m.unlock()
		var lines strings.Builder
		m, err = openStopped(Options{FS: mem.KillClone(), Dirs: []string{"/d"}, NodeID: 1, Log: zerolog.New(&lines).Level(zerolog.WarnLevel)})
		must(t, err)
		m.unlock()
		if (lines.Len() > 0) != warns {
			t.Errorf("%q: the start logs %q", text, &lines)
		}
	}
}

func TestUnreadableTopicIDIsNotAMissingOne(t *testing.T) {
	t.Parallel()
	o := Options{Dirs: []string{t.TempDir(), t.TempDir()}, NodeID: 1, Defaults: compactConfig(3000)}
	m, err := openStopped(o)
	if err != nil {
		t.Fatal(err)
	}
	_, err = m.CreateLogIn(o.Dirs[0], TopicPartition{Topic: "t"}, TopicID{7}, o.Defaults)
	file := filepath.Join(o.Dirs[0], "t-0", format.PartitionMetaFile)
	// Not even root can read a link to itself.
	if err := errors.Join(err, m.Close(t.Context()), os.Remove(file), os.Symlink(file, file)); err != nil {
		t.Fatal(err)
	}
	if m, err = openStopped(o); err != nil {
		t.Fatal(err)
	}
	defer m.Close(t.Context())
	if err := m.DirErr(o.Dirs[0]); err == nil {
		t.Error("the directory is in service, with a log that has no topic id")
	}
}
