package buckets

import (
	"fmt"
	"io"
	"os/exec"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// CPU copies a partition to the bucket and reads it from there, both as fast as the broker can.
func CPU(b *suite.Bench) error {
	b.Logf("scenario 25.1: CPU for copying to the bucket and for reading from it")
	s, _, stop, err := startTiered(b, b.Dir, EagerTiering...)
	if err != nil {
		return err
	}
	defer stop()
	// The floor sends the file of a topic that stays on disk.
	local, err := clients.FillTopic(s, "local", ColdShape, b.Size)
	if err != nil {
		return err
	}
	files, err := s.LogFiles(local.Topic, 1)
	if err != nil {
		return err
	}
	floor, stopFloor, err := startEncryptingFloor(b)
	if err != nil {
		return err
	}
	defer stopFloor()
	var topics []clients.Filled
	copies, err := b.Interleave([]suite.Contender{
		{Line: "gregor", S: s, Run: func(timed func(int64, func() error) error) error {
			f, err := clients.FillTopic(s, b.NextTopic("cold"), ColdShape, b.Size)
			if err != nil {
				return err
			}
			topics = append(topics, f)
			time.Sleep(b.Waits.Settle)
			if err := timed(f.Bytes, func() error {
				if err := enableTiering(s, f.Topic); err != nil {
					return err
				}
				return clients.AwaitOffset(s, f.Topic, 1, clients.LatestTiered, f.End-1)
			}); err != nil {
				return err
			}
			return awaitCold(s, f)
		}},
		{Line: "floor", S: floor, Run: func(timed func(int64, func() error) error) error {
			return timed(local.Bytes, func() error { return clients.SendfileAll(floor, machine.Megabyte, files, 1) })
		}},
	}, b.FewReps(), false)
	if err != nil {
		return err
	}
	reads, err := b.Interleave([]suite.Contender{
		{Line: "gregor", S: s, Run: func(timed func(int64, func() error) error) error {
			f := topics[0]
			topics = topics[1:]
			return timed(f.Bytes, func() error { return clients.ReadAll(s, f) })
		}},
		{Line: "the same records from disk", S: s, Run: func(timed func(int64, func() error) error) error {
			return timed(local.Bytes, func() error { return clients.ReadAll(s, local) })
		}},
	}, b.FewReps(), false)
	if err != nil {
		return err
	}
	reportBeside(b.Report, "25.1 Copying a partition to the bucket over TLS", copies)
	b.Report.Note("A partition with %d MiB in batches of 64 KiB becomes tiered. CPU time is that of the whole broker until the bucket has the last "+
		"record, and includes checking the batches, reading a part of each object back, and the metadata. The floor reads the same bytes "+
		"from a file and writes them to `crypto/tls`.", b.Size/machine.Megabyte)
	reportBeside(b.Report, "25.1 Reading a partition from the bucket over TLS", reads)
	b.Report.Note("One consumer reads such a partition without TLS, 1 MiB in each fetch. The bucket adds no delay.")
	b.Report.Aim("CPU-s per GB copied to the bucket", copies[0].CPUPerGB().Median, 1.5)
	b.Report.Aim("CPU-s per GB read from the bucket", reads[0].CPUPerGB().Median, 1.5)
	return nil
}

// startEncryptingFloor returns a floor that sends over TLS, at an address that decrypts.
func startEncryptingFloor(b *suite.Bench) (floor *brokers.Subject, stop func(), err error) {
	port, err := harness.FreePort()
	if err != nil {
		return nil, nil, err
	}
	if floor, err = b.Tools.Prepare("floor", b.Dir); err != nil {
		return nil, nil, err
	}
	encrypted := fmt.Sprintf("127.0.0.1:%d", port)
	floor.Floor = exec.Command(b.Tools.Floor, floor.Addr, encrypted)
	floor.Floor.Stderr, floor.Addr = io.Discard, encrypted
	relay, err := clients.Decrypt(encrypted)
	if err != nil {
		return nil, nil, err
	}
	stop = func() {
		_ = relay.Close()
		floor.Stop()
	}
	if err := floor.Start(); err != nil {
		stop()
		return nil, nil, err
	}
	floor.Addr = relay.Addr().String()
	return floor, stop, nil
}

// reportBeside is a table of CPU per byte, with ratios to its last line.
func reportBeside(r *report.Report, title string, all []*stats.Series) {
	rows := [][]string{{"", "CPU-s per GB", "of the last line", "MB/s", "stolen at most"}}
	for _, s := range all {
		rows = append(rows, []string{
			s.Line, s.CPUPerGB().Format("%.3f"), report.Ratio(s, all[len(all)-1], (*stats.Series).CPUPerGB), s.Rate().Format("%.0f"),
			fmt.Sprintf("%.1f%%", 100*s.MostStolen()),
		})
	}
	r.Section(title, rows...)
}
