package main

import (
	"fmt"
	"io"
	"os/exec"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// bucketCPU copies a partition to the bucket and reads it from there, both as fast as the broker can.
func (b *bench) bucketCPU() error {
	b.logf("scenario 25.1: CPU for copying to the bucket and for reading from it")
	s, _, stop, err := b.startTiered(b.dir, eagerTiering...)
	if err != nil {
		return err
	}
	defer stop()
	// The floor sends the file of a topic that stays on disk.
	local, err := s.fillTopic("local", coldShape, b.size)
	if err != nil {
		return err
	}
	files, err := s.logFiles(local.topic, 1)
	if err != nil {
		return err
	}
	floor, stopFloor, err := b.startEncryptingFloor()
	if err != nil {
		return err
	}
	defer stopFloor()
	var topics []filled
	copies, err := b.interleave([]contender{
		{"gregor", s, func(timed func(int64, func() error) error) error {
			f, err := s.fillTopic(b.nextTopic("cold"), coldShape, b.size)
			if err != nil {
				return err
			}
			topics = append(topics, f)
			time.Sleep(b.waits.settle)
			if err := timed(f.bytes, func() error {
				if err := s.tier(f.topic); err != nil {
					return err
				}
				return s.awaitOffset(f.topic, 1, latestTiered, f.end-1)
			}); err != nil {
				return err
			}
			return s.awaitCold(f)
		}},
		{"floor", floor, func(timed func(int64, func() error) error) error {
			return timed(local.bytes, func() error { return sendfileAll(floor, megabyte, files, 1) })
		}},
	}, b.fewReps(), false)
	if err != nil {
		return err
	}
	reads, err := b.interleave([]contender{
		{"gregor", s, func(timed func(int64, func() error) error) error {
			f := topics[0]
			topics = topics[1:]
			return timed(f.bytes, func() error { return s.readAll(f) })
		}},
		{"the same records from disk", s, func(timed func(int64, func() error) error) error {
			return timed(local.bytes, func() error { return s.readAll(local) })
		}},
	}, b.fewReps(), false)
	if err != nil {
		return err
	}
	b.report.beside("25.1 Copying a partition to the bucket over TLS", copies)
	b.report.note("A partition with %d MiB in batches of 64 KiB becomes tiered. CPU time is that of the whole broker until the bucket has the last "+
		"record, and includes checking the batches, reading a part of each object back, and the metadata. The floor reads the same bytes "+
		"from a file and writes them to `crypto/tls`.", b.size/megabyte)
	b.report.beside("25.1 Reading a partition from the bucket over TLS", reads)
	b.report.note("One consumer reads such a partition without TLS, 1 MiB in each fetch. The bucket adds no delay.")
	b.report.aim("CPU-s per GB copied to the bucket", copies[0].cpuPerGB().median, 1.5)
	b.report.aim("CPU-s per GB read from the bucket", reads[0].cpuPerGB().median, 1.5)
	return nil
}

// startEncryptingFloor returns a floor that sends over TLS, at an address that decrypts.
func (b *bench) startEncryptingFloor() (floor *subject, stop func(), err error) {
	port, err := harness.FreePort()
	if err != nil {
		return nil, nil, err
	}
	if floor, err = b.tools.prepare("floor", b.dir); err != nil {
		return nil, nil, err
	}
	encrypted := fmt.Sprintf("127.0.0.1:%d", port)
	floor.floor = exec.Command(b.tools.floor, floor.addr, encrypted)
	floor.floor.Stderr, floor.addr = io.Discard, encrypted
	relay, err := decrypt(encrypted)
	if err != nil {
		return nil, nil, err
	}
	stop = func() {
		_ = relay.Close()
		floor.stop()
	}
	if err := floor.start(); err != nil {
		stop()
		return nil, nil, err
	}
	floor.addr = relay.Addr().String()
	return floor, stop, nil
}

// beside is a table of CPU per byte, with ratios to its last line.
func (r *report) beside(title string, all []*series) {
	rows := [][]string{{"", "CPU-s per GB", "of the last line", "MB/s", "stolen at most"}}
	for _, s := range all {
		rows = append(rows, []string{
			s.line, s.cpuPerGB().format("%.3f"), ratio(s, all[len(all)-1], (*series).cpuPerGB), s.rate().format("%.0f"),
			fmt.Sprintf("%.1f%%", 100*s.mostStolen()),
		})
	}
	r.section(title, rows...)
}
