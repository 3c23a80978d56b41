package storage

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/journal"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/space"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// openDirs opens the directories and loads their logs. An error of a directory takes that one offline; what is returned
// must keep the broker from starting.
func (m *Manager) openDirs(spaces []*space.Dir) error {
	if err := CheckFormats(m.opts.FS, m.opts.Dirs...); err != nil {
		return err
	}
	for i, name := range m.opts.Dirs {
		d, err := m.openDir(name, spaces[i])
		var fatal *fatalError
		if errors.As(err, &fatal) || errors.Is(err, vfs.ErrLocked) {
			return err
		}
		if err != nil {
			d = m.newDir(name, spaces[i])
			_ = d.fail(err) // told below
		}
		m.dirs = append(m.dirs, d)
	}
	m.noteSiblings()
	entries := map[*logDir][]vfs.Info{}
	for _, d := range m.dirs {
		if d.err() != nil {
			continue
		}
		var err error
		if entries[d], err = d.fs.List(d.path); err != nil {
			_ = d.fail(err) // told below
			continue
		}
		m.readCheckpoints(d)
	}
	m.findUnmounted(entries)
	var fatal *fatalError
	if err := m.resolveMoves(entries); errors.As(err, &fatal) {
		return err
	}
	m.prepareDirs(func(d *logDir) error { return m.loadDir(d, entries[d]) })
	lowest := m.Stamp().BrokerEpoch
	m.prepareDirs(func(d *logDir) error { return m.inheritLowestStamp(d, lowest) })
	m.prepareDirs(m.correctCheckpoints)
	var errs []error
	for _, d := range m.dirs {
		if err := d.err(); err != nil {
			errs = append(errs, err)
		}
	}
	if len(errs) == len(m.dirs) {
		return errors.Join(errs...)
	}
	return nil
}

// CheckFormats returns a *LaterFormatError if any of the directories has a file in a later format. It writes nothing and takes no lock,
// so call it before the first write to any directory of the node. A file that is missing, damaged or unreadable is left to Open.
func CheckFormats(files vfs.FS, dirs ...string) error {
	for _, dir := range dirs {
		if _, _, err := logdir.ReadProperties(files, dir); format.IsLaterFormat(err) {
			return err
		}
		if err := journal.CheckFormat(files, dir); err != nil {
			return err
		}
	}
	return nil
}

// prepareDirs runs a step of the start on each usable directory, and takes a directory offline if the step fails there.
func (m *Manager) prepareDirs(step func(*logDir) error) {
	for _, d := range m.dirs {
		if d.err() != nil {
			continue
		}
		if err := step(d); err != nil {
			_ = d.fail(err) // told by openDirs
			m.dropLogs(d)
		}
	}
}

// dropLogs forgets the logs of a directory that failed while they were loaded: some have no id or no segments yet. It is
// then like a directory that could not be opened at all.
func (m *Manager) dropLogs(d *logDir) {
	maps.DeleteFunc(m.logs, func(_ TopicPartition, l *Log) bool { return l.dir == d })
	d.logs, d.clean = 0, false
	clear(d.written)
}

// noteMissing looks for logs that were there when the broker stopped and are not any more, which have become as short as a
// log can be. One that was moved to another directory is there, if it has all that it had. After a clean shutdown, compareDigest
// reports an unmounted log, and does so only once.
func (m *Manager) noteMissing() {
	for _, d := range m.dirs {
		for tp, hw := range d.written[format.HighWatermarkFile] {
			l := m.logs[tp]
			if hw == 0 || !d.clean && d.deleted[tp.String()] || d.clean && d.unmounted[tp] || l != nil && (l.dir == d || l.LogEndOffset() >= hw) {
				continue
			}
			m.opts.Log.Warn().Str("dir", d.path).Stringer("log", tp).Int64("high_watermark", hw).Msg("a log is missing or has lost records")
			m.shortened.Store(true)
		}
	}
}

// fatalError is one that must keep the broker from starting, whatever the other directories hold.
type fatalError struct{ error }

func (e *fatalError) Unwrap() error { return e.error }

func (m *Manager) readCheckpoints(d *logDir) {
	for _, file := range []string{format.RecoveryPointFile, format.LogStartFile, format.HighWatermarkFile, format.CleanerFile} {
		offsets, err := format.ReadOffsets(d.fs, path.Join(d.path, file))
		if err != nil {
			// Without it recovery reads more, or records deleted before are there again; nothing is lost.
			m.opts.Log.Warn().Err(err).Msg("cannot read a checkpoint")
		}
		d.written[file] = offsets
	}
	d.journal.FindMark(d.written[format.RecoveryPointFile], d.clean)
}

