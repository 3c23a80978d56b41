package main

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// durableRecordBytes is the size of the small records of scenario 41.
const durableRecordBytes = 200

// diskBroker is a single broker with a modelled disk of its own.
type diskBroker struct {
	*subject
	disk *disk
}

// startOn starts a broker on both CPUs, with its data on a modelled disk if one is given.
func (b *bench) startOn(t tools, name string, modelled ...*disk) (*subject, error) {
	s, err := t.onBothCPUs().prepare(name, b.dir)
	if err != nil {
		return nil, err
	}
	if len(modelled) > 0 {
		err = modelled[0].host(s.broker)
	}
	if err == nil && name == "kafka" {
		// Otherwise Kafka removes no deleted topic in its first 30 s.
		err = s.broker.Configure("log.initial.task.delay.ms=1000")
	}
	if err == nil {
		err = s.start()
	}
	if err != nil {
		s.stop()
		return nil, err
	}
	return s, nil
}

// startOnDisk starts a broker on a new disk, which has room for two repetitions of bulk produce.
func (b *bench) startOnDisk(t tools, name string) (on diskBroker, err error) {
	if on.disk, err = b.newDisk(2*b.size + 1024*megabyte); err != nil {
		return on, err
	}
	if on.subject, err = b.startOn(t, name, on.disk); err != nil {
		on.disk.stop()
	}
	return on, err
}

func (on diskBroker) stop() {
	on.subject.stop()
	on.disk.stop()
}

// startDiskBrokers starts bench.onDisks, unless they run already.
func (b *bench) startDiskBrokers() error {
	for _, name := range names(b.brokers())[len(b.onDisks):] {
		on, err := b.startOnDisk(b.tools.withDefaultDurability(), name)
		if err != nil {
			return fmt.Errorf("%s on the modelled disk: %w", name, err)
		}
		b.onDisks = append(b.onDisks, on)
	}
	return nil
}

func (b *bench) stopDiskBrokers() {
	for _, on := range b.onDisks {
		on.stop()
	}
	b.onDisks = nil
}

// durableWarmup is the limit for Kafka's warm-up, which is longer if its JVM has had no load yet.
func (b *bench) durableWarmup(s *subject) time.Duration {
	if s.warm {
		return b.warmup / 4
	}
	s.warm = true
	return b.warmup
}

// durableMethod describes the main report.
func (b *bench) durableMethod() []string {
	return []string{
		"gregor syncs before it acknowledges, which is its default. Kafka does not sync, which is its default. A row names any other mode. " +
			"Writes have acks=all. Both brokers: `" + strings.Join(common, " ") + "`.",
		fmt.Sprintf("A modelled disk has ext4, and serves one broker: a write of up to 256 KiB takes %s, writes overlap, and %d begin in a "+
			"second. Reads and cache flushes cost nothing. Scenarios 41.2 to 41.5 use such disks, the grid names the disk of each point, and the "+
			"other scenarios use the machine's own disk. W is the time of one direct durable write of 4 KiB, measured beside the turns.", diskLatency, diskIOPS),
		fmt.Sprintf("In 1 and 12, the broker runs on CPU %d and the client on CPU %d. Elsewhere, brokers, clients and modelled disks share both "+
			"CPUs. A point of the grid is one turn. The other figures are the median (least–most) of up to %d turns. CPU is the broker "+
			"process's own clock, without the disk's.", brokerCPU, clientCPU, b.reps),
		fmt.Sprintf("Bulk produce writes %d MiB in a turn. The floor is a program that only receives and writes the same bytes, and does not sync.", b.size/megabyte),
	}
}

// durableBulk measures bulk produce until all of it is on the disk.
func (b *bench) durableBulk() error {
	for _, bulk := range bulkShapes {
		b.logf("scenario 41.4: bulk produce with a final sync, %s", bulk.name)
		var cs []contender
		for _, on := range b.onDisks {
			c := contender{on.name, on.subject, func(timed func(int64, func() error) error) error {
				return b.produceAndSync(on, bulk.shape, timed)
			}}
			if err := b.warmUp(on.subject, b.warmup/4, func() error { return c.run(untimed) }); err != nil {
				return err
			}
			cs = append(cs, c)
		}
		rows, err := b.interleave(cs, b.fewReps(), false)
		if err != nil {
			return err
		}
		b.report.table("41.4 Bulk produce with a final sync: "+bulk.name, "GB", rows)
		b.report.gainAim("bulk throughput against Kafka without fsync but with a final sync, "+bulk.name, rows, "gregor", "kafka", 1)
		b.report.compareRates("bulk produce with a final sync on the modelled disk, "+bulk.name, rows)
	}
	b.report.note("One producer with %d requests in flight writes %d MiB. For each broker, the time ends after a `syncfs` of its disk.", inFlight, b.size/megabyte)
	return nil
}

// produceAndSync is produceOnce with a final sync. It returns when the disk has room again.
func (b *bench) produceAndSync(on diskBroker, sh shape, timed func(int64, func() error) error) error {
	var before int64
	err := b.produceOnce(on.subject, sh, b.size, nil, func(bytes int64, produce func() error) error {
		if err := on.disk.sync(); err != nil {
			return err
		}
		before = diskSize(on.broker.DataDir)
		return timed(bytes, func() error { return errors.Join(produce(), on.disk.sync()) })
	})
	if err != nil {
		return err
	}
	return await(on.name+" to remove a deleted topic", func() (bool, error) { return diskSize(on.broker.DataDir) < before+b.size/2, nil })
}
