package storage

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// journalMark is an entry that the checkpoint of the recovery points has while the directory has a journal. No topic can have this name.
// Apache Kafka and releases without a journal drop the entry when they write that checkpoint, at the latest with a truncation.
// They may have given the journal's offsets to other records, so a journal is not replayed beside a checkpoint without the mark.
var journalMark = TopicPartition{Topic: "gregor:journal"}

// findMark is called with the checkpoint that the start has found. If that is missing or damaged, the journal counts: an operator removes
// the checkpoint to have all records checked, and other programs do not.
func (j *journal) findMark(recoveryPoints map[TopicPartition]int64, cleanShutdown bool) {
	_, marked := recoveryPoints[journalMark]
	j.cleanShutdown, j.outdated = cleanShutdown, cleanShutdown || len(recoveryPoints) > 0 && !marked
	j.marked.Store(!j.outdated)
}

// addMark completes the entries of a checkpoint.
func (j *journal) addMark(recoveryPoints map[TopicPartition]int64) {
	if j.marked.Load() {
		recoveryPoints[journalMark] = 0
	}
}

// foundJournalFile is a file of the journal that is not marked as unused.
type foundJournalFile struct {
	name string
	journalHeader
	state headerState
	// former says that release 0.9.0 has written the file.
	former bool
}

// findJournalFiles returns the files that may have records, the older first. The files of release 0.9.0 are newer than any others, because
// a start of this release removes them.
func findJournalFiles(files vfs.FS, dir string) (found []foundJournalFile, err error) {
	for _, names := range [][2]string{JournalFiles, formerJournalFiles} {
		var pair []foundJournalFile
		for _, name := range names {
			f := foundJournalFile{name: path.Join(dir, name), former: names == formerJournalFiles}
			if info, err := files.Stat(f.name); errors.Is(err, fs.ErrNotExist) || err == nil && info.Dir {
				continue
			}
			if f.journalHeader, f.state, err = readJournalHeader(files, f.name); err != nil {
				return found, err
			}
			if f.state != headerUnused || f.former {
				pair = append(pair, f)
			}
		}
		slices.SortFunc(pair, func(a, b foundJournalFile) int { return cmp.Compare(a.generation, b.generation) })
		found = append(found, pair...)
	}
	return found, nil
}

