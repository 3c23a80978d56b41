package fullsegments

import (
	"errors"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/suite"
)

// realSegments is the number of active segments in scenario 31.3. They cannot be sparse, because Kafka's recovery reads them whole.
const realSegments = 4

// StartAfterKill measures the recovery of half-full segments that the broker has just written.
func StartAfterKill(b *suite.Bench) error {
	b.Logf("scenario 31.3: a start after a kill")
	rows := [][]string{append([]string{""}, recoveryColumns...)}
	for _, name := range suite.Names(b.Brokers()) {
		r, err := fillAndKill(b, name)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		rows = append(rows, figures(name, "%.1f", r.megabytes, r.seconds, r.cpu))
	}
	b.Report.Section(fmt.Sprintf("31.3 A start after a kill, with %d active segments of %d MiB", realSegments, b.Full.Segment/2/machine.Megabyte), rows...)
	b.Report.Note("The broker writes the segments as fast as it can, and is killed right after the last acknowledgement. No file is sparse. " +
		"Kafka's figures include loading its jars and compiling.")
	return nil
}

func fillAndKill(b *suite.Bench, name string) (recovery, error) {
	s, err := startOwn(b, name)
	if err != nil {
		return recovery{}, err
	}
	defer s.Stop()
	if err := s.CreateTopic(fullTopic, realSegments, b.Full.TopicConfig()); err != nil {
		return recovery{}, err
	}
	f, err := fillEvenly(s, realSegments, b.Full.Segment/2)
	if err != nil {
		return recovery{}, err
	}
	s.Broker.Kill()
	return startKilled(s, realSegments, f.End)
}

// recovery is what a start after a kill has cost.
type recovery struct{ megabytes, seconds, cpu float64 }

var recoveryColumns = []string{"read at the start, MB", "s until all partitions are served", "CPU-s until then"}

// startKilled starts a broker, and measures until it serves the partitions of fullTopic at least up to an offset.
func startKilled(s *brokers.Subject, partitions int, end int64) (recovery, error) {
	began := time.Now()
	if err := s.Start(); err != nil {
		return recovery{}, err
	}
	if err := clients.AwaitOffset(s, fullTopic, partitions, latestOffset, end); err != nil {
		return recovery{}, err
	}
	read, err := machine.BytesRead(s.PID)
	cpu, cpuErr := s.CPU()
	return recovery{float64(read) / 1e6, time.Since(began).Seconds(), cpu.Seconds()}, errors.Join(err, cpuErr)
}
