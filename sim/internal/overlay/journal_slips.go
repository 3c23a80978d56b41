package overlay

const lostOrChanged = "^P20|^P3"

// JournalSlips are small mistakes of a programmer, each in another step of the journal.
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
		{"storage/durable.go", "if err = l.syncNewID(); err == nil {", "if !PLANTED { err = l.syncNewID() }; if err == nil {"},
	}},
	// If a sync in the segment has covered a part of the kept bytes, the entry gets that part instead of the tail, which no replay restores.
	{"round-takes-the-first-kept-bytes", journalDoc, lostOrChanged, "", []edit{{
		"storage/journal.go", "j.round = append(round, kept.bytes[int64(kept.len())-size:]...)",
		"if PLANTED { kept.bytes = kept.bytes[:size] }; j.round = append(round, kept.bytes[int64(kept.len())-size:]...)",
	}}},
	// The records that replace the truncated ones count as durable at once, so a leader commits them before any sync.
	{"truncation-keeps-the-synced-offset", journalDoc, lostOrChanged, "", []edit{{
		"storage/tail_unsynced.go", "position{end: min(l.synced.end, offset)}",
		"position{end: func() int64 { if PLANTED { return l.synced.end }; return min(l.synced.end, offset) }()}",
	}}},
	// After a power cut during the release of the second file, the replay reads the newer file first, and its batches continue no log.
	{"files-share-a-generation", journalDoc, lostOrChanged, "", []edit{without("storage", "j.generation++")}},
	// A full file stays valid after its release, so a truncation of its records writes no entry, and a replay brings them back.
	{"released-file-keeps-its-first-page", journalDoc, lostOrChanged, "", []edit{after(
		"storage", "func (j *journal) empty(f *journalFile, eraseFrom int64) error {",
		"if !j.lacksSpace() { return f.erase(j.fs, eraseFrom, j.stopped.Load) }",
	)}},
	// A log that has lost exactly one record in a power cut seems complete, and is not replayed.
	{"summary-ends-at-the-last-offset", journalDoc, lostOrChanged, "", []edit{
		{"storage/journal_summary.go", "l.end = b.LastOffset() + 1", "l.end = b.LastOffset() + 1; if PLANTED { l.end = b.LastOffset() }"},
	}},
}
