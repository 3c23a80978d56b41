package journal

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/storage/space"
)

const (
	// releaseSyncsAtOnce lets the fsyncs share the commits of the file system. A round queues behind at most that many writes.
	releaseSyncsAtOnce = 8
	// hurriedSyncsAtOnce applies once the current file is half full.
	hurriedSyncsAtOnce = 32
)

// EraseInterval is the period of Journal.Erase.
const EraseInterval = time.Minute

// leaveFullFile goes on with the other file, if that has been released. Under writing.
func (j *Journal) leaveFullFile() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.other.releasing || j.other.end > 0 {
		return
	}
	full := j.current
	j.switchFiles()
	full.releasing = true
	j.releases.Go(func() { j.release(full, full.end) })
}

func (j *Journal) switchFiles() {
	j.current, j.other = j.other, j.current
	j.generation++
	j.fillsUp.Store(false)
}

// release syncs the logs of a file in their segments, takes the file out of use, and erases it from a position on. If that finds no space
// or no descriptor, the next call of Erase tries again.
func (j *Journal) release(f *journalFile, eraseFrom int64) {
	j.mu.Lock()
	logs := slices.Collect(maps.Values(f.logs))
	j.mu.Unlock()
	err := j.syncLogs(logs)
	if err == nil {
		if err = j.empty(f, eraseFrom); err != nil {
			_ = j.opts.Dir.Fail(err)
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if f.releasing = false; err == nil {
		f.end = 0
		clear(f.logs)
	}
}

func (j *Journal) empty(f *journalFile, eraseFrom int64) error {
	if j.lacksSpace() {
		return f.remove(j.opts.Files)
	}
	if err := f.invalidate(j.opts.Files); err != nil {
		return err
	}
	return f.erase(j.opts.Files, eraseFrom, j.opts.Stopped.Load) // a clean shutdown erases the rest
}

func (j *Journal) syncLogs(journaled []journaledLog) error {
	var logs []Log
	for _, in := range journaled {
		if in.end > in.log.DurableInSegments() {
			logs = append(logs, in.log)
		}
	}
	syncLog := func(_ context.Context, l Log) error { return l.SyncSegments(j.fillsUp.Load) }
	for len(logs) > 0 {
		atOnce := releaseSyncsAtOnce
		if j.fillsUp.Load() {
			atOnce = hurriedSyncsAtOnce
		}
		next := logs[:min(atOnce, len(logs))]
		if err := overlap.UntilError(context.Background(), atOnce, next, syncLog); err != nil {
			return err
		}
		logs = logs[len(next):]
	}
	return nil
}

// Erase is the periodic task that releases one file, and overwrites all of it with zeros. So the journal keeps no record for longer than
// three periods, whatever has deleted that record in its log.
func (j *Journal) Erase() {
	j.writing.Lock()
	overwritten := j.generation-j.erasedGeneration > 3 // by the rounds since the last call, in both files
	j.erasedGeneration = j.generation
	j.writing.Unlock()
	if !overwritten {
		j.releaseOne(func(f *journalFile) bool { return f.used > 0 })
	}
}

// releaseOne releases the older file, unless a release is running or neither file needs one.
func (j *Journal) releaseOne(needsRelease func(*journalFile) bool) {
	if f := j.beginRelease(needsRelease); f != nil {
		j.release(f, 0)
	}
}

func (j *Journal) beginRelease(needsRelease func(*journalFile) bool) *journalFile {
	j.writing.Lock()
	defer j.writing.Unlock()
	j.mu.Lock()
	defer j.mu.Unlock()
	switch {
	case j.opts.Dir.Err() != nil, j.other.releasing, !needsRelease(j.other) && !needsRelease(j.current):
		return nil
	case j.other.end == 0: // otherwise its last release has failed
		j.switchFiles()
	}
	j.other.releasing = true
	return j.other
}

// Retire ends the use of a journal whose logs have been flushed. The files stay for the next start, with only zeros, because growing them
// again would slow that start's first minutes. If ctx ends before they are erased, they are removed.
func (j *Journal) Retire(ctx context.Context) error {
	return j.end(func(f *journalFile) error {
		err := f.invalidate(j.opts.Dir.FS)
		if err == nil && !j.lacksSpace() {
			err = f.erase(j.opts.Dir.FS, 0, func() bool { return ctx.Err() != nil })
		}
		if space.Lacking(err) || err == nil && f.used > 0 {
			err = f.remove(j.opts.Dir.FS)
		}
		return err
	})
}

// Remove is Retire without keeping the files.
func (j *Journal) Remove() error {
	return j.end(func(f *journalFile) error { return f.remove(j.opts.Dir.FS) })
}

func (j *Journal) end(empty func(*journalFile) error) error {
	j.Close()
	defer j.Close()
	// The older file goes first, because the newer one may have a truncation of its records.
	for _, f := range []*journalFile{j.other, j.current} {
		if err := empty(f); err != nil {
			return fmt.Errorf("erase the journal: %w", err)
		}
	}
	j.marked.Store(false)
	return letPreviousReleaseIn(j.opts.Dir.FS, j.opts.Dir.Path)
}
