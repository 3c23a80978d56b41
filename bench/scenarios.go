package main

import (
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/protocol"
)

// scenario is one part of the report.
type scenario struct {
	number string
	run    func(*bench) error
	uses   brokerSet
	// limit is when the scenario counts as hanging, at the default sizes.
	limit time.Duration
	// needs names the programs that the scenario needs besides Go.
	needs string
	// slow is set if the scenario takes long at any size.
	slow bool
}

// brokerSet says which brokers a scenario measures.
type brokerSet int

const (
	// singleBrokers are bench.gregor, bench.kafka and bench.floor. They are paused during other scenarios.
	singleBrokers brokerSet = iota
	// sharedClusters are bench.clusters. They run until a scenario comes that does not use them.
	sharedClusters
	// distantClusters are like sharedClusters, with a delaying proxy between the brokers.
	distantClusters
	// encryptedClusters are like sharedClusters, with TLS for producers and replication.
	encryptedClusters
	// unpinnedBrokers are bench.unpinned. They too run until a scenario comes that does not use them.
	unpinnedBrokers
	// diskBrokers are bench.onDisks. They too run until a scenario comes that does not use them.
	diskBrokers
	// ownBrokers are started by the scenario.
	ownBrokers
)

// scenarios are in the order in which they run. Scenarios with the same brokers follow each other,
// so that they share warm JVMs. 26.2 and 15 restart JVMs, and are therefore the last ones with their clusters.
var scenarios = []scenario{
	{number: "1", run: (*bench).bulkProduce, limit: 4 * time.Minute},
	compressedScenario("3.1", protocol.LZ4, 250),
	compressedScenario("3.2", protocol.Zstd, 250),
	compressedScenario("3.3", protocol.Snappy, 250),
	compressedScenario("3.4", protocol.Gzip, 250),
	compressedScenario("3.5", protocol.Gzip, 16),
	{number: "4", run: (*bench).warmFetch, limit: 2 * time.Minute},
	{number: "4.2", run: (*bench).consumerFetch, limit: 2 * time.Minute},
	{number: "22", run: (*bench).shareBacklog, limit: 3 * time.Minute},
	{number: "19.1", run: (*bench).flushAlone, limit: 2 * time.Minute},
	{number: "20", run: (*bench).idleConsumers, limit: 3 * time.Minute},
	{number: "7", run: (*bench).latency, limit: 3 * time.Minute},
	{number: "10.1", run: (*bench).commits, limit: 3 * time.Minute},
	{number: "10.2", run: (*bench).rebalance, limit: 4 * time.Minute},
	{number: "10.4", run: (*bench).settle, limit: 4 * time.Minute, needs: "Kafka's Java consumer, and Python with librdkafka"},
	{number: "13", run: (*bench).transactions, limit: 4 * time.Minute},
	{number: "12", run: (*bench).startAndFootprint, limit: 3 * time.Minute},
	{number: "41.2", run: (*bench).oneAtATime, uses: diskBrokers, limit: 4 * time.Minute},
	{number: "41.3", run: (*bench).durableTransactions, uses: diskBrokers, limit: 3 * time.Minute},
	{number: "41.4", run: (*bench).durableBulk, uses: diskBrokers, limit: 4 * time.Minute},
	{number: "41.5", run: (*bench).firstWrite, uses: diskBrokers, limit: 4 * time.Minute},
	{number: gridScenario, run: (*bench).measureGrid, uses: ownBrokers, limit: 25 * time.Minute},
	{number: "17", run: (*bench).replicatedSmallBatches, uses: sharedClusters, limit: 7 * time.Minute},
	{number: "18", run: (*bench).sweep, uses: sharedClusters, limit: 4 * time.Minute},
	{number: "19.2", run: (*bench).flushReplicated, uses: sharedClusters, limit: 3 * time.Minute},
	{number: "16", run: (*bench).replicatedProduce, uses: sharedClusters, limit: 3 * time.Minute},
	{number: "26.1", run: (*bench).besideMove, uses: sharedClusters, limit: 4 * time.Minute},
	{number: "26.2", run: (*bench).besideCatchUp, uses: sharedClusters, limit: 4 * time.Minute, slow: true},
	{number: "15", run: (*bench).failover, uses: sharedClusters, limit: 10 * time.Minute},
	{number: "27.1", run: (*bench).distantThroughput, uses: distantClusters, limit: 5 * time.Minute, needs: "Kafka's Java producer"},
	{number: "27.2", run: (*bench).distantLatency, uses: distantClusters, limit: 6 * time.Minute, needs: "Kafka's Java producer, and Python with librdkafka"},
	{number: "27.3", run: (*bench).distantCommits, uses: distantClusters, limit: 3 * time.Minute},
	javaBatchesScenario("3.6", protocol.Zstd, defaultBatchSize, 0.55),
	javaBatchesScenario("3.7", protocol.LZ4, 26_000, 0.7),
	javaBatchesScenario("3.8", protocol.Snappy, 24_000, 0.7),
	{number: "26.3", run: (*bench).besideCompressed, uses: unpinnedBrokers, limit: 3 * time.Minute},
	{number: "26.4", run: (*bench).besideTLS, uses: unpinnedBrokers, limit: 3 * time.Minute},
	{number: "26.5", run: (*bench).besideColdCache, uses: unpinnedBrokers, limit: 3 * time.Minute},
	{number: "26.6", run: (*bench).besideCompaction, uses: unpinnedBrokers, limit: 3 * time.Minute},
	{number: "26.11", run: (*bench).besideOrdinaryCompressed, uses: unpinnedBrokers, limit: 3 * time.Minute},
	{number: "26.7", run: (*bench).besideBucketCopy, uses: ownBrokers, limit: 3 * time.Minute, slow: true},
	{number: "26.8", run: (*bench).besideBucketReader, uses: ownBrokers, limit: 3 * time.Minute, slow: true},
	{number: "26.9", run: (*bench).besideRestorePoints, uses: ownBrokers, limit: 3 * time.Minute, slow: true},
	{number: "26.10", run: (*bench).besideScrapes, uses: ownBrokers, limit: 3 * time.Minute},
	{number: "26.12", run: (*bench).besideHealing, uses: ownBrokers, limit: 4 * time.Minute, slow: true},
	{number: "34.1", run: (*bench).firstBackup, uses: ownBrokers, limit: 4 * time.Minute},
	{number: "34.2", run: (*bench).busyBackup, uses: ownBrokers, limit: 3 * time.Minute},
	{number: "34.3", run: (*bench).distantLink, uses: ownBrokers, limit: 6 * time.Minute, slow: true},
	{number: "35.1", run: (*bench).largeHostSmallBatches, uses: ownBrokers, limit: 3 * time.Minute},
	{number: "35.2", run: (*bench).largeHostCatchUp, uses: ownBrokers, limit: 3 * time.Minute},
	{number: "28", run: (*bench).idleWakeups, uses: ownBrokers, limit: 2 * time.Minute},
	{number: "21", run: (*bench).securedSmallBatches, uses: ownBrokers, limit: 4 * time.Minute},
	{number: "23", run: (*bench).compaction, uses: ownBrokers, limit: 4 * time.Minute},
	validationScenario("40.1", avroOrders, 2),
	validationScenario("40.2", protobufOrders, 3),
	validationScenario("40.3", jsonOrders, 6),
	{number: "42.1", run: (*bench).delayedLateness, uses: ownBrokers, limit: 3 * time.Minute},
	{number: "42.2", run: (*bench).waitingRecords, uses: ownBrokers, limit: 3 * time.Minute},
	{number: "42.3", run: (*bench).delayedCosts, uses: ownBrokers, limit: 5 * time.Minute},
	{number: "42.4", run: (*bench).badJobs, uses: ownBrokers, limit: 5 * time.Minute},
	{number: "43.1", run: (*bench).adminRequests, uses: ownBrokers, limit: 6 * time.Minute},
	{number: "43.2", run: (*bench).commands, uses: ownBrokers, limit: 6 * time.Minute, needs: "kcat, and Python with Confluent's serializers"},
	{number: "24", run: (*bench).manyPartitionsFailover, uses: ownBrokers, limit: 6 * time.Minute},
	{number: "5", run: (*bench).tlsFetch, uses: ownBrokers, limit: 3 * time.Minute},
	{number: "10.3", run: (*bench).loadCoordinator, uses: ownBrokers, limit: 6 * time.Minute},
	{number: "25.1", run: (*bench).bucketCPU, uses: ownBrokers, limit: 2 * time.Minute},
	{number: "25.2", run: (*bench).coldReads, uses: ownBrokers, limit: 4 * time.Minute, slow: true},
	{number: "25.3", run: (*bench).bucketLatency, uses: ownBrokers, limit: 5 * time.Minute, slow: true},
	{number: "25.4", run: (*bench).restorePoints, uses: ownBrokers, limit: 10 * time.Minute, slow: true},
	{number: "25.5", run: (*bench).restores, uses: ownBrokers, limit: 6 * time.Minute, slow: true},
	{number: "29.1", run: (*bench).zonesCost, uses: ownBrokers, limit: 3 * time.Minute},
	{number: "29.2", run: (*bench).zonesHang, uses: ownBrokers, limit: 3 * time.Minute},
	{number: "29.3", run: (*bench).zonesBeside, uses: ownBrokers, limit: 3 * time.Minute},
	{number: "29.4", run: (*bench).zonesClients, uses: ownBrokers, limit: 8 * time.Minute},
	{number: "29.5", run: (*bench).zonesJavaWithKeys, uses: ownBrokers, limit: 5 * time.Minute, needs: "Kafka's Java producer"},
	realBatchesScenario("30.1", "librdkafka", protocol.LZ4),
	realBatchesScenario("30.2", "librdkafka", protocol.Zstd),
	realBatchesScenario("30.3", "Java", protocol.LZ4),
	realBatchesScenario("30.4", "Java", protocol.Zstd),
	{number: "31.1", run: (*bench).fullMemory, uses: ownBrokers, limit: 10 * time.Minute},
	{number: "31.2", run: (*bench).fullReads, uses: ownBrokers, limit: 6 * time.Minute},
	{number: "31.3", run: (*bench).startAfterKill, uses: ownBrokers, limit: 6 * time.Minute},
	{number: "31.4", run: (*bench).followerTruncation, uses: ownBrokers, limit: 8 * time.Minute},
	{number: "31.5", run: (*bench).fullUnderLoad, uses: ownBrokers, limit: 8 * time.Minute},
}

