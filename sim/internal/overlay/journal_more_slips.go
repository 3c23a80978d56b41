package overlay

// MoreJournalSlips are further small mistakes of a programmer, each in another step of the journal.
var MoreJournalSlips = []Fault{
	// The entry of a tail that spans a roll lacks the end of the old segment, which a power cut takes before that segment's flush.
	{"rolled-tail-has-only-its-last-segment", journalDoc, lostOrChanged, "", []edit{{
		"storage/tail_unsynced.go", "return append(ranges, segmentRange{seg, from, t.to.size}),",
		"if PLANTED { ranges, size = ranges[:0], 0 }; return append(ranges, segmentRange{seg, from, t.to.size}),",
	}}},
	// A round that a truncation has overtaken moves the synced offset up again, so the records that replace its own are committed unsynced.
	{"truncation-does-not-void-the-round", journalDoc, lostOrChanged, "", []edit{{
		"storage/tail_unsynced.go", "t.truncations == l.syncedTruncations && t.to.end > l.synced.end",
		"(PLANTED || t.truncations == l.syncedTruncations) && t.to.end > l.synced.end",
	}}},
	// A release skips a log whose segment lacks only the last journaled tail, and a power cut then takes that tail.
	{"file-notes-where-a-tail-begins", journalDoc, lostOrChanged, "", []edit{{
		"storage/journal.go", "max(tail.to.end, j.current.logs[key].end)",
		"max(func() int64 { if PLANTED { return tail.from.end }; return tail.to.end }(), j.current.logs[key].end)",
	}}},
	// The recovery point passes records that only the journal has, so a release erases them without a sync, and a power cut takes them.
	{"recovery-point-follows-the-journal", journalDoc, lostOrChanged, "", []edit{{
		"storage/durable.go", "synced := l.unsyncedTail().inSegments",
		"synced := l.unsyncedTail().inSegments; if PLANTED { synced = l.unsyncedTail().from }",
	}}},
	// After a power cut between the first round and the next checkpoint, the start finds no mark, and ignores the journal.
	{"mark-is-set-after-its-checkpoint", journalDoc, lostOrChanged, "", []edit{
		{"storage/journal.go", "j.marked.Store(true)", "if PLANTED { defer j.marked.Store(true) } else { j.marked.Store(true) }"},
	}},
	// A clean shutdown does not flush a log that is durable in the journal, and erases the journal, so a power cut takes the log's end.
	{"shutdown-trusts-the-journal", journalDoc, lostOrChanged, "", []edit{{
		"storage/close.go", "l.innerSnapshots = append(l.innerSnapshots, end)",
		"l.innerSnapshots = append(l.innerSnapshots, end); if PLANTED && end > 0 && l.Durable() >= end { return l.saveOffsets() }",
	}}},
	// A truncation that is the last entry of its round is not read, so the replay after a kill brings the truncated records back.
	{"reading-misses-a-last-empty-entry", journalDoc, lostOrChanged, "", []edit{{
		"storage/journal_format.go", "for len(round) >= journalEntryHeader {",
		"for len(round) > journalEntryHeader || !PLANTED && len(round) == journalEntryHeader {",
	}}},
	// A truncation in the older file seems to follow the first entries of the newer one, so the replay after a power cut skips their records.
	{"entries-are-numbered-in-each-file", journalDoc, lostOrChanged, "", []edit{after("storage", "for _, f := range s.replayed {", "n = 0")}},
}
