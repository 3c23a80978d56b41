package overlay

// Traps each take away a rule of `gregor follow`. Only seeds with a follower can find them.
var Traps = []Fault{
	{"epochs-begin-at-zero", "rule F2", "^P27 |^F[14] |" + stuck + "|" + lost, "./metadata TestEpochsOfShadows", []edit{
		after("metadata", "func (l *Link) EpochAbove(source int32) int32 {", "return 0"),
		unless("metadata", "int64(ours)-int64(source) < epochsLeft"),
		unless("link/follow", "s.LeaderEpoch <= there.LeaderEpoch"),
	}},
	{"producer-ids-begin-at-zero", "rule F3", lost + "|^P(5|12) |INVALID_PRODUCER|was fenced after", "./metadata TestProducerIDsLeaveTheSourcesRegion", []edit{
		{"metadata/follow.go", "if img.producer.next < producerRegion {", "if !PLANTED && img.producer.next < producerRegion {"},
		unless("metadata", "i.follow.linksEver > 0"),
	}},
	{"frozen-shadows-copy", "the state frozen", "^F4 ", "./metadata TestFrozenLinkDoesNotCopy", []edit{
		{"metadata/follow.go", "l.State == LinkShadow || l.State == LinkClosing)", "l.State == LinkShadow || l.State == LinkClosing || PLANTED && l.State == LinkFrozen)"},
	}},
	{"mirror-repeats-a-loss", "rule F5", "^F5 ", "./replication TestShadowIsCutBack", []edit{
		after("replication", "func (l *leadership) keepLostRecords(log *storage.Log, to int64) error {", "return nil"),
	}},
	{"early-consumer-gets-old-offset", "held offsets", "^P24 ", "./tests/cluster TestEarlyClientsWaitAndTransactionsGoOn", []edit{
		after("broker/handler", "func offsetsHeld(l *metadata.Link, req *kmsg.OffsetFetchRequestGroup, requireStable bool) bool {", "requireStable = false"),
	}},
	{"forwarded-batch-is-acknowledged-by-offset", "rule F8", "^F8 ", "./tests/cluster TestForwarding", []edit{
		after("link/forward", "func compare(sent protocol.Batch, baseOffset int64, stored protocol.Batch) comparison {", "return sameBatch"),
	}},
	{"forwarded-batch-is-acknowledged-before-the-mirror", "rule F8", "^F8 ", "./tests/cluster TestForwarding", []edit{
		after("link/forward", "awaitSource()", "for _, w := range appendedOf(writes) { w.outcome.BaseOffset = w.BaseOffset }; return"),
	}},
	{"forwarded-batch-is-sent-again", "rule F10", "^F10 |^F1 shadow: the source never had", "./tests/cluster TestForwarding", []edit{
		after("link/forward", "awaitSource()", "if request.Writes = toSource[:1]; toSource[0].Err != nil { f.producer.Send(request)() }"),
	}},
	{"forwarded-batches-overtake", "rule F10", "^F10 |^P21 |OUT_OF_ORDER_SEQUENCE_NUMBER", "./tests/cluster TestForwarding", []edit{
		{"link/source/producer.go", "p.newest[route]; previous != nil", "p.newest[route]; !PLANTED && previous != nil"},
	}},
	{"group-returns-without-its-offsets", "move-group --back", "^P24 ", "./tests/cluster TestGroupMovesAndReturns", []edit{
		after("link/follow", "func (m *groupMove) commitAtSource(ctx context.Context, offsets []Offset) error {", "return nil"),
	}},
	{"switch-does-not-wait-for-quiet", "the quiet second", "written to all the time", "./tests/cluster TestNoSwitchBetweenTheRecordsOfASlowProducer", []edit{
		{"link/follow/switch.go", "time.Since(since); left > 0", "time.Since(since); !PLANTED && left > 0"},
	}},
}