func readJournalHeader(files vfs.FS, name string) (journalHeader, headerState, error) {
	file, err := files.Open(name)
	if err != nil {
		return journalHeader{}, 0, err
	}
	defer file.Close()
	var data [journalFileHeader]byte
	n, err := file.ReadAt(data[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return journalHeader{}, 0, err
	}
	header, state := parseJournalHeader(data[:n])
	return header, state, nil
}

// JournalFilesInUse returns the names of the journal's files that may have records. Unless a broker is running in the log directory,
// a crash has left them.
func JournalFilesInUse(files vfs.FS, dir string) (names []string, err error) {
	found, err := findJournalFiles(files, dir)
	for _, f := range found {
		names = append(names, path.Base(f.name))
	}
	return names, err
}

// HasJournal reports whether a log directory needs a replay before another program may use it.
func HasJournal(files vfs.FS, dir string) (bool, error) {
	found, err := findJournalFiles(files, dir)
	return len(found) > 0 || keepsPreviousReleaseOut(files, dir), err
}

// checkFormatIn returns a *LaterFormatError for a journal of a later release. It writes nothing, and ignores files that it cannot read.
func checkFormatIn(files vfs.FS, dir string) error {
	found, _ := findJournalFiles(files, dir)
	return checkJournalFormat(found)
}

// checkJournalFormat rejects a journal whose records this release would lose.
func checkJournalFormat(found []foundJournalFile) error {
	for _, f := range found {
		if f.state == headerOfLaterFormat {
			return &LaterFormatError{
				File: f.name, Format: "a later format",
				Way: "run `gregor journal replay` with that release. To start without the acknowledged records that only the journal has, remove the file",
			}
		}
	}
	return nil
}

// journalSummary is what a first reading of the journal has found. It keeps no records, so its size depends only on the number of logs and
// of truncations.
type journalSummary struct {
	fs    vfs.FS
	found []foundJournalFile
	// replayed are the files that count.
	replayed []foundJournalFile
	logs     map[noteKey]*summarizedLog
	// bytes is the size of all batches.
	bytes int64
	// damaged has the names of the files that have lost rounds.
	damaged map[string]bool
}

type summarizedLog struct {
	end int64
	// truncations ascend in both fields. A truncation that a later one repeats or exceeds is left out.
	truncations []summarizedTruncation
}

// summarizedTruncation says that an entry replaces the records of all earlier entries from an offset on.
type summarizedTruncation struct {
	entry  int
	offset int64
}

// summarize reads the journal that a crash has left.
func (j *journal) summarize(log zerolog.Logger) (*journalSummary, error) {
	found, err := findJournalFiles(j.opts.dir.fs, j.opts.dir.path)
	if err != nil {
		return nil, err
	}
	if err := checkJournalFormat(found); err != nil { // CheckFormats could not read the file
		return nil, err
	}
	s := &journalSummary{fs: j.opts.dir.fs, found: found, logs: map[noteKey]*summarizedLog{}, damaged: map[string]bool{}}
	for _, f := range found {
		switch outdated := j.outdated || f.former != found[len(found)-1].former; {
		case f.state == headerUnused:
		case f.state != headerIntact:
			s.damaged[f.name] = true
		case outdated:
			log.Warn().Str("file", f.name).Msg("another program or release has used the log directory since its journal was written; ignoring the journal")
		default:
			s.replayed = append(s.replayed, f)
		}
	}
	if err := s.eachEntry(func(n int, e journalEntry) error { s.note(n, e); return nil }); err != nil {
		return nil, err
	}
	for _, f := range found {
		if s.damaged[f.name] {
			log.Error().Str("file", f.name).
				Msg("the journal is damaged, so the newest records of some logs may be missing here; replicas copy them from their leaders")
		}
	}
	return s, nil
}

// read reads the journal again. use gets each entry, and the offset from which later entries replace its records.
func (s *journalSummary) read(use func(e journalEntry, truncatedTo int64) error) error {
	return s.eachEntry(func(n int, e journalEntry) error { return use(e, s.logs[e.key].truncationAfter(n)) })
}

// eachEntry reads the entries in their order, and numbers them.
func (s *journalSummary) eachEntry(use func(n int, e journalEntry) error) error {
	n := 0
	for _, f := range s.replayed {
		err := s.readFile(f, func(round []byte) error {
			for e := range journalEntries(round) {
				if err := use(n, e); err != nil {
					return err
				}
				n++
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *journalSummary) readFile(f foundJournalFile, use func(round []byte) error) error {
	file, err := s.fs.Open(f.name)
	if err != nil {
		return err
	}
	defer file.Close()
	size, err := file.Size()
	if err == nil {
		s.damaged[f.name], err = readRounds(file, size, f.salt, use)
	}
	return err
}

func (s *journalSummary) note(n int, e journalEntry) {
	s.bytes += int64(len(e.records))
	l := s.logs[e.key]
	if l == nil {
		l = new(summarizedLog)
		s.logs[e.key] = l
	}
	if e.offset < l.end {
		for len(l.truncations) > 0 && l.truncations[len(l.truncations)-1].offset >= e.offset {
			l.truncations = l.truncations[:len(l.truncations)-1]
		}
		l.end, l.truncations = e.offset, append(l.truncations, summarizedTruncation{n, e.offset})
	}
	for _, b := range e.batches() {
		l.end = b.LastOffset() + 1
	}
}

// truncationAfter returns the offset from which later entries replace the records of an entry.
func (l *summarizedLog) truncationAfter(entry int) int64 {
	i, _ := slices.BinarySearchFunc(l.truncations, entry+1, func(t summarizedTruncation, entry int) int { return t.entry - entry })
	if i == len(l.truncations) {
		return math.MaxInt64
	}
	return l.truncations[i].offset
}

// endOf returns where a log ends according to the journal, or 0.
func (s *journalSummary) endOf(key noteKey) int64 {
	if summarized := s.logs[key]; summarized != nil {
		return summarized.end
	}
	return 0
}
