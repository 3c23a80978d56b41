// Package storage keeps partitions on disk, in Apache Kafka's own file format. Kafka's
// DumpLogSegments reads the files, and operators can treat the directories as they treat Kafka's.
//
// A [Manager] owns the log directories (log.dirs), and one [Log] for each partition replica in them.
// Higher layers append batches to a Log, read byte ranges from it, and tell it the high watermark.
//
// The comments of this package use these terms:
//
//   - Data is durable when it has been synced, so that it survives a power cut.
//   - A segment is sealed when it has been rolled, and gets no more appends.
//   - Housekeeping is the work on a log that an append does not wait for, such as writing indexes,
//     syncing, and sealing segments.
//   - A stray log, or stray, is a directory with the suffix -stray. It has a whole log or a log's
//     tail that the broker has set aside instead of deleting it.
//   - A [Slice] is a byte range of a segment file that a read has returned.
//
// # Packages and source files
//
// The packages below this one do not know Log or Manager:
//
//	journal, cleaner     make short tails durable; choose the logs to compact, and the records that stay
//	logdir, space        the files of a log directory that belong to no log; its free space
//	validate, inflate    check a batch; decompress it within a limit
//	producers, index     a log's producers and transactions; the indexes of a segment
//	logfile, format      read a .log file; name and encode the small files
//	logconfig, vfs       the settings of a log; the file system
//
// In this package, begin with log.go and segment.go, then follow a batch through append.go and read.go.
//
//	all logs           manager.go load.go background.go close.go; lifecycle.go and freednames.go create and delete logs
//	a log directory    dir*.go stamp.go; space.go for a full disk
//	segments           log.go segment*.go roll.go flush.go hardlink.go
//	writes             check.go append.go
//	syncs              durable*.go syncer.go tail.go writeback.go; journal_source.go serves the journal
//	reads              read*.go slice.go lookup.go waiting.go; seek.go and index_rebuilt.go find a position
//	producers          producers.go snapshot_active.go transactions.go aborted.go
//	stored offsets     epochs.go logstart.go savedoffsets.go
//	removing records   retention.go age.go truncate*.go; copied.go keeps what the bucket lacks
//	compaction         cleaner_source.go serves the cleaner; cleanable.go plans a clean, and compact*.go do it; removals.go
//	loading, recovery  recover*.go replay.go journal_replay.go interrupted.go unmounted.go
//	moves              move*.go take a log to another directory, and startup_moves.go resolves a move after a crash
//	a restore          draft.go
//
// # On disk
//
//	data/                                       one of log.dirs
//	  .lock                                     flock'ed while a broker uses the directory
//	  meta.properties                           version=1, cluster.id, node.id, directory.id
//	  gregor.stamp                              the last broker epoch and controller write that the
//	                                            directory has seen (format/stamp.go)
//	  gregor.processes                          ids of the last processes that used the directory,
//	                                            so that the broker knows them to be dead (logdir)
//	  gregor.journal.a, gregor.journal.b        copies of the logs' newest records; only zeros after a
//	                                            clean shutdown (journal/format.go)
//	  gregor.journal.0/                         while those may have records (journal/previous_release.go)
//	  .reserve                                  space that is released when the disk is full
//	                                            (space/reserve_file.go)
//	  .kafka_cleanshutdown                      {"version":0,"brokerEpoch":7,"directories":[<ids>]}
//	                                            with all ids and a digest of the logs; only between a
//	                                            clean shutdown and the next start
//	  recovery-point-offset-checkpoint          per log: everything below is durable, and
//	                                            recovery need not read it
//	  log-start-offset-checkpoint               per log, where it is not the first segment's base
//	  gregor.log-starts                         log starts that DeleteRecords has raised, with their
//	                                            leader epochs; until a clean shutdown (logdir)
//	  replication-offset-checkpoint             per log: the high watermark
//	  cleaner-offset-checkpoint                 per compacted log: everything below was cleaned
//	  orders-0/                                 <topic>-<partition>
//	    partition.metadata                      version: 0, topic_id
//	    leader-epoch-checkpoint                 where each leader epoch began
//	    gregor.compaction                       what compaction has done to the log (cleaner/state_file.go)
//	    gregor.offsets                          log start and high watermark, for a log that leaves
//	                                            the directory (savedoffsets.go)
//	    00000000000000000000.log                batches, in order, with offsets from 0 on
//	    00000000000000000000.index              offset -> position in the .log
//	    00000000000000000000.timeindex          timestamp -> offset
//	    00000000000000000000.txnindex           transactions whose abort marker is in the .log;
//	                                            only if there are any
//	    00000000000000368769.log                the next segment, named after its first offset
//	    00000000000000368769.snapshot           the producers as of offset 368769
//	    00000000000000401523.snapshot           the same inside a segment (snapshot_active.go)
//	    00000000000000000002.next               an empty file that will be a segment; see below
//	    00000000000000000000.log.deleted        out of service, kept for file.delete.delay.ms
//	    moved-to, moved-from                    the directory that the log moves to, or came from;
//	                                            only at the end of a move (move.go)
//	  orders-1.18f0...-delete/                  a deleted partition, kept for file.delete.delay.ms
//	  orders-3.5be1...-draft/                   a log that a restore is building (draft.go)
//	  orders-3.18f0...-stray/                   records that were set aside (dir_stray.go)
//	  orders-2.5c1d...-future/                  copy of a log moving here from another directory
//
// A .log file is a sequence of record batches of version 2, as package protocol describes them. Each
// batch has the bytes that the producer sent, except for the base offset and the leader epoch:
//
//	position 0             4242                    8000           size
//	| batch 0..9          | batch 10..24          | batch 25..25  |
//	  ^                     ^
//	  |                     '- .index entry (24, 4242): the batch at 4242 ends with offset 24
//	  '- first batch: no entry, a search begins here
//
// The other files have these formats:
//
//   - An entry of the .index has 8 bytes: the last offset of a batch relative to the segment's base
//     offset (int32), and the position of that batch (int32). The first batch after each
//     index.interval.bytes gets an entry.
//   - An entry of the .timeindex has 12 bytes: the greatest timestamp of the segment so far (int64), and
//     the relative last offset of the batch with that timestamp (int32). If the timestamp has grown, an
//     entry is added with each entry of the .index, with each snapshot, and when the segment is sealed.
//   - An entry of the .txnindex has 34 bytes (index/aborted.go).
//   - A .snapshot has a checksum, and entries of 50 bytes (producers/snapshot.go).
//   - A checkpoint is a text file with a version (0), the number of entries, and one entry on each line.
//
// A lookup searches the .index or the .timeindex in its file, and verifies the entry against the .log
// (seek.go).
//
// All other files of a log can be rebuilt from its .log files, with three exceptions:
//
//   - Only the .snapshot of the oldest segment has the producers of deleted segments.
//   - Without gregor.compaction, a follower that reaches an offset gap may have to copy the log again.
//   - Without gregor.offsets, a log that an operator has moved, or a stray log that an operator has put
//     back, serves its deleted records.
//
// # The life cycle of a segment
//
// The last segment is the active segment. Each append is one positional write at its end. Housekeeping
// writes the new index entries, and periodically syncs the segment and writes a producer snapshot.
//
// When the active segment is full, the log rolls to a file that was created in advance under a
// provisional name (<n>.next), so that the roll itself changes no directory. Housekeeping then renames
// that file, writes the indexes of the old segment, and syncs the old segment. It writes and syncs the
// producer snapshot at the new base offset, and advances the recovery point. From then on, the cache of
// open files may close the old segment and open it again as needed.
//
// With the setting preallocate, a new segment file has the full segment size and its blocks are reserved,
// unless the volume has no space for a whole segment. The file is truncated to its content when the
// segment is sealed or the log is closed.
//
// Retention, truncation and compaction take a segment out of service by renaming it (.deleted) or by
// replacing it. A replacement has the suffix .cleaned while it is written, and .swap when it is complete.
// compact.go describes which records stay, and compactswap.go the steps of the replacement. A Slice that
// is in use keeps its file open, and the file is closed when the last Slice is released. A file is never
// truncated below the end of such a Slice: truncate.go copies the file instead.
//
// A log file may have a hard link outside the log directory. Before the log truncates such a file or
// appends to it, the log makes its own copy (hardlink.go).
//
// # Recovery after a crash
//
// A clean shutdown writes the marker file .kafka_cleanshutdown. The next start removes the marker durably
// before it writes anything else, and then trusts the logs. It reads only the leader epoch checkpoint, the
// latest snapshot, the transaction index of the active segment, and that segment's batches from the last
// index entry on. If a log does not end at a snapshot, or its indexes reach further, the shutdown did not
// close that log, and the log is recovered (loadClean).
//
// Without the marker, every log is recovered: all batches from the last snapshot on are read and validated
// (recover_start.go). Two rules make it safe to begin there. A snapshot gets its final name only when the
// records, index entries and leader epochs below it are durable. And a snapshot is removed durably before
// any of that data changes.
//
// Recovery handles these cases:
//
//   - A write was torn, or reached the disk in part or out of order. The log is truncated at the first
//     batch with a wrong length, wrong offsets or a wrong CRC. All earlier batches stay, even if they were
//     never synced. If a crash does not explain the damage, the removed records go to a stray log
//     (loadState.needsStray).
//   - A write-back has failed, so batches are in the page cache only. See "Disk errors".
//   - Synced records are only in the journal. They are appended when the rest of the recovery has
//     found the log's end (journal_replay.go).
//   - Index entries above the snapshot are torn. They are dropped. If the remaining entries do not lead to
//     a batch that ends at the snapshot, recovery begins earlier.
//   - A segment was preallocated and not filled. Zeros follow its last batch, and nothing was lost.
//   - A segment has lost its end, but the next segment exists. The next segment does not begin where the
//     log ends, so it is removed with all later segments. Offset gaps below the recovery point come from
//     compaction, and are accepted. Therefore, code that replaces segments must first make the recovery
//     point durable. If the recovery point is lost, or the log was moved to another disk without it, the
//     cleaner's checkpoint and a snapshot at the base offset of any later segment prove that a gap is valid.
//   - The directory was emptied, or has an old copy of the log. The log then ends before the high watermark,
//     or not where it ended at the clean shutdown. The broker does not claim to have all its records
//     (Manager.PreviousBrokerEpoch).
//   - A roll was not finished, so the .next file has batches. Recovery names the file after its first batch.
//     That name would be wrong after an offset gap, which replicated batches may have, so an append after a
//     gap waits until the file has its final name. The name .next is durable before the file is used, so
//     that a segment cannot survive a crash without the segment before it.
//   - A segment was flushed and then rolled at the same offset, but the roll was not flushed. The segment's
//     indexes may be torn although the segment lies below the recovery point. In that case the snapshot at
//     that offset is missing, or the segment's files reach beyond that offset, and the segment is recovered
//     too.
//   - A truncation was interrupted. A truncation removes segments from the newest to the oldest, each
//     durably, so a prefix of the log remains. It first lowers the recovery point durably, because records
//     that are appended after the truncation would otherwise count as flushed. Committed records are durable
//     in a stray log before they leave the log (truncatecopy.go). A truncation below the log start offset
//     also lowers that offset first, so deleted records of the prefix are readable until the truncation is
//     repeated.
//   - Retention was interrupted. Retention removes segments from the oldest on, after it has made the
//     snapshot of the first remaining segment durable. The checkpoint of the log start offset is written once
//     a minute, so that offset may be lower after a power cut, and deleted records may then reappear.
//   - The log start offset was checkpointed, but records below it were lost. The log is left empty at that
//     offset, with the leader epoch of its last record (logdir).
//   - The log was emptied to start at another offset. The snapshots are removed durably before the new
//     segment is created, because the new log would otherwise have the producers of the old log.
//   - The replacement of segments was interrupted. A .cleaned file is removed, with each .swap file that
//     follows it. Any other .swap file replaces the segments that it covers. It does not cover a segment if
//     all records that were kept lie before that segment. Such a segment reappears unchanged, and is cleaned
//     again.
//   - A log is behind a symbolic link to a disk that is not mounted. The log's checkpoint entries stay, and
//     the first start that finds the log recovers it (unmounted.go).
//   - A log was being moved to another log directory. The copy is started again or removed. If the copy had
//     already replaced the log, both may exist, and the files moved-to and moved-from say which one is valid
//     (move.go, startup_moves.go).
//   - An index, a snapshot or a checkpoint is missing or corrupt. It is rebuilt during the load if the load
//     needs it, and otherwise at its first use. A missing .txnindex counts as empty, unless the .index is
//     missing too. Therefore, a .log file is removed before its .txnindex.
//
// # Disk errors
//
// If a write, an fsync or a rename fails, or a write is short, the write is undone if the disk allows that.
// The log directory goes offline until the process ends, every request to its logs gets KAFKA_STORAGE_ERROR,
// and it gets no marker of a clean shutdown. Nothing is retried, because Linux marks the dirty pages as clean
// after a failed fsync, so a second fsync succeeds. Reads still see such pages, so recovery reads past the page
// cache, and writes the batches above the recovery point again (recover_rewrite.go).
//
// If an operation other than fsync finds no space, the directory is full, but stays online (package space). Only an
// operation that cannot be repeated, such as a truncation, takes the directory offline when the reserve is
// used up.
//
// Everything below Log.Durable survives a power cut. All other appends that have returned survive the end of the process.
//
// # Goroutines and locks
//
// Between Start and Close, the Manager has one goroutine that schedules the periodic tasks, one goroutine for
// each running task (periodicTask in background.go), and log.cleaner.threads goroutines that clean compacted
// logs (package cleaner). A log directory has goroutines for its syncs while there are any (syncer.go). Everything
// else runs on the caller's goroutine.
//
// Log.mu serializes the appends to one log. It is held during one positional write, but never while a file is
// synced, created or renamed. The exception is truncation, which is rare and excludes appends anyway. A
// produced batch is validated, including its CRC and decompression, before the lock is taken. Reads hold no
// lock while they access a file.
//
// This is the lock order. A lock may be taken while the locks to its left are held:
//
//	Cleaner.resizing > Cleaner.mu > segment.mu
//	periodicTask.mu > logDir.changeMu > Log.housekeepingMu > Log.spareMu > Log.mu > segment.rebuilding > segment.mu
//	segment.mu > Index.mu, Aborted.mu, metaTimestamp.mu
//	Log.housekeepingMu > logDir.ckptMu > StartNotes.mu, Manager.mu
//	logDir.writingBack > segment.mu, Handle.syncing
//	Log.housekeepingMu > Journal.writing > Journal.mu, logDir.ckptMu
//	innermost, holding nothing else: Manager.mu, syncer.mu, the pacers' locks, Log.tailMu,
//	  Log.epochMu, background.mu, segmentCache.mu, Handle.mu
//
// Readers use immutable lists: Log.segs is replaced as a whole, and the end of the log (tail) changes
// atomically. A reader first opens the segment, and then reads the end of the log. A truncation first
// publishes the new end, and then looks for open readers. So either the reader sees the new end, or the
// truncation sees the reader.
package storage