// obstacle says why this machine cannot run a scenario, or returns nil.
func (sc scenario) obstacle() error {
	if sc.uses == diskBrokers {
		return diskObstacle()
	}
	return nil
}

// runScenario gives a scenario its brokers and runs it. The results are in b.report, also those
// that a failed scenario had until then.
func (b *bench) runScenario(sc scenario) error {
	b.report = &report{}
	if obstacle := sc.obstacle(); obstacle != nil {
		b.report.warnings = []string{fmt.Sprintf("SCENARIO %s IS LEFT OUT: %s.", sc.number, obstacle)}
		b.logf("%s", b.report.warnings[0])
		return nil
	}
	if sc.uses != singleBrokers {
		defer b.alone(nil)()
	}
	if sc.uses != b.running {
		b.stopClusters()
		b.stopUnpinned()
		b.stopDiskBrokers()
		b.running = sc.uses
	}
	var err error
	switch sc.uses {
	case sharedClusters:
		err = b.startClusters()
	case distantClusters:
		defer manyThreads(proxyThreads)()
		err = b.startClusters((*cluster).useProxy)
	case encryptedClusters:
		err = b.startClusters((*cluster).useTLS)
	case unpinnedBrokers:
		err = b.startUnpinned()
	case diskBrokers:
		err = b.startDiskBrokers()
	}
	if err != nil {
		return err
	}
	b.tools.profiler.expect(sc.number)
	defer b.tools.profiler.wait()
	defer b.report.noteWarmups()
	return sc.run(b)
}
