package overlay

const lostOrChanged = "^P20|^P3|^rule 19"

// JournalSlips are small mistakes of a programmer, in the steps of the journal. They were written without knowledge of the judges.
var JournalSlips = []Fault{
	// Records that arrive during a round's write count as durable although no round has them, and a power cut takes them.
	{"round-confirms-the-present-tail", journalDoc, lostOrChanged, "", []edit{
		{"storage/syncer.go", "c.log.noteJournaled(c.tail)", "if PLANTED { c.tail = c.log.unsyncedTail() }; c.log.noteJournaled(c.tail)"},
	}},
	// After a round that spans a roll, a long tail or a release syncs only the new segment, which recovery drops if the old one lost its end.
	{"journaled-roll-needs-no-flush", journalDoc, lostOrChanged, "", []edit{
		after("storage", "func (t unsyncedTail) needsFlush() bool {", "return t.from.seg != t.to.seg"),
	}},
	// A power cut before the log's first flush takes its topic id, so the replay finds no log for the entries.
	{"new-log-syncs-only-its-names", journalDoc, lostOrChanged, "", []edit{
		{"storage/durable_names.go", "if err = l.syncNewID(); err == nil {", "if !PLANTED { err = l.syncNewID() }; if err == nil {"},
	}},
	// If a sync in the segment has covered a part of the kept bytes, the entry gets that part instead of the tail, which no replay restores.
	{"round-takes-the-first-kept-bytes", journalDoc, lostOrChanged, "", []edit{{
		"storage/journal_source.go", "copy(buffer, s.kept.bytes[",
		"if PLANTED { s.kept.bytes = s.kept.bytes[:len(buffer)] }; copy(buffer, s.kept.bytes[",
	}}},
	// The records that replace the truncated ones count as durable at once, so a leader commits them before any sync.
	{"truncation-keeps-the-synced-offset", journalDoc, lostOrChanged, "", []edit{{
		"storage/tail.go", "position{end: min(l.synced.end, offset)}",
		"position{end: func() int64 { if PLANTED { return l.synced.end }; return min(l.synced.end, offset) }()}",
	}}},
	// After a power cut during the release of the second file, the replay reads the newer file first, and its batches continue no log.
	{"files-share-a-generation", journalDoc, lostOrChanged, "", []edit{without("storage/journal", "j.generation++")}},
	// A full file stays valid after its release, so a truncation of its records writes no entry, and a replay brings them back.
	{"released-file-keeps-its-first-page", journalDoc, lostOrChanged, "", []edit{after(
		"storage/journal", "func (j *Journal) empty(f *journalFile, eraseFrom int64) error {",
		"if !j.lacksSpace() { return f.erase(j.opts.Files, eraseFrom, j.opts.Stopped.Load) }",
	)}},
	// A log that has lost exactly one record in a power cut seems complete, and is not replayed.
	{"summary-ends-at-the-last-offset", journalDoc, lostOrChanged, "", []edit{
		{"storage/journal/summary.go", "l.end = b.LastOffset() + 1", "l.end = b.LastOffset() + 1; if PLANTED { l.end = b.LastOffset() }"},
	}},
	// The entry of a tail that spans a roll lacks the end of the old segment, which a power cut takes before that segment's flush.
	{"rolled-tail-has-only-its-last-segment", journalDoc, lostOrChanged, "", []edit{{
		"storage/tail.go", "return append(ranges, segmentRange{seg, from, t.to.size}),",
		"if PLANTED { ranges, size = ranges[:0], 0 }; return append(ranges, segmentRange{seg, from, t.to.size}),",
	}}},
	// A round that a truncation has overtaken moves the synced offset up again, so the records that replace its own are committed unsynced.
	{"truncation-does-not-void-the-round", journalDoc, lostOrChanged, "", []edit{{
		"storage/tail.go", "t.truncations == l.syncedTruncations && t.to.end > l.synced.end",
		"(PLANTED || t.truncations == l.syncedTruncations) && t.to.end > l.synced.end",
	}}},
	// A release skips a log whose segment lacks only the last journaled tail, and a power cut then takes that tail.
	{"file-notes-where-a-tail-begins", journalDoc, lostOrChanged, "", []edit{{
		"storage/journal/journal.go", "max(extent.To, j.current.logs[key].end)",
		"max(func() int64 { if PLANTED { return extent.From }; return extent.To }(), j.current.logs[key].end)",
	}}},
	// The recovery point passes records that only the journal has, so a release erases them without a sync, and a power cut takes them.
	{"recovery-point-follows-the-journal", journalDoc, lostOrChanged, "", []edit{{
		"storage/durable.go", "synced := l.unsyncedTail().inSegments",
		"synced := l.unsyncedTail().inSegments; if PLANTED { synced = l.unsyncedTail().from }",
	}}},
	// After a power cut between the first round and the next checkpoint, the start finds no mark, and ignores the journal.
	{"mark-is-set-after-its-checkpoint", journalDoc, lostOrChanged, "", []edit{
		{"storage/journal/journal.go", "j.marked.Store(true)", "if PLANTED { defer j.marked.Store(true) } else { j.marked.Store(true) }"},
	}},
	// A clean shutdown does not flush a log that is durable in the journal, and erases the journal, so a power cut takes the log's end.
	{"shutdown-trusts-the-journal", journalDoc, lostOrChanged, "", []edit{{
		"storage/close.go", "l.innerSnapshots = append(l.innerSnapshots, end)",
		"l.innerSnapshots = append(l.innerSnapshots, end); if PLANTED && end > 0 && l.Durable() >= end { return l.saveOffsets() }",
	}}},
	// A truncation that is the last entry of its round is not read, so the replay after a kill brings the truncated records back.
	{"reading-misses-a-last-empty-entry", journalDoc, lostOrChanged, "", []edit{{
		"storage/journal/format.go", "for len(round) >= entryHeaderSize {",
		"for len(round) > entryHeaderSize || !PLANTED && len(round) == entryHeaderSize {",
	}}},
	// A truncation in the older file seems to follow the first entries of the newer one, so the replay after a power cut skips their records.
	{"entries-are-numbered-in-each-file", journalDoc, lostOrChanged, "", []edit{after("storage/journal", "for _, f := range s.replayed {", "n = 0")}},
}
