package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// mark is an entry that the checkpoint of the recovery points has while the directory has a journal. No topic can have this name.
// Apache Kafka and releases without a journal drop the entry when they write that checkpoint, at the latest with a truncation.
// They may have given the journal's offsets to other records, so a journal is not replayed beside a checkpoint without the mark.
var mark = protocol.TopicPartition{Topic: "gregor:journal"}

// FindMark is called with the checkpoint that the start has found. If that is missing or damaged, the journal counts: an operator removes
// the checkpoint to have all records checked, and other programs do not.
func (j *Journal) FindMark(recoveryPoints map[protocol.TopicPartition]int64, cleanShutdown bool) {
	_, marked := recoveryPoints[mark]
	j.cleanShutdown, j.outdated = cleanShutdown, cleanShutdown || len(recoveryPoints) > 0 && !marked
	j.marked.Store(!j.outdated)
}

// AddMark completes the entries of a checkpoint.
func (j *Journal) AddMark(recoveryPoints map[protocol.TopicPartition]int64) {
	if j.marked.Load() {
		recoveryPoints[mark] = 0
	}
}

// foundFile is a file of the journal that is not marked as unused.
type foundFile struct {
	name string
	fileHeader
	state headerState
	// former says that release 0.9.0 has written the file.
	former bool
}

// findFiles returns the files that may have records, the older first. The files of release 0.9.0 are newer than any others, because
// a start of this release removes them.
func findFiles(files vfs.FS, dir string) (found []foundFile, err error) {
	for _, names := range [][2]string{Files, formerFiles} {
		var pair []foundFile
		for _, name := range names {
			f := foundFile{name: path.Join(dir, name), former: names == formerFiles}
			if info, err := files.Stat(f.name); errors.Is(err, fs.ErrNotExist) || err == nil && info.Dir {
				continue
			}
			if f.fileHeader, f.state, err = readHeader(files, f.name); err != nil {
				return found, err
			}
			if f.state != headerUnused || f.former {
				pair = append(pair, f)
			}
		}
		slices.SortFunc(pair, func(a, b foundFile) int { return cmp.Compare(a.generation, b.generation) })
		found = append(found, pair...)
	}
	return found, nil
}

