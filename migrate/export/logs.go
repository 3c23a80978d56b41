package export

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/coordinator/logstate"
	"github.com/gregor-broker/gregor/internal/filemode"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// completeLogs leaves the node's logs as a clean shutdown of Kafka would.
func (e *exporter) completeLogs(ctx context.Context, p *plan, own *report) error {
	logs := p.logsOf(own)
	e.progress.begin("completing", len(logs))
	for i, d := range e.dirs {
		if !d.HasLogs {
			continue
		}
		here := slices.DeleteFunc(slices.Clone(logs), func(l replica) bool { return l.Dir != i })
		kept := map[string]bool{markerFile: true}
		for _, l := range here {
			kept[l.String()] = !metadata.IsInternal(l.Topic)
		}
		if err := removeExcept(d.To, func(name string) bool { return kept[name] }); err != nil {
			return err
		}
		if err := e.writeCoordinators(ctx, p, d, here); err != nil {
			return err
		}
		for _, l := range here {
			if err := errors.Join(ctx.Err(), e.completeLog(ctx, filepath.Join(d.To, l.String()), l)); err != nil {
				return err
			}
			e.progress.advance()
		}
		if err := writeCheckpoints(d.To, here); err != nil {
			return err
		}
	}
	return nil
}

// writeCoordinators writes through package storage, which adds the indexes and the producer snapshots.
func (e *exporter) writeCoordinators(ctx context.Context, p *plan, d directory, logs []replica) error {
	logs = slices.DeleteFunc(slices.Clone(logs), func(l replica) bool { return !metadata.IsInternal(l.Topic) })
	m, err := e.openLogs(p.img.ClusterID, d.work())
	if err != nil {
		return err
	}
	for _, l := range logs {
		if err := writeCoordinator(m, l, p.coordinators.Topics[l.Topic][l.Partition]); err != nil {
			return errors.Join(err, m.Close(ctx))
		}
	}
	if err := m.Close(ctx); err != nil {
		return err
	}
	for _, l := range logs {
		if err := os.Rename(filepath.Join(d.work(), l.String()), filepath.Join(d.To, l.String())); err != nil {
			return err
		}
	}
	return nil
}

func writeCoordinator(m *storage.Manager, l replica, live []logstate.Record) error {
	cfg := logconfig.Default()
	cfg.SegmentMs = math.MaxInt64 // the records' timestamps are not in order
	log, err := m.CreateLogIn(m.DirPaths()[0], l.TopicPartition, storage.TopicID(l.TopicID), cfg)
	if err != nil {
		return err
	}
	var batch []byte
	for offset, record := range live {
		batch = record.AppendBatch(batch[:0], int64(offset), l.lastEpoch())
		if _, err := log.AppendAsFollower(batch, l.lastEpoch()); err != nil {
			return err
		}
	}
	return nil
}

var kafkaLogFile = regexp.MustCompile(`^(partition\.metadata|leader-epoch-checkpoint|[0-9]{20}\.(log|index|timeindex|txnindex|snapshot))$`)

// completeLog removes gregor's files, and makes sure that Kafka neither truncates a linked segment nor appends to one.
func (e *exporter) completeLog(ctx context.Context, dir string, l replica) error {
	if err := removeExcept(dir, kafkaLogFile.MatchString); err != nil {
		return err
	}
	files, err := vfs.OS{}.List(dir)
	if err != nil {
		return err
	}
	segments := segmentsOf(files)
	appendable := false // whether the last segment is the output's own, and has records
	for i, s := range segments {
		linked := s.Links > 1
		if needsCopy(segments, i, l) {
			if err := e.replaceByCopy(ctx, filepath.Join(dir, s.Name)); err != nil {
				return err
			}
			linked = false
		}
		appendable = !linked && s.Size > 0
	}
	if appendable {
		return nil
	}
	return beginSegment(dir, l.End)
}

// needsCopy reports whether a segment of a log is a hard link that Kafka may truncate.
func needsCopy(segments []segment, i int, l replica) bool {
	end := l.End
	if i+1 < len(segments) {
		end = segments[i+1].base
	}
	return segments[i].Links > 1 && end > l.keptBelow
}

func (e *exporter) replaceByCopy(ctx context.Context, name string) error {
	defer os.Remove(name + tmpSuffix) // after an error, it may hold the disk's last free bytes
	if err := e.copier.Copy(ctx, name, name+tmpSuffix); err != nil {
		return err
	}
	// After a power cut, a repetition must find either the link or the whole copy.
	f, err := vfs.OS{}.Open(name + tmpSuffix)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(name+tmpSuffix, name)
}

// beginSegment creates the missing files of an empty segment. Kafka logs an error for a missing index.
func beginSegment(dir string, base int64) error {
	for _, suffix := range []string{".log", ".index", ".timeindex"} {
		f, err := vfs.OS{}.OpenOrCreate(filepath.Join(dir, fmt.Sprintf("%020d%s", base, suffix)))
		if err != nil {
			return err
		}
		f.Close()
	}
	return nil
}

func writeCheckpoints(dir string, logs []replica) error {
	for name, offset := range map[string]func(replica) int64{
		"log-start-offset-checkpoint":      func(l replica) int64 { return l.Start },
		"cleaner-offset-checkpoint":        func(l replica) int64 { return l.Cleaned },
		"replication-offset-checkpoint":    func(l replica) int64 { return l.HighWatermark },
		"recovery-point-offset-checkpoint": func(l replica) int64 { return l.End },
	} {
		var lines []string
		for _, l := range logs {
			if offset(l) > 0 {
				lines = append(lines, fmt.Sprintln(l.Topic, l.Partition, offset(l)))
			}
		}
		if err := os.WriteFile(filepath.Join(dir, name), fmt.Appendf(nil, "0\n%d\n%s", len(lines), strings.Join(lines, "")), filemode.File); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(dir, ".kafka_cleanshutdown"), []byte(`{"version":0,"brokerEpoch":-1}`), filemode.File)
}