// loadDir loads the logs that were found in a directory, several at a time.
func (m *Manager) loadDir(d *logDir, entries []vfs.Info) error {
	ckpt := maps.Clone(d.written)
	slots, err := d.startNotes.Open(d.clean)
	if err != nil {
		m.opts.Log.Warn().Err(err).Msg("cannot read the latest log starts; deleted records may be readable again")
	}
	noted := map[format.LogID]format.StartNote{}
	for _, n := range slots {
		noted[n.LogID] = n
	}
	started := m.opts.Now()
	journaled, err := d.journal.Summarize(m.opts.Log)
	if err != nil {
		return err
	}
	var load []*Log
	d.deleted = map[string]bool{}
	for _, e := range entries {
		log, suffix, ok := format.ParseAside(e.Name)
		if ok && suffix != format.FutureDirSuffix {
			d.deleted[log] = true
		}
		if ok && suffix == format.DeleteDirSuffix && e.Dir {
			m.removeLater(d, path.Join(d.path, e.Name), started.Add(time.Duration(m.opts.Defaults.FileDeleteDelayMs)*time.Millisecond))
			continue
		}
		if ok && suffix == format.DraftDirSuffix && e.Dir {
			m.leftDrafts.Store(path.Join(d.path, e.Name), d)
		}
		if isStray(e) {
			m.noteStray(d, e.Name)
		}
		tp, ok := format.ParseLogDir(e.Name)
		if !e.Dir || !ok {
			continue
		}
		l := m.newLog(d, tp, m.opts.Defaults)
		l.linked = e.Link
		m.logs[tp] = l
		d.logs++
		load = append(load, l)
	}
	progress := reportLoading(m.opts.Log, d, len(load))
	defer progress.stop()
	err = parallel(m.opts.RecoveryThreads, load, func(l *Log) error {
		progress.begin(l)
		defer progress.end(l)
		if err := l.readID(); err != nil {
			return err
		}
		l.lostID = l.ID() == (TopicID{}) && ckpt[format.RecoveryPointFile][l.tp] > 0
		hw, haveHW := ckpt[format.HighWatermarkFile][l.tp]
		if !haveHW {
			hw = 0
		}
		if cleaned, ok := ckpt[format.CleanerFile][l.tp]; ok {
			l.cleaned.Store(cleaned)
		}
		err := l.load(loadState{
			clean: d.clean, recoveryPoint: ckpt[format.RecoveryPointFile][l.tp],
			logStart: ckpt[format.LogStartFile][l.tp], highWatermark: hw,
			cleaned: l.cleaned.Load(), noted: noted[l.noteKey()], journalEnd: journaled.EndOf(l.noteKey()),
		})
		if errors.Is(err, errNoLog) {
			m.passOver(l)
			return nil
		}
		if err != nil {
			return fmt.Errorf("load %s: %w", l.tp, err)
		}
		if d.clean && !haveHW { // an operator has put the log here
			l.mayBeCommitted = l.LogEndOffset()
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := d.replayJournal(journaled, load); err != nil {
		return err
	}
	if slices.ContainsFunc(load, func(l *Log) bool { return l.shortened }) {
		m.shortened.Store(true)
	}
	d.resumeStartNotes(slots, load)
	if len(load) > 0 {
		m.opts.Log.Info().Str("dir", d.path).Int("logs", len(load)).Bool("clean", d.clean).
			Dur("took", m.opts.Now().Sub(started)).Msg("loaded logs")
	}
	return nil
}

// correctCheckpoints writes the checkpoints again that are ahead of a log, which a crash or an operator has made shorter.
// After the next crash they would pass new records off as flushed, cleaned or deleted.
func (m *Manager) correctCheckpoints(d *logDir) error {
	for _, file := range []string{format.RecoveryPointFile, format.LogStartFile, format.CleanerFile} {
		stale := file == format.RecoveryPointFile && !d.clean
		for tp, offset := range d.written[file] {
			if l := m.logs[tp]; l != nil && l.dir == d && offset > l.LogEndOffset() {
				l.cleaned.Store(min(l.cleaned.Load(), l.LogEndOffset()))
				stale = true
			}
		}
		if !stale {
			continue
		}
		if err := m.checkpoint(d, file); err != nil {
			return err
		}
	}
	return nil
}

// passOver leaves a directory alone that is named like a log's and has none.
func (m *Manager) passOver(l *Log) {
	m.opts.Log.Info().Str("dir", l.path).Msg("a directory is named like a partition but holds no log; ignoring it")
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.logs, l.tp)
	l.dir.logs--
}

// progressInterval is how often a start that takes long reports which logs it reads.
const progressInterval = 5 * time.Second

// loadProgress logs how far the loading of one log directory has come. The broker serves nothing meanwhile, and an operator
// who sees no progress would kill the process, which starts the recovery again.
type loadProgress struct {
	quit     chan struct{}
	reporter sync.WaitGroup

	mu      sync.Mutex
	loading []*Log
	loaded  int
}

// reportLoading reports until stop is called. total is the number of logs in the directory.
func reportLoading(log zerolog.Logger, d *logDir, total int) *loadProgress {
	p := &loadProgress{quit: make(chan struct{})}
	p.reporter.Go(func() {
		ticker := time.NewTicker(progressInterval)
		defer ticker.Stop()
		for {
			select {
			case <-p.quit:
				return
			case <-ticker.C:
				p.report(log, d, total)
			}
		}
	})
	return p
}

func (p *loadProgress) report(log zerolog.Logger, d *logDir, total int) {
	p.mu.Lock()
	loading, loaded := slices.Clone(p.loading), p.loaded
	p.mu.Unlock()
	for _, l := range loading {
		log.Info().Str("dir", d.path).Int("logs", total).Int("loaded", loaded).Bool("clean", d.clean).
			Stringer("log", l.tp).Int64("recovered_to", l.recoveredTo.Load()).Msg("still loading logs")
	}
}

func (p *loadProgress) begin(l *Log) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.loading = append(p.loading, l)
}

func (p *loadProgress) end(l *Log) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.loading = slices.DeleteFunc(p.loading, func(other *Log) bool { return other == l })
	p.loaded++
}

func (p *loadProgress) stop() {
	close(p.quit)
	p.reporter.Wait()
}
