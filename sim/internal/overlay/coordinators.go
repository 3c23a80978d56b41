package overlay

// Coordinators are faults of groups, share groups and transactions, where they meet operators and the rest of the broker. Like
// Seams, release 0.3.0 had them, and they were found by reading its code.
var Coordinators = []Fault{
	{"share-state-made-while-deleted", "20ac6ad9", leftOut, "./coordinator/group TestShareJoinWaitsForDeletion", []edit{
		{"coordinator/group/share_states.go", "g.partitions.deleting[id]; deleting {", "g.partitions.deleting[id]; deleting && !PLANTED {"},
		unless("coordinator/group", "len(r.unverified) > 0"),
		unless("coordinator/share", "s.version(k) != v"),
	}},
	{"upgrade-forgets-rebalance", "a228572e", "has 0 owners", "./coordinator/group TestScripts", []edit{{
		"coordinator/group/migrate.go", "const noHash = 0",
		"var noHash int64; if g := s.consumer(old.id); PLANTED && g != nil { noHash = g.subscriptionHash(s.image()) }",
	}}},
	{"share-state-is-not-lowered", "20ac6ad9", leftOut + "|^held back: share", "./tests/cluster TestShareGroupAfterALogLostItsEnd", []edit{{shareLeader + "/*.go", "p.m.o.Load == nil", "PLANTED || p.m.o.Load == nil"}}},
	{"share-reset-misses-leader", "20ac6ad9", leftOut + "|^held back|starts at", "./broker/internal/sharestate TestModel", []edit{{"broker/internal/sharestate/*.go", "d.Invalidate == nil", "PLANTED || d.Invalidate == nil"}}},
	{"share-fetch-exceeds-quota", "e8d12378", "its lock had ended|its locks end before", "./broker TestShareFetchQuota", []edit{
		without("broker", "f.MaxBytes = int32(min(float64(f.MaxBytes), l.shareAllowance()))"),
		{
			"broker/throttle.go", "throttle = min(l.fetch.charge(l.q, now, float64(sized.Bytes())), l.q.size)",
			"if throttle = l.fetch.charge(l.q, now, float64(sized.Bytes())); !PLANTED { throttle = min(throttle, l.q.size) }",
		},
	}},
	{"coordinator-topics-get-partitions", "57b6dd90", "^P2[245] |INVALID_PRODUCER_ID_MAPPING|was removed from its group", "./metadata TestDecisions", []edit{unless("metadata", "IsInternal(t.Name) && req.Count > have")}},
	{"missing-share-state-starts-at-0", "20ac6ad9", "the group starts at", "./coordinator/group TestOnlyAddedSharePartitionsStartAtZero", []edit{{
		"coordinator/group/share_states.go", "partitions, p); initial {", "partitions, p); initial && !(PLANTED && len(g.partitions.made[id].partitions) > 0) {",
	}}},
	{"late-commit-is-fatal", "7f601906", "INVALID_TXN_STATE to EndTxn", "./coordinator/txn TestCommitAfterATimeoutIsFenced", []edit{unless("coordinator/txn", "retry && req.Commit")}},
	{"read-waits-for-other-groups", "99b24421", "an idle group", "./coordinator/runtime TestReadWaitsOnlyForItsSubject", []edit{
		after("coordinator/runtime", "func (l *loop[S]) needNotWait(r *Result) bool {", "return false"),
	}},
}

const leftOut = "P29 left out"
