package overlay

// Bucket each take away a rule of backups or of tiered storage. Only seeds with a bucket can find them.
var Bucket = []Fault{
	{"no-hold", "rule T6", "^T6", "./replication TestHoldStopsCommitsAndKeepsTheirOffsets", []edit{
		after("replication", "func (l *leadership) unlessHeld(mark int64) int64 {", "return mark"),
	}},
	{"log-start-read-after-the-hold", "rule T6", "^T6: .* was purged|P22 ", "./backup TestRecordsThatAreDeletedAfterTheHoldStayInTheRestorePoint", []edit{
		after(backup, "start := min(p.Start, p.Offset)", "start = min(p.log.LogStartOffset(), p.Offset)"),
	}},
	{"local-retention-passes-the-bucket", "rule T2", "^T2", "./replication/tier TestLocalRetentionDeletesOnlyWhatTheBucketHas", []edit{
		after("storage", "func (l *Log) deletableBelow(logEnd int64) int64 {", "return logEnd"),
	}},
	{"t3-by-log-end", "rule T3", "^T[13]|T6: no complete|^P1 |^P19 |" + lost, "./replication/tier TestABackupIsMadeAgain", []edit{
		after("replication", "func continues(log *storage.Log, key *metadata.Tier) bool {",
			"return log.LatestEpoch() > key.Epoch || log.LatestEpoch() == key.Epoch && log.LogEndOffset() >= key.End"),
	}},
	{"cleanup-spares-only-the-newest-point", "rule T4", "^T4: .*/topics/", "./backup TestCleanupKeepsAnObjectThatOnlyAnOlderRestorePointNeeds", []edit{
		after(backup, "for _, img := range []*metadata.Image{base.image, newest.image, now} {", "if img == base.image { continue }"),
	}},
	{"cleanup-takes-bundles-of-kept-points", "rule T4", "^T4: .*/bundles/", "", []edit{
		after(backup, "g.needed[bundlesFolder(g.cluster)+b.name()] = true\n\t}", "g.bundlesBelow = newest.floor()"),
	}},
	{"lost-bundles-go-unnoticed", "rule T4", "T4: .* the lost object .*/bundles/", "./backup TestALostBundleIsReportedAndReplaced", []edit{
		after(backup, "func (t *term) replaceBundles(p *Point, lost []Bundle) {", "return"),
	}},
	{"lost-objects-go-unnoticed", "rule T4", "T4: .* the lost object .*/topics/", "./backup TestAPartitionThatHasLostAnObjectIsCopiedAgain", []edit{
		after(backup, "func (t *term) tellLeader(ctx context.Context, l loss) error {", "return nil"),
	}},
	{"no-deputy", "rule T6", "^T6: .* cannot use the bucket", "./tests/cluster TestAnotherBrokerReplacesACoordinatorThatHasNoBucket", []edit{
		after(backup, "func (s *Service) replaceCoordinator(ctx context.Context, before *metadata.Image) error {", "return nil"),
	}},
	{"points-expire-early", "rule T4", "^T4: .*/points/", "./backup TestAWrongTimeNeitherEndsNorHastensTheExpiry", []edit{
		after(backup, "listed []Listed, keep time.Duration) int {", "keep /= 3"),
	}},
	{"pending-taken-for-the-end", "cold reads", lost, "./replication/tier TestColdReadIsPendingAndThenComplete", []edit{
		after("replication", "slice, aborted, err = p.cold().Read(cold, offset, maxBytes, upTo, minOneBatch)",
			"if IsPending(err) { offset = log.LogStartOffset(); continue }"),
	}},
}

const backup = "backup"