func readHeader(files vfs.FS, name string) (fileHeader, headerState, error) {
	file, err := files.Open(name)
	if err != nil {
		return fileHeader{}, 0, err
	}
	defer file.Close()
	var data [fileHeaderSize]byte
	n, err := file.ReadAt(data[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return fileHeader{}, 0, err
	}
	header, state := parseHeader(data[:n])
	return header, state, nil
}

// FilesInUse returns the names of the journal's files that may have records. Unless a broker is running in the log directory,
// a crash has left them.
func FilesInUse(files vfs.FS, dir string) (names []string, err error) {
	found, err := findFiles(files, dir)
	for _, f := range found {
		names = append(names, path.Base(f.name))
	}
	return names, err
}

// NeedsReplay reports whether a log directory needs a replay before another program may use it.
func NeedsReplay(files vfs.FS, dir string) (bool, error) {
	found, err := findFiles(files, dir)
	return len(found) > 0 || keepsPreviousReleaseOut(files, dir), err
}

// CheckFormat returns a *LaterFormatError for a journal of a later release. It writes nothing, and ignores files that it cannot read.
func CheckFormat(files vfs.FS, dir string) error {
	found, _ := findFiles(files, dir)
	return checkFormats(found)
}

// checkFormats rejects a journal whose records this release would lose.
func checkFormats(found []foundFile) error {
	for _, f := range found {
		if f.state == headerOfLaterFormat {
			return &format.LaterFormatError{
				File: f.name, Format: "a later format",
				Way: "run `gregor journal replay` with that release. To start without the acknowledged records that only the journal has, remove the file",
			}
		}
	}
	return nil
}

// Summary is what a first reading of the journal has found. It keeps no records, so its size depends only on the number of logs and
// of truncations.
type Summary struct {
	fs    vfs.FS
	found []foundFile
	// replayed are the files that count.
	replayed []foundFile
	logs     map[format.LogID]*summarizedLog
	// Bytes is the size of all batches.
	Bytes int64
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

// Summarize reads the journal that a crash has left.
func (j *Journal) Summarize(log zerolog.Logger) (*Summary, error) {
	found, err := findFiles(j.opts.Dir.FS, j.opts.Dir.Path)
	if err != nil {
		return nil, err
	}
	if err := checkFormats(found); err != nil { // CheckFormats could not read the file
		return nil, err
	}
	s := &Summary{fs: j.opts.Dir.FS, found: found, logs: map[format.LogID]*summarizedLog{}, damaged: map[string]bool{}}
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
	if err := s.eachEntry(func(n int, e Entry) error { s.note(n, e); return nil }); err != nil {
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

// Read reads the journal again. use gets each entry, and the offset from which later entries replace its records.
func (s *Summary) Read(use func(e Entry, truncatedTo int64) error) error {
	return s.eachEntry(func(n int, e Entry) error { return use(e, s.logs[e.Key].truncationAfter(n)) })
}

// eachEntry reads the entries in their order, and numbers them.
func (s *Summary) eachEntry(use func(n int, e Entry) error) error {
	n := 0
	for _, f := range s.replayed {
		err := s.readFile(f, func(round []byte) error {
			for e := range entriesOf(round) {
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

func (s *Summary) readFile(f foundFile, use func(round []byte) error) error {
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

func (s *Summary) note(n int, e Entry) {
	s.Bytes += int64(len(e.records))
	l := s.logs[e.Key]
	if l == nil {
		l = new(summarizedLog)
		s.logs[e.Key] = l
	}
	if e.offset < l.end {
		for len(l.truncations) > 0 && l.truncations[len(l.truncations)-1].offset >= e.offset {
			l.truncations = l.truncations[:len(l.truncations)-1]
		}
		l.end, l.truncations = e.offset, append(l.truncations, summarizedTruncation{n, e.offset})
	}
	for _, b := range e.Batches() {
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

// EndOf returns where a log ends according to the journal, or 0.
func (s *Summary) EndOf(key format.LogID) int64 {
	if summarized := s.logs[key]; summarized != nil {
		return summarized.end
	}
	return 0
}

// TakeOver prepares the files that the start has found for new rounds. The periodic task erases their records.
func (j *Journal) TakeOver(s *Summary) error {
	erased := j.cleanShutdown && len(s.found) == 0 && !keepsPreviousReleaseOut(j.opts.Dir.FS, j.opts.Dir.Path)
	for i := range j.files {
		if err := j.files[i].find(j.opts.Dir.FS, erased); err != nil {
			return err
		}
	}
	for _, f := range j.olderFirst(s.found) {
		if err := f.invalidateFound(j.opts.Dir.FS); err != nil {
			return fmt.Errorf("take the journal out of use: %w", err)
		}
	}
	for i := range j.files {
		if f := &j.files[i]; f.size > 0 && !f.reusable {
			if err := f.remove(j.opts.Dir.FS); err != nil {
				return fmt.Errorf("remove the journal: %w", err)
			}
		}
	}
	j.marked.Store(false)
	return nil
}

// olderFirst returns the files that a power cut could leave in use. A newer file may have a truncation of an older file's records. A file that
// looks unused counts as the oldest, because its release may have ended before the fsync.
func (j *Journal) olderFirst(found []foundFile) (files []*journalFile) {
	for i := range j.files {
		if f := &j.files[i]; f.used > 0 && !slices.ContainsFunc(found, func(other foundFile) bool { return other.name == f.name }) {
			files = append(files, f)
		}
	}
	for _, other := range found {
		f := &journalFile{name: other.name}
		if i := slices.Index(Files[:], path.Base(other.name)); i >= 0 {
			f = &j.files[i]
		}
		files = append(files, f)
	}
	return files
}
