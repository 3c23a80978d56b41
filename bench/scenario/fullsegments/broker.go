package fullsegments

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/suite"
)

const (
	fullTopic = "full"
	// latestOffset is the timestamp of ListOffsets that asks for the high watermark.
	latestOffset = -1
	// fillingProducer is a producer id that no broker of the benchmark gives to another producer.
	fillingProducer = 1 << 40
)

// fullShape has batches just above index.interval.bytes, which give the largest indexes.
var fullShape = clients.Shape{Records: 4, ValueBytes: 1024, Batches: 1, Partitions: 1, Requests: 1}

// fillEvenly writes size bytes to each of the first partitions of fullTopic. Each batch of a partition has a later timestamp, so
// that the time index fills too. The first timestamp is an hour ago.
func fillEvenly(s *brokers.Subject, partitions int, size int64) (clients.Filled, error) {
	sh := fullShape
	sh.Partitions, sh.Batches = partitions, partitions
	l, err := clients.NewLoad(fullTopic, sh)
	if err != nil {
		return clients.Filled{}, err
	}
	p := &clients.Producer{L: l, ID: fillingProducer, Seq: make([]int32, partitions)}
	if p.C, err = clients.DialRaw(s.Addr); err != nil {
		return clients.Filled{}, err
	}
	defer p.C.Close()
	const together = 200 // requests in one write
	f, requests, first := &l.Frames[0], int(size)/l.BatchBytes, time.Now().Add(-time.Hour).UnixMilli()
	var buffer []byte
	err = machine.ForEach(0, requests, together, func(from int) error {
		to := min(from+together, requests)
		buffer = buffer[:0]
		for i := from; i < to; i++ {
			for _, batch := range f.Batches {
				binary.BigEndian.PutUint64(batch[27:], uint64(first+int64(i))) // base timestamp
				binary.BigEndian.PutUint64(batch[35:], uint64(first+int64(i))) // max timestamp
			}
			p.Stamp(f)
			buffer = append(buffer, f.Bytes...)
		}
		if err := p.C.Write(buffer); err != nil {
			return err
		}
		return machine.ForEach(from, to, 1, func(int) error { return p.Answer() })
	})
	return clients.Filled{Load: l, End: int64(requests * sh.Records), Bytes: int64(requests) * l.WireBytes}, err
}

// writeTemplate sets b.template, unless an earlier scenario has done so.
func writeTemplate(b *suite.Bench) error {
	if b.Template != nil {
		return nil
	}
	s, err := startOwn(b, "gregor")
	if err != nil {
		return err
	}
	defer s.Stop()
	if err := s.CreateTopic(fullTopic, 1, b.Full.TopicConfig()); err != nil {
		return err
	}
	f, err := fillEvenly(s, 1, b.Full.Segment*3/2)
	if err = errors.Join(err, s.Broker.Stop()); err != nil {
		return err
	}
	sealedBatches := b.Full.Segment / int64(f.BatchBytes)
	b.Template = &suite.LogTemplate{
		Filled: f, Dir: filepath.Join(b.Dir, "template"),
		SealedEnd: sealedBatches * int64(f.Records), SealedTime: f.Frames[0].Batches[0].MaxTimestamp() - sealedBatches,
	}
	return os.Rename(fullPartitionDir(s, 0), b.Template.Dir)
}

func fullPartitionDir(s *brokers.Subject, partition int) string {
	return filepath.Join(s.Broker.DataDir, fmt.Sprintf("%s-%d", fullTopic, partition))
}

// startOwn starts an empty broker on both CPUs.
func startOwn(b *suite.Bench, name string) (*brokers.Subject, error) {
	t := b.Tools.OnBothCPUs()
	t.ServesHTTP = true
	return t.Start(name, b.Dir)
}

// makeFull creates fullTopic, and restarts the broker with the template's log in each partition.
func makeFull(b *suite.Bench, s *brokers.Subject, partitions int) error {
	if err := errors.Join(writeTemplate(b), s.CreateTopic(fullTopic, int32(partitions), b.Full.TopicConfig()), s.Broker.Stop()); err != nil {
		return err
	}
	if err := machine.ForEach(0, partitions, 1, func(i int) error { return copyTemplate(b.Template, fullPartitionDir(s, i)) }); err != nil {
		return err
	}
	if err := s.Start(); err != nil {
		return err
	}
	return clients.AwaitOffset(s, fullTopic, partitions, latestOffset, b.Template.End)
}

// copyTemplate replaces an empty log. The files that a broker never changes become hard links.
func copyTemplate(t *suite.LogTemplate, dir string) error {
	files, err := os.ReadDir(t.Dir)
	if err != nil {
		return err
	}
	active := fmt.Sprintf("%020d", t.SealedEnd)
	return machine.ForEach(0, len(files), 1, func(i int) error {
		name := files[i].Name()
		from, to := filepath.Join(t.Dir, name), filepath.Join(dir, name)
		switch {
		case name == "partition.metadata": // has the topic's id
			return nil
		case name < active:
			return errors.Join(os.RemoveAll(to), os.Link(from, to))
		}
		return copySparsely(from, to)
	})
}

// copySparsely copies indexes and other small files whole. Of a large segment it copies only the first and the last batches,
// and leaves a hole between them.
func copySparsely(from, to string) error {
	const small, head, tail = 16 * machine.Megabyte, 64 << 10, 256 << 10
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.Create(to)
	if err != nil {
		return err
	}
	copyRange := func(at, n int64) error {
		_, err := io.Copy(io.NewOffsetWriter(target, at), io.NewSectionReader(source, at, n))
		return err
	}
	size := brokers.DiskSize(from)
	if size <= small {
		return errors.Join(copyRange(0, size), target.Close())
	}
	return errors.Join(copyRange(0, head), copyRange(size-tail, tail), target.Close())
}

// megabytesRead returns how much a process reads while f runs.
func megabytesRead(pid int, f func() error) (float64, error) {
	before, err := machine.BytesRead(pid)
	if err = errors.Join(err, f()); err != nil {
		return 0, err
	}
	after, err := machine.BytesRead(pid)
	return float64(after-before) / 1e6, err
}

func privateMegabytes(s *brokers.Subject) (float64, error) {
	_, private, err := machine.Memory(s.PID)
	return float64(private) / 1e6, err
}

// figures is a row of a table.
func figures(name, format string, values ...float64) []string {
	row := []string{name}
	for _, v := range values {
		row = append(row, fmt.Sprintf(format, v))
	}
	return row
}
