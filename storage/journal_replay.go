package storage

import (
	"errors"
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
func (j *journal) findMark(recoveryPoints map[TopicPartition]int64) {
	_, marked := recoveryPoints[journalMark]
	j.outdated = j.dir.clean || len(recoveryPoints) > 0 && !marked
	j.marked.Store(!j.outdated)
}

// read returns the batches that a crash has left in the journal. It also makes the newer file the current one, for remove.
func (j *journal) read(log zerolog.Logger) (journaledBatches, error) {
	var files [2]parsedJournalFile
	for i := range files {
		data, err := readFile(j.dir.fs, j.files[i].name, mostJournalFileBytes)
		if err != nil && !errors.Is(err, errNotExist) && !isCorrupt(err) {
			return nil, err
		}
		if files[i] = parseJournalFile(data); files[i].damaged || isCorrupt(err) {
			log.Error().Str("file", j.files[i].name).
				Msg("the journal is damaged, so the newest records of some logs may be missing here; replicas copy them from their leaders")
		}
	}
	if files[0].generation < files[1].generation {
		j.current, j.other = j.other, j.current
	} else {
		slices.Reverse(files[:])
	}
	rounds := slices.Concat(files[0].rounds, files[1].rounds)
	if len(rounds) > 0 && j.outdated {
		log.Warn().Str("dir", j.dir.path).Msg("another program or release has used the log directory since its journal was written; ignoring the journal")
		return nil, nil //nolint:nilnil // no batches
	}
	batches := journaledBatches{}
	for _, round := range rounds {
		batches.addRound(round)
	}
	return batches, nil
}

// replayJournal appends the batches that continue the recovered log. So the journal need not know of rolls, compaction and retention.
func (l *Log) replayJournal(batches []journaledBatch) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	end, opts := l.tail.end, AppendOptions{Origin: Replication, Now: l.now()}
	for _, b := range batches {
		// An older epoch shows a batch whose truncation was in a damaged part of the journal.
		if b.after != l.tail.end || b.LeaderEpoch() >= 0 && b.LeaderEpoch() < l.EpochAt(l.tail.end-1) {
			continue
		}
		if err := l.prepareActive(); err != nil {
			return err
		}
		if err := l.write(b.Batch); err != nil {
			return err
		}
		l.takeIn(b.Batch, l.cfg.Load(), &opts)
	}
	if l.tail.end > end {
		l.closeActive()
		l.log.Info().Stringer("log", l.tp).Int64("from", end).Int64("log_end", l.tail.end).Msg("recovered records from the journal")
	}
	return nil
}

// endReplay flushes the logs that have batches in the journal, and removes it. After a crash of the process alone nothing was replayed,
// but the records may still be only in the page cache.
func (j *journal) endReplay(batches journaledBatches, loaded []*Log) error {
	logs := slices.DeleteFunc(slices.Clone(loaded), func(l *Log) bool { return len(batches[l.noteKey()]) == 0 || l.active == nil })
	if err := parallel(flushesAtOnce, logs, (*Log).Flush); err != nil {
		return err
	}
	return j.remove()
}

// HasJournal reports whether a log directory has a file of the journal. Unless a broker is running there, a crash has left the file.
func HasJournal(files vfs.FS, dir string) (bool, error) {
	for _, name := range journalPaths(dir) {
		if _, err := files.Stat(name); !errors.Is(err, errNotExist) {
			return err == nil, err
		}
	}
	return false, nil
}

// ReplayJournals moves the records of the journals into their logs, and removes the journals. It leaves the directories as a start does
// that is killed after it has loaded the logs. Close would write a marker of a clean shutdown and new high watermarks, although the crash
// may have taken the records that this broker had copied as a follower: the next start must still see the crash, and what it has cost.
func ReplayJournals(opts Options) error {
	m, err := Open(opts)
	if err != nil {
		return err
	}
	defer m.unlock()
	err = m.CheckpointLogStarts() // after a reboot, a release without a journal reads the purges only there
	for _, d := range m.dirs {
		err = errors.Join(err, d.err())
	}
	for _, l := range m.all() {
		l.shut()
	}
	return err
}
