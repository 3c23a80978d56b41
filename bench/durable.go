package main

import (
	"errors"
	"fmt"
	"time"
)

// durableRecordBytes is the size of the small records of scenario 41.
const durableRecordBytes = 200

// diskBroker is a single broker with a modelled disk of its own.
type diskBroker struct {
	*subject
	disk *disk
}

// startOnDisk starts a broker on both CPUs and on a new disk.
func (b *bench) startOnDisk(t tools, name string, diskFlags ...string) (on diskBroker, err error) {
	if on.disk, err = b.newDisk(diskFlags...); err != nil {
		return on, err
	}
	defer func() {
		if err != nil {
			on.stop()
		}
	}()
	if on.subject, err = t.onBothCPUs().prepare(name, b.dir); err != nil {
		return on, err
	}
	if err := on.disk.host(on.broker); err != nil {
		return on, err
	}
	if name == "kafka" {
		// Otherwise Kafka removes no deleted topic in its first 30 s.
		if err := on.broker.Configure("log.initial.task.delay.ms=1000"); err != nil {
			return on, err
		}
	}
	return on, on.start()
}

func (on diskBroker) stop() {
	on.subject.stop()
	on.disk.stop()
}

// startDiskBrokers starts bench.onDisks, unless they run already.
func (b *bench) startDiskBrokers(diskFlags ...string) error {
	for _, name := range names(b.brokers())[len(b.onDisks):] {
		on, err := b.startOnDisk(b.tools.withDefaultDurability(), name, diskFlags...)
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

// reportDurable adds a table of costs and latencies, and what the disk really does.
func (b *bench) reportDurable(title, unit string, rows []*series, d *disk) error {
	b.report.costs(title, unit, rows, latencyColumns...)
	return b.noteDisk(d)
}

func (b *bench) durableMethod() []string {
	return []string{
		fmt.Sprintf("Each broker has a modelled disk of its own, with ext4: a write of up to 256 KiB takes %s, writes overlap, and %d begin in a "+
			"second. Reads and cache flushes cost nothing. Each scenario says what a small write really took.", diskLatency, diskIOPS),
		"gregor syncs before it acknowledges, which is its default. Kafka does not sync, which is its default. A row names any other mode. All writes have acks=all.",
		"Brokers and disks share both CPUs with the clients. Median (least–most). CPU is the broker process's own clock, without the disk's.",
	}
}

// durableBulk measures bulk produce until all of it is on the disk.
func (b *bench) durableBulk() error {
	// The first use of a virtual machine's memory is slower than the modelled disk, so these disks are small and touched in advance.
	defer b.stopDiskBrokers()
	if err := b.startDiskBrokers("-populate", "-size", fmt.Sprint(2*b.size+1024*megabyte)); err != nil {
		return err
	}
	for _, bulk := range bulkShapes {
		b.logf("scenario 41.11: bulk produce with a final sync, %s", bulk.name)
		var cs []contender
		for _, on := range b.onDisks {
			c := contender{on.name, on.subject, func(timed func(int64, func() error) error) error {
				return b.produceAndSync(on, bulk.shape, timed)
			}}
			if err := b.warmUp(on.subject, b.warmup/3, func() error { return c.run(untimed) }); err != nil {
				return err
			}
			cs = append(cs, c)
		}
		rows, err := b.interleave(cs, b.fewReps(), false)
		if err != nil {
			return err
		}
		b.report.table("41.11 Bulk produce with a final sync: "+bulk.name, "GB", rows)
		b.report.gainAim("bulk throughput against Kafka without fsync but with a final sync, "+bulk.name, rows, "gregor", "kafka", 1)
	}
	b.report.note("One producer with %d requests in flight writes %d MiB. For each broker, the time ends after a `syncfs` of its disk.", inFlight, b.size/megabyte)
	return b.noteDisk(b.onDisks[0].disk)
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
