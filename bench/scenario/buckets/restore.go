package buckets

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/s3server"
	"github.com/gregor-broker/gregor/bench/suite"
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
func restore(b *suite.Bench, k *s3server.Bucket, dir string, topics []string, partitions int) (_ *brokers.Subject, r restoration, err error) {
	s, err := b.Tools.With("remote.storage.url="+k.URL).Prepare("gregor", dir)
	if err != nil {
		return nil, r, err
	}
	defer func() {
		if err != nil {
			s.Stop()
		}
	}()
	k.Recount()
	began := time.Now()
	if err := machine.OnBrokerCPU(func() error {
		return harness.Run(s.Dir, b.Tools.Gregor, "metadata", "restore", "server.properties", "--from", k.URL, "--brokers", "1", "--take-over")
	}); err != nil {
		return nil, r, err
	}
	r.command = time.Since(began)
	if err := s.Start(); err != nil {
		return nil, r, err
	}
	deadline := time.Now().Add(brokers.ManyLimit)
	for _, topic := range topics {
		if err := machine.Await("the leaders of "+topic, func() (bool, error) {
			if time.Now().After(deadline) {
				state, _ := s.Partitions(topic) // only for the message
				return false, fmt.Errorf("the restored broker does not serve %s, whose partitions are %+v:\n%s", topic, state, s.Broker.Log())
			}
			return s.Leads(topic, int32(partitions))
		}); err != nil {
			return nil, r, err
		}
	}
	counts := k.Counted()
	r.whole, r.download, r.gets = time.Since(began), time.Since(counts.FirstRecords), counts.Gets
	r.cpu, err = s.CPU()
	b.Logf("  restored in %.1f s, of it the command %.1f s; %.1f CPU-s, %d GETs", r.whole.Seconds(), r.command.Seconds(), r.cpu.Seconds(), r.gets)
	return s, r, err
}

// Restores restores one broker on an empty disk, from a bucket that takes FarDelay for each request.
func Restores(b *suite.Bench) error {
	b.Logf("scenario 25.5: restore")
	rows := [][]string{append([]string{"", "partitions"}, restorationHeader...)}
	for _, partitions := range []int{b.Buckets.Partitions / 10, b.Buckets.Partitions} {
		topics := brokers.Numbered("many-", max(partitions/brokers.ManyPerTopic, 1))
		r, err := restoreTiered(b, topics)
		if err != nil {
			return err
		}
		rows = append(rows, append([]string{"gregor", fmt.Sprint(len(topics) * brokers.ManyPerTopic)}, r.cells()...))
		if partitions == b.Buckets.Partitions {
			b.Report.Aim(fmt.Sprintf("restore of %d tiered partitions, s", partitions), r.whole.Seconds(), 60)
		}
	}
	b.Report.Section(fmt.Sprintf("25.5 Restore of tiered partitions on one broker, with %s for each request", s3server.FarDelay), rows...)
	b.Report.Note("One run each, on an empty disk. Each partition has one recent record, which the broker downloads. %d partitions also have an "+
		"older record in an object, which stays in the bucket.", brokers.ManyPerTopic)

	rows = [][]string{slices.Concat([]string{"", "partitions", "MB", "MB/s", "of the disk's rate"}, restorationHeader)}
	for _, partitions := range []int{1, 6} {
		bytes, r, err := restoreBackedUp(b, partitions)
		if err != nil {
			return err
		}
		disk, err := writeAndSync(b, bytes)
		if err != nil {
			return err
		}
		rate := float64(bytes) / 1e6 / r.download.Seconds()
		rows = append(rows, append([]string{
			"gregor", fmt.Sprint(partitions), fmt.Sprint(bytes / 1e6), fmt.Sprintf("%.0f", rate), fmt.Sprintf("%.2f", disk.Seconds()/r.download.Seconds()),
		}, r.cells()...))
		b.Report.LeastAim(fmt.Sprintf("download of a backed-up topic with one broker, partitions: %d, MB/s", partitions), rate, 200)
	}
	b.Report.Section(fmt.Sprintf("25.5 Restore of a backed-up topic on one broker, with %s for each request", s3server.FarDelay), rows...)
	b.Report.Note("One run each. The rate counts from the first request for records until the partitions are served, so it includes the syncs and " +
		"the rest of the start. The disk's rate is that of writing as many bytes to one file, with one fsync at the end.")
	return nil
}

