package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// restoration is what one restore took.
type restoration struct {
	// command is the time of `gregor metadata restore`, whole is the time from its start until all partitions are served, and
	// download is the part of that from the first request for records on.
	command, whole, download time.Duration
	// cpu is the broker's.
	cpu  time.Duration
	gets int
}

func (r restoration) cells() []string {
	return []string{fmt.Sprintf("%.1f", r.whole.Seconds()), fmt.Sprintf("%.1f", r.command.Seconds()), fmt.Sprintf("%.1f", r.cpu.Seconds()), fmt.Sprint(r.gets)}
}

var restorationHeader = []string{"until all partitions are served, s", "of it the command, s", "broker CPU-s", "GETs"}

// restore restores the newest restore point on one new broker, and returns when the broker serves the partitions of some topics.
func (b *bench) restore(k *bucket, dir string, topics []string, partitions int) (_ *subject, r restoration, err error) {
	s, err := b.tools.with("remote.storage.url="+k.url).prepare("gregor", dir)
	if err != nil {
		return nil, r, err
	}
	defer func() {
		if err != nil {
			s.stop()
		}
	}()
	k.recount()
	began := time.Now()
	if err := onBrokerCPU(func() error {
		return harness.Run(s.dir, b.tools.gregor, "metadata", "restore", "server.properties", "--from", k.url, "--brokers", "1", "--take-over")
	}); err != nil {
		return nil, r, err
	}
	r.command = time.Since(began)
	if err := s.start(); err != nil {
		return nil, r, err
	}
	deadline := time.Now().Add(manyLimit)
	for _, topic := range topics {
		if err := await("the leaders of "+topic, func() (bool, error) {
			if time.Now().After(deadline) {
				state, _ := s.partitions(topic) // only for the message
				return false, fmt.Errorf("the restored broker does not serve %s, whose partitions are %+v:\n%s", topic, state, s.broker.Log())
			}
			return s.leads(topic, int32(partitions))
		}); err != nil {
			return nil, r, err
		}
	}
	counts := k.counted()
	r.whole, r.download, r.gets = time.Since(began), time.Since(counts.firstRecords), counts.gets
	r.cpu, err = s.cpu()
	b.logf("  restored in %.1f s, of it the command %.1f s; %.1f CPU-s, %d GETs", r.whole.Seconds(), r.command.Seconds(), r.cpu.Seconds(), r.gets)
	return s, r, err
}

// restores restores one broker on an empty disk, from a bucket that takes farDelay for each request.
func (b *bench) restores() error {
	b.logf("scenario 25.5: restore")
	rows := [][]string{append([]string{"", "partitions"}, restorationHeader...)}
	for _, partitions := range []int{b.buckets.partitions / 10, b.buckets.partitions} {
		topics := numbered("many-", max(partitions/manyPerTopic, 1))
		r, err := b.restoreTiered(topics)
		if err != nil {
			return err
		}
		rows = append(rows, append([]string{"gregor", fmt.Sprint(len(topics) * manyPerTopic)}, r.cells()...))
		if partitions == b.buckets.partitions {
			b.report.aim(fmt.Sprintf("restore of %d tiered partitions, s", partitions), r.whole.Seconds(), 60)
		}
	}
	b.report.section(fmt.Sprintf("25.5 Restore of tiered partitions on one broker, with %s for each request", farDelay), rows...)
	b.report.note("One run each, on an empty disk. Each partition has one recent record, which the broker downloads. %d partitions also have an "+
		"older record in an object, which stays in the bucket.", manyPerTopic)

	rows = [][]string{slices.Concat([]string{"", "partitions", "MB", "MB/s", "of the disk's rate"}, restorationHeader)}
	for _, partitions := range []int{1, 6} {
		bytes, r, err := b.restoreBackedUp(partitions)
		if err != nil {
			return err
		}
		disk, err := b.writeAndSync(bytes)
		if err != nil {
			return err
		}
		rate := float64(bytes) / 1e6 / r.download.Seconds()
		rows = append(rows, append([]string{
			"gregor", fmt.Sprint(partitions), fmt.Sprint(bytes / 1e6), fmt.Sprintf("%.0f", rate), fmt.Sprintf("%.2f", disk.Seconds()/r.download.Seconds()),
		}, r.cells()...))
		b.report.leastAim(fmt.Sprintf("download of a backed-up topic with one broker, partitions: %d, MB/s", partitions), rate, 200)
	}
	b.report.section(fmt.Sprintf("25.5 Restore of a backed-up topic on one broker, with %s for each request", farDelay), rows...)
	b.report.note("One run each. The rate counts from the first request for records until the partitions are served, so it includes the syncs and " +
		"the rest of the start. The disk's rate is that of writing as many bytes to one file, with one fsync at the end.")
	return nil
}

