package suite

import (
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/delayproxy"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/report"
)

// Scenario is one part of the report.
type Scenario struct {
	Number string
	Run    func(*Bench) error
	Uses   BrokerSet
	// Limit is when the scenario counts as hanging, at the default sizes.
	Limit time.Duration
	// Needs names the programs that the scenario needs besides Go.
	Needs string
	// Slow is set if the scenario takes long at any size.
	Slow bool
}

// BrokerSet says which brokers a scenario measures.
type BrokerSet int

const (
	// SingleBrokers are Bench.Gregor, Bench.Kafka and Bench.Floor. They are paused during other scenarios.
	SingleBrokers BrokerSet = iota
	// SharedClusters are Bench.Clusters. They run until a scenario comes that does not use them.
	SharedClusters
	// DistantClusters are like SharedClusters, with a delaying proxy between the brokers.
	DistantClusters
	// EncryptedClusters are like SharedClusters, with TLS for producers and replication.
	EncryptedClusters
	// UnpinnedBrokers are Bench.Unpinned. They too run until a scenario comes that does not use them.
	UnpinnedBrokers
	// DiskBrokers are bench.OnDisks. They too run until a scenario comes that does not use them.
	DiskBrokers
	// OwnBrokers are started by the scenario.
	OwnBrokers
)

// Obstacle says why this machine cannot run a scenario, or returns nil.
func (sc Scenario) Obstacle() error {
	if sc.Uses == DiskBrokers {
		return brokers.DiskObstacle()
	}
	return nil
}

// RunScenario gives a scenario its brokers and runs it. The results are in b.report, also those
// that a failed scenario had until then.
func (b *Bench) RunScenario(sc Scenario) error {
	b.Report = &report.Report{}
	if obstacle := sc.Obstacle(); obstacle != nil {
		b.Report.Warnings = []string{fmt.Sprintf("SCENARIO %s IS LEFT OUT: %s.", sc.Number, obstacle)}
		b.Logf("%s", b.Report.Warnings[0])
		return nil
	}
	if sc.Uses != SingleBrokers {
		defer b.Alone(nil)()
	}
	if sc.Uses != b.Running {
		b.StopClusters()
		b.stopUnpinned()
		b.stopDiskBrokers()
		b.Running = sc.Uses
	}
	var err error
	switch sc.Uses {
	case SharedClusters:
		err = b.StartClusters()
	case DistantClusters:
		defer machine.ManyThreads(delayproxy.ProxyThreads)()
		err = b.StartClusters((*brokers.Cluster).UseProxy)
	case EncryptedClusters:
		err = b.StartClusters((*brokers.Cluster).UseTLS)
	case UnpinnedBrokers:
		err = b.startUnpinned()
	case DiskBrokers:
		err = b.startDiskBrokers()
	}
	if err != nil {
		return err
	}
	b.Tools.Profiler.Expect(sc.Number)
	defer b.Tools.Profiler.Wait()
	defer b.Report.NoteWarmups()
	return sc.Run(b)
}
