package main

import (
	"errors"
	"fmt"
	"time"
)

// realSegments is the number of active segments in scenario 31.3. They cannot be sparse, because Kafka's recovery reads them whole.
const realSegments = 4

// startAfterKill measures the recovery of half-full segments that the broker has just written.
func (b *bench) startAfterKill() error {
	b.logf("scenario 31.3: a start after a kill")
	rows := [][]string{append([]string{""}, recoveryColumns...)}
	for _, name := range names(b.brokers()) {
		r, err := b.fillAndKill(name)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		rows = append(rows, figures(name, "%.1f", r.megabytes, r.seconds, r.cpu))
	}
	b.report.section(fmt.Sprintf("31.3 A start after a kill, with %d active segments of %d MiB", realSegments, b.full.segment/2/megabyte), rows...)
	b.report.note("The broker writes the segments as fast as it can, and is killed right after the last acknowledgement. No file is sparse. " +
		"Kafka's figures include loading its jars and compiling.")
	return nil
}

func (b *bench) fillAndKill(name string) (recovery, error) {
	s, err := b.startOwn(name)
	if err != nil {
		return recovery{}, err
	}
	defer s.stop()
	if err := s.createTopic(fullTopic, realSegments, b.full.topicConfig()); err != nil {
		return recovery{}, err
	}
	f, err := s.fillEvenly(realSegments, b.full.segment/2)
	if err != nil {
		return recovery{}, err
	}
	s.broker.Kill()
	return s.startKilled(realSegments, f.end)
}

// recovery is what a start after a kill has cost.
type recovery struct{ megabytes, seconds, cpu float64 }

var recoveryColumns = []string{"read at the start, MB", "s until all partitions are served", "CPU-s until then"}

// startKilled starts a broker, and measures until it serves the partitions of fullTopic at least up to an offset.
func (s *subject) startKilled(partitions int, end int64) (recovery, error) {
	began := time.Now()
	if err := s.start(); err != nil {
		return recovery{}, err
	}
	if err := s.awaitOffset(fullTopic, partitions, latestOffset, end); err != nil {
		return recovery{}, err
	}
	read, err := bytesRead(s.pid)
	cpu, cpuErr := s.cpu()
	return recovery{float64(read) / 1e6, time.Since(began).Seconds(), cpu.Seconds()}, errors.Join(err, cpuErr)
}