// startBackedUp starts the broker that will be lost. Its data is in memory, because only the bucket is wanted.
func startBackedUp(b *suite.Bench) (*brokers.Subject, *s3server.Bucket, func(), error) {
	return startTiered(b, b.MemoryDir, "remote.log.manager.task.interval.ms=2000", "remote.backup.enable=true",
		fmt.Sprint("remote.backup.interval.ms=", ShortInterval.Milliseconds()))
}

// loseAndRestore kills a broker once the bucket has all its records, and restores another one. It checks that size bytes arrived.
func loseAndRestore(b *suite.Bench, lost *brokers.Subject, k *s3server.Bucket, topics []string, partitions int, size int64) (restoration, error) {
	if err := k.AwaitPoints(2); err != nil {
		return restoration{}, err
	}
	lost.Stop()
	k.Set(s3server.BucketFaults{Delay: s3server.FarDelay})
	s, r, err := restore(b, k, b.Dir, topics, partitions)
	if err != nil {
		return r, err
	}
	defer s.Stop()
	files, err := filepath.Glob(filepath.Join(s.Broker.DataDir, "*", "*.log"))
	var restored int64
	for _, file := range files {
		restored += brokers.DiskSize(file)
	}
	if err == nil && restored < size {
		err = fmt.Errorf("the restored logs have %d bytes, but %d were backed up", restored, size)
	}
	return r, err
}

func restoreTiered(b *suite.Bench, topics []string) (r restoration, err error) {
	s, k, stop, err := startBackedUp(b)
	if err != nil {
		return r, err
	}
	defer stop()
	// Only the first topic gets objects. A restore reads none of them, and copying one for each partition would take longer than the restore.
	err = s.CreateTopic(topics[0], brokers.ManyPerTopic, allCold...)
	if err == nil {
		err = clients.ProduceToEach(s.Addr, topics[:1], brokers.ManyPerTopic)
	}
	if err == nil {
		err = clients.AwaitOffset(s, topics[0], brokers.ManyPerTopic, clients.LatestTiered, 0)
	}
	if err == nil { // the next records are not copied for their age
		err = s.Configure(kmsg.ConfigResourceTypeTopic, topics[0], "local.retention.ms=86400000")
	}
	for i := 1; i < len(topics) && err == nil; i++ {
		err = s.CreateTopic(topics[i], brokers.ManyPerTopic, "remote.storage.enable=true")
	}
	if err != nil {
		return r, err
	}
	if err := clients.ProduceToEach(s.Addr, topics, brokers.ManyPerTopic); err != nil {
		return r, err
	}
	return loseAndRestore(b, s, k, topics, brokers.ManyPerTopic, int64(len(topics))*brokers.ManyPerTopic*1024)
}

// largestObject is how much of a partition the copier may leave to the bundles.
const largestObject = 64 * machine.Megabyte

func restoreBackedUp(b *suite.Bench, partitions int) (bytes int64, r restoration, err error) {
	s, k, stop, err := startBackedUp(b)
	if err != nil {
		return 0, r, err
	}
	defer stop()
	sh := ColdShape
	sh.Partitions = partitions
	f, err := clients.FillTopic(s, "backed-up", sh, 5*b.Size/2)
	if err == nil {
		err = machine.Await("the copy", func() (bool, error) { return k.Counted().Received >= f.Bytes-int64(partitions)*largestObject, nil })
	}
	if err == nil {
		r, err = loseAndRestore(b, s, k, []string{f.Topic}, partitions, f.Bytes)
	}
	return f.Bytes, r, err
}

// writeAndSync is the time that the disk takes for some bytes.
func writeAndSync(b *suite.Bench, bytes int64) (time.Duration, error) {
	f, err := os.CreateTemp(b.Dir, "disk-")
	if err != nil {
		return 0, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	chunk, began := make([]byte, machine.Megabyte), time.Now()
	for ; bytes > 0 && err == nil; bytes -= machine.Megabyte {
		_, err = f.Write(chunk)
	}
	if err == nil {
		err = f.Sync()
	}
	return time.Since(began), err
}
