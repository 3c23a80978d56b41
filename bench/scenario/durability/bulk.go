package durability

import (
	"errors"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/suite"
)

// durableRecordBytes is the size of the small records of scenario 41.
const durableRecordBytes = 200

// durableWarmup is the limit for Kafka's warm-up, which is longer if its JVM has had no load yet.
func durableWarmup(b *suite.Bench, s *brokers.Subject) time.Duration {
	if s.Warm {
		return b.Warmup / 4
	}
	s.Warm = true
	return b.Warmup
}

// Bulk measures bulk produce until all of it is on the disk.
func Bulk(b *suite.Bench) error {
	for _, bulk := range clients.BulkShapes {
		b.Logf("scenario 41.4: bulk produce with a final sync, %s", bulk.Name)
		var cs []suite.Contender
		for _, on := range b.OnDisks {
			c := suite.Contender{Line: on.Name, S: on.Subject, Run: func(timed func(int64, func() error) error) error {
				return produceAndSync(b, on, bulk.Shape, timed)
			}}
			if err := b.WarmUp(on.Subject, b.Warmup/4, func() error { return c.Run(suite.Untimed) }); err != nil {
				return err
			}
			cs = append(cs, c)
		}
		rows, err := b.Interleave(cs, b.FewReps(), false)
		if err != nil {
			return err
		}
		b.Report.Table("41.4 Bulk produce with a final sync: "+bulk.Name, "GB", rows)
		b.Report.GainAim("bulk throughput against Kafka without fsync but with a final sync, "+bulk.Name, rows, "gregor", "kafka", 1)
		b.Report.CompareRates("bulk produce with a final sync on the modelled disk, "+bulk.Name, rows)
	}
	b.Report.Note("One producer with %d requests in flight writes %d MiB. For each broker, the time ends after a `syncfs` of its disk.", clients.InFlight, b.Size/machine.Megabyte)
	return nil
}

// produceAndSync is ProduceOnce with a final sync. It returns when the disk has room again.
func produceAndSync(b *suite.Bench, on suite.DiskBroker, sh clients.Shape, timed func(int64, func() error) error) error {
	var before int64
	err := b.ProduceOnce(on.Subject, sh, b.Size, nil, func(bytes int64, produce func() error) error {
		if err := on.Disk.Sync(); err != nil {
			return err
		}
		before = brokers.DiskSize(on.Broker.DataDir)
		return timed(bytes, func() error { return errors.Join(produce(), on.Disk.Sync()) })
	})
	if err != nil {
		return err
	}
	return machine.Await(on.Name+" to remove a deleted topic", func() (bool, error) { return brokers.DiskSize(on.Broker.DataDir) < before+b.Size/2, nil })
}