// startBackedUp starts the broker that will be lost. Its data is in memory, because only the bucket is wanted.
func (b *bench) startBackedUp() (*subject, *bucket, func(), error) {
	return b.startTiered(b.memoryDir, "remote.log.manager.task.interval.ms=2000", "remote.backup.enable=true",
		fmt.Sprint("remote.backup.interval.ms=", shortInterval.Milliseconds()))
}

// loseAndRestore kills a broker once the bucket has all its records, and restores another one. It checks that size bytes arrived.
func (b *bench) loseAndRestore(lost *subject, k *bucket, topics []string, partitions int, size int64) (restoration, error) {
	if err := k.awaitPoints(2); err != nil {
		return restoration{}, err
	}
	lost.stop()
	k.set(bucketFaults{delay: farDelay})
	s, r, err := b.restore(k, b.dir, topics, partitions)
	if err != nil {
		return r, err
	}
	defer s.stop()
	files, err := filepath.Glob(filepath.Join(s.broker.DataDir, "*", "*.log"))
	var restored int64
	for _, file := range files {
		restored += diskSize(file)
	}
	if err == nil && restored < size {
		err = fmt.Errorf("the restored logs have %d bytes, but %d were backed up", restored, size)
	}
	return r, err
}

func (b *bench) restoreTiered(topics []string) (r restoration, err error) {
	s, k, stop, err := b.startBackedUp()
	if err != nil {
		return r, err
	}
	defer stop()
	// Only the first topic gets objects. A restore reads none of them, and copying one for each partition would take longer than the restore.
	err = s.createTopic(topics[0], manyPerTopic, allCold...)
	if err == nil {
		err = produceToEach(s.addr, topics[:1], manyPerTopic)
	}
	if err == nil {
		err = s.awaitOffset(topics[0], manyPerTopic, latestTiered, 0)
	}
	if err == nil { // the next records are not copied for their age
		err = s.configure(kmsg.ConfigResourceTypeTopic, topics[0], "local.retention.ms=86400000")
	}
	for i := 1; i < len(topics) && err == nil; i++ {
		err = s.createTopic(topics[i], manyPerTopic, "remote.storage.enable=true")
	}
	if err != nil {
		return r, err
	}
	if err := produceToEach(s.addr, topics, manyPerTopic); err != nil {
		return r, err
	}
	return b.loseAndRestore(s, k, topics, manyPerTopic, int64(len(topics))*manyPerTopic*1024)
}

// largestObject is how much of a partition the copier may leave to the bundles.
const largestObject = 64 * megabyte

func (b *bench) restoreBackedUp(partitions int) (bytes int64, r restoration, err error) {
	s, k, stop, err := b.startBackedUp()
	if err != nil {
		return 0, r, err
	}
	defer stop()
	sh := coldShape
	sh.partitions = partitions
	f, err := s.fillTopic("backed-up", sh, 5*b.size/2)
	if err == nil {
		err = await("the copy", func() (bool, error) { return k.counted().received >= f.bytes-int64(partitions)*largestObject, nil })
	}
	if err == nil {
		r, err = b.loseAndRestore(s, k, []string{f.topic}, partitions, f.bytes)
	}
	return f.bytes, r, err
}

// writeAndSync is the time that the disk takes for some bytes.
func (b *bench) writeAndSync(bytes int64) (time.Duration, error) {
	f, err := os.CreateTemp(b.dir, "disk-")
	if err != nil {
		return 0, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	chunk, began := make([]byte, megabyte), time.Now()
	for ; bytes > 0 && err == nil; bytes -= megabyte {
		_, err = f.Write(chunk)
	}
	if err == nil {
		err = f.Sync()
	}
	return time.Since(began), err
}
