package overlay

const (
	journalDoc = "design/storage.md"
	lostOnDisk = "^P20 lost on disk"
)

// Journal each take away a step by which a committed record becomes durable, or stays so.
var Journal = []Fault{
	{"round-is-not-synced", journalDoc, lostOnDisk, "", []edit{{
		"storage/journal/file.go", "if err := vfs.WriteDurably(f.file, pages, f.end); err != nil {",
		"write := vfs.WriteDurably; if PLANTED { write = func(f vfs.File, p []byte, off int64) error { return vfs.WriteFull(f, p, off) } }; " +
			"if err := write(f.file, pages, f.end); err != nil {",
	}}},
	{"file-is-released-without-a-flush", journalDoc, lostOnDisk, "", []edit{after("storage/journal", "func (j *Journal) syncLogs(journaled []journaledLog) error {", "return nil")}},
	{"truncation-writes-no-entry", journalDoc, "^P20 journal", "", []edit{after("storage/journal", "func (j *Journal) HasRecordsFrom(key format.LogID, offset int64) bool {", "return false")}},
	{"journal-is-not-replayed", journalDoc, lostOnDisk, "", []edit{after("storage", "func appendJournaled(s *journal.Summary, logs map[format.LogID][]*Log) error {", "return nil")}},
	{"start-removes-journal-without-a-flush", journalDoc, lostOnDisk + "|^P3 lost-write", "", []edit{
		{"storage/journal_replay.go", "return l.Flush()", "if PLANTED { return nil }; return l.Flush()"},
	}},
	{"commit-does-not-wait-for-the-sync", journalDoc, "^P20 not on disk", "", []edit{
		{"replication/durable.go", "return min(durable, l.logEnd)", "if PLANTED { return l.logEnd }; return min(durable, l.logEnd)"},
	}},
	{"new-leader-does-not-sync", journalDoc, "^P20 not on disk|^P3 lost-write", "", []edit{
		after("replication", "func (l *leadership) committableEnd() int64 {", "if l.watermark.Load() >= l.logEnd { return l.logEnd }"),
	}},
	{"purge-is-not-synced", "storage/logdir/start_notes.go", "^P17 purges stay", "", []edit{after("storage", "func (l *Log) SyncStart() error {", "return nil")}},
}
