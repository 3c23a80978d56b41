package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"
)

// fullSizes are the sizes of the scenarios 31.
type fullSizes struct {
	partitions int
	segment    int64
}

func (f fullSizes) topicConfig() string { return fmt.Sprint("segment.bytes=", f.segment) }

const (
	fullTopic = "full"
	// latestOffset is the timestamp of ListOffsets that asks for the high watermark.
	latestOffset = -1
	// fillingProducer is a producer id that no broker of the benchmark gives to another producer.
	fillingProducer = 1 << 40
)

// fullShape has batches just above index.interval.bytes, which give the largest indexes.
var fullShape = shape{records: 4, valueBytes: 1024, batches: 1, partitions: 1, requests: 1}

// fillEvenly writes size bytes to each of the first partitions of fullTopic. Each batch of a partition has a later timestamp, so
// that the time index fills too. The first timestamp is an hour ago.
func (s *subject) fillEvenly(partitions int, size int64) (filled, error) {
	sh := fullShape
	sh.partitions, sh.batches = partitions, partitions
	l, err := newLoad(fullTopic, sh)
	if err != nil {
		return filled{}, err
	}
	p := &producer{l: l, id: fillingProducer, seq: make([]int32, partitions)}
	if p.c, err = dialRaw(s.addr); err != nil {
		return filled{}, err
	}
	defer p.c.close()
	const together = 200 // requests in one write
	f, requests, first := &l.frames[0], int(size)/l.batchBytes, time.Now().Add(-time.Hour).UnixMilli()
	var buffer []byte
	err = forEach(0, requests, together, func(from int) error {
		to := min(from+together, requests)
		buffer = buffer[:0]
		for i := from; i < to; i++ {
			for _, batch := range f.batches {
				binary.BigEndian.PutUint64(batch[27:], uint64(first+int64(i))) // base timestamp
				binary.BigEndian.PutUint64(batch[35:], uint64(first+int64(i))) // max timestamp
			}
			p.stamp(f)
			buffer = append(buffer, f.bytes...)
		}
		if err := p.c.write(buffer); err != nil {
			return err
		}
		return forEach(from, to, 1, func(int) error { return p.answer() })
	})
	return filled{l, int64(requests * sh.records), int64(requests) * l.wireBytes}, err
}

// logTemplate is a partition with a sealed and a half-full segment, as a clean stop of gregor has left it. Kafka reads the same files.
type logTemplate struct {
	filled
	dir string
	// sealedEnd is the base offset of the active segment.
	sealedEnd int64
	// sealedTime is a timestamp in the middle of the sealed segment.
	sealedTime int64
}

// writeTemplate sets b.template, unless an earlier scenario has done so.
func (b *bench) writeTemplate() error {
	if b.template != nil {
		return nil
	}
	s, err := b.startOwn("gregor")
	if err != nil {
		return err
	}
	defer s.stop()
	if err := s.createTopic(fullTopic, 1, b.full.topicConfig()); err != nil {
		return err
	}
	f, err := s.fillEvenly(1, b.full.segment*3/2)
	if err = errors.Join(err, s.broker.Stop()); err != nil {
		return err
	}
	sealedBatches := b.full.segment / int64(f.batchBytes)
	b.template = &logTemplate{
		filled: f, dir: filepath.Join(b.dir, "template"),
		sealedEnd: sealedBatches * int64(f.records), sealedTime: f.frames[0].batches[0].MaxTimestamp() - sealedBatches,
	}
	return os.Rename(s.fullPartitionDir(0), b.template.dir)
}

func (s *subject) fullPartitionDir(partition int) string {
	return filepath.Join(s.broker.DataDir, fmt.Sprintf("%s-%d", fullTopic, partition))
}

// startOwn starts an empty broker on both CPUs.
func (b *bench) startOwn(name string) (*subject, error) {
	t := b.tools.onBothCPUs()
	t.servesHTTP = true
	return t.start(name, b.dir)
}

// makeFull creates fullTopic, and restarts the broker with the template's log in each partition.
func (b *bench) makeFull(s *subject, partitions int) error {
	if err := errors.Join(b.writeTemplate(), s.createTopic(fullTopic, int32(partitions), b.full.topicConfig()), s.broker.Stop()); err != nil {
		return err
	}
	if err := forEach(0, partitions, 1, func(i int) error { return b.template.copyTo(s.fullPartitionDir(i)) }); err != nil {
		return err
	}
	if err := s.start(); err != nil {
		return err
	}
	return s.awaitOffset(fullTopic, partitions, latestOffset, b.template.end)
}

// copyTo replaces an empty log. The files that a broker never changes become hard links.
func (t *logTemplate) copyTo(dir string) error {
	files, err := os.ReadDir(t.dir)
	if err != nil {
		return err
	}
	active := fmt.Sprintf("%020d", t.sealedEnd)
	return forEach(0, len(files), 1, func(i int) error {
		name := files[i].Name()
		from, to := filepath.Join(t.dir, name), filepath.Join(dir, name)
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
	const small, head, tail = 16 * megabyte, 64 << 10, 256 << 10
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
	size := diskSize(from)
	if size <= small {
		return errors.Join(copyRange(0, size), target.Close())
	}
	return errors.Join(copyRange(0, head), copyRange(size-tail, tail), target.Close())
}

// megabytesRead returns how much a process reads while f runs.
func megabytesRead(pid int, f func() error) (float64, error) {
	before, err := bytesRead(pid)
	if err = errors.Join(err, f()); err != nil {
		return 0, err
	}
	after, err := bytesRead(pid)
	return float64(after-before) / 1e6, err
}

func (s *subject) privateMegabytes() (float64, error) {
	_, private, err := memory(s.pid)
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
