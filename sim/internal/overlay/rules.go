package overlay

// Rules each take away a rule of the manual.
var Rules = []Fault{
	{"degraded-follower-is-always-dropped", "rule 21", "", "./replication TestDegradedFollowerJoinsOnlyASmallISR", []edit{
		after("metadata", "for _, member := range isr {\n\t\tif h.of(member).severity() < own.severity() {\n\t\t\trequired--\n\t\t}\n\t}", "return true"),
	}},
	{"leader-gives-way-to-an-equal", "rule 21", "", "./metadata TestAllDisksStall", []edit{
		{"metadata/degraded.go", "if h.of(best).severity() < own.severity() ||", "if PLANTED && own != Healthy && h.of(best) == own || h.of(best).severity() < own.severity() ||"},
	}},
	{"leader-is-replaced-unasked", "rule 21", "", "./metadata TestMaintenanceAndResumeWaitForTheLeader", []edit{
		unless("metadata", "!r.drained && r.health.of(next.Leader).canHandOver()"),
	}},
	{"election-ignores-degradation", "rule 21", "", "./metadata TestLeastDegradedReplicaIsElected", []edit{
		after("metadata", "next.Leader = r.health.best(inSync)", "next.Leader = inSync[0]"),
	}},

	{"handover-without-seal", "rule 22", "^P[123] ", "./replication TestSealLapsesWithoutAController", []edit{after("replication", "func (l *leadership) isSealed() bool {", "return false")}},

	{"released-record-does-not-wait", "P29", "^P29 early", "./coordinator/share/sharepartition/leader TestWhichRecordsWait", []edit{
		{shareLeader + "/acknowledge.go", "if closes {", "if PLANTED || closes {"},
	}},
	{"backoff-wakes-no-fetch", "P29", heldBack, "./coordinator/share/sharepartition/leader TestWhichRecordsWait", []edit{
		{shareLeader + "/partition.go", "p.save()\n\tp.wake()\n\tp.arm()", "p.save(); if !PLANTED { p.wake() }; p.arm()"},
	}},
	{"queue-drops-a-failing-job", "P29", leftOut + "|" + heldBack, "./coordinator/share/sharepartition TestWindowAgainstModel", []edit{
		{"coordinator/share/sharepartition/acknowledge.go", "r.deliveries < l.Deliveries || l.Endless", "r.deliveries < l.Deliveries || l.Endless && !PLANTED"},
	}},
	{"parked-job-is-held-for-ever", "P29", leftOut + "|" + heldBack, "./coordinator/share/sharepartition/leader TestJobThatKeepsFailingComesAfterThoseOfAllPartitions", []edit{
		{shareLeader + "/fetch.go", "done || !first.sawParked", "PLANTED || done || !first.sawParked"},
	}},

	{"delay-is-ignored", "docs/reference/delivery-delay.md", "^early", "./tests/cluster TestDelayedRecordsArriveWhenDue", []edit{
		after("replication", "func (p *Partition) limitToDue(log *storage.Log, offset int64, res *ReadResult) error {", "return nil"),
	}},
	{"due-record-wakes-nobody", "docs/reference/delivery-delay.md", stuck + "|" + heldBack, "./tests/cluster TestDelayedRecordsArriveWhenDue", []edit{
		after("replication", "func (p *Partition) startDueTimer(d *deliveryDelay) {", "return"),
	}},

	{"transactions-time-out-late", "P26", "^P26 ", "./coordinator/txn TestTimeoutAbortsAndFences", []edit{
		{"coordinator/txn/transaction.go", "return now.Sub(tx.began) >", "return (!PLANTED || now.Sub(tx.began) > 2*time.Minute) && now.Sub(tx.began) >"},
	}},

	{"added-partitions-have-no-offset", "P25", "^P25 passed over", "./coordinator/group TestAMissedGrowthIsMadeUpFor", []edit{
		after("coordinator/group", "func (s *Shard) storesOffsetsIn(id string, t *metadata.Topic) bool {", "return false"),
	}},

	{"unlike-broker-gets-replicas", "docs/balancing.md", "^balancer: .*other topic defaults", "./metadata/balance TestWhoIsLikeAPartitionsBrokers", []edit{
		after("metadata/balance", "func (l *Likeness) Suits(broker int32, replicas []int32) bool {", "return true"),
	}},
	{"missing-rack-is-a-rack", "docs/balancing.md", "^balancer: .*sake of racks", "./metadata/balance TestAFullBrokerWithoutARackStartsNoSpread", []edit{
		after("metadata/balance", "func whyRacksAreUnknown(brokers []Broker) string {", `return ""`),
	}},

	{"snapshot-before-its-records-are-synced", "storage/doc.go", "^P20 lost on disk", "./storage TestPowerCuts", []edit{
		after("storage", "s.times.Path, s.txns.Path, tmp} {", "if name == s.name(format.LogSuffix) { continue }"),
	}},
	{"snapshot-survives-a-truncation", "storage/doc.go", "^P20 snapshot", "", []edit{
		after("storage", "func (l *Log) dropSnapshotsAbove(end int64) error {", "return l.removeSnapshots(func(o int64) bool { return o > end && !slices.Contains(l.innerSnapshots, o) })"),
	}},

	{"response-before-commit", "rule Q1", lost + "|OUT_OF_ORDER|^P17 ", "./broker TestPipelinedRequestsKeepTheirOrder", []edit{without("broker/handler", "r.deferred.await(r, nil)")}},
	{"responses-out-of-order", "rule Q2", "^rule Q2", "./broker TestPipelinedRequestsKeepTheirOrder", []edit{after("broker", "waiting := p.queue", "waiting[0], waiting[len(waiting)-1] = waiting[len(waiting)-1], waiting[0]")}},

	{"acks-1-does-not-wait", "rule 23", "^rule 23", "./tests/cluster TestAcksOneSurvivesOneFailure", []edit{unless("broker/handler", "w.appended.AcksOneWaits()")}},
	{"acks-1-skips-the-sync", "rule 23", "^rule 23", "./replication TestAcksOneWaitsForTheLeadersSync", []edit{{"replication/acks_one.go", "a.offset <= durable ||", "PLANTED || a.offset <= durable ||"}}},

	// Only seeds with zones meet these.
	{"bucket-is-not-used-again", "rule B7", "^rule B7", "./broker/internal/relay TestFailuresInARowStopTheUseOfTheBucket", []edit{after("broker/internal/relay", "r.clean(ctx)", "if !r.Usable() { return }")}},
	{"bucket-is-not-cleaned", "rule B8", "^rule B8", "", []edit{without("broker/internal/relay", "r.clean(ctx)")}},

	{"tombstones-are-not-held", "rule C1", "^C1", "./replication TestAbsentReplicaHoldsTombstonesAndCatchesUp", []edit{
		after("internal/compaction", "func (s State) Held(lowestClean int64) State {", "lowestClean = s.Clean"),
		after("replication", "func (l *leadership) lowestClean() int64 {", "return math.MaxInt64"),
	}},
	{"epoch-loses-its-first-batch", "rule C2", "C2: |^P(1|5|19|20) ", "", []edit{
		unless("storage/cleaner", "f.Limits.FollowsRules && b.LeaderEpoch() > f.Epoch"),
	}},
	{"truncated-replica-keeps-its-gaps", "rule C4", "^P19 .*the key ", "./replication TestReplicaThatCompactedInFavorOfLostRecordsStartsOver", []edit{
		unless("internal/compaction", "follower.Basis.Offset > leaderStart && !leaderHas(follower.Basis)"),
	}},

	// Only a producer that keeps its epoch across a loss meets these.
	{"missing-receipt-means-current", "f0b3a22a", "^P[35] .*transaction", "./coordinator/txn TestEarlierRecordsDoNotJoinTheOngoingTransaction", trustsMissingReceipts},
	{"receipts-are-ignored", "20a2aa21", "^P[35] .*transaction", "./coordinator/txn TestShortenedHistoryKeepsItsProof", append([]edit{
		unless("coordinator/txn", "o.At().Before(tx.marked[o.Log()])"),
		after("coordinator/txn", "func receiptFor(receipts []Receipt, log LogID) (Position, bool) {", "return Position{}, false"),
	}, trustsMissingReceipts...)},
}

var trustsMissingReceipts = []edit{
	after("coordinator/txn", "func (p *Past) follows(o *Open) bool {", "return false"),
	after("coordinator/txn", "func (f *Finding) Dispute(truncated []Open) {", "return"),
	{"coordinator/txn/repair.go", "&& truncated[o]", "&& !PLANTED && truncated[o]"},
}
