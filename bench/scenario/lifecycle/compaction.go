package lifecycle

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

const (
	compactionBatch = 5000 // records
	// compactionSegment is segment.ms. A record with a timestamp that much ahead closes the segment.
	compactionSegment = 30 * time.Minute
)

// Compaction measures the cleaning of one segment in which nearly all keys differ.
func Compaction(b *suite.Bench) error {
	b.Logf("scenario 23: compaction of %d keys", b.Keys)
	impatient := b.Tools
	impatient.Both = []string{"log.cleaner.backoff.ms=100"}
	var trials []suite.Trial
	for _, name := range suite.Names(b.Brokers()) {
		s, err := impatient.Prepare(name, b.Dir)
		if err != nil {
			return err
		}
		defer s.Stop()
		if err := s.Start(); err != nil {
			return err
		}
		err = b.WarmUp(s, b.Warmup/2, func() error {
			_, err := CompactOnce(b, s, b.Keys/5, s.Timed)
			return err
		})
		if err != nil {
			return err
		}
		trials = append(trials, suite.Trial{Line: name, Run: func() (stats.Sample, error) { return CompactOnce(b, s, b.Keys, s.Timed) }})
	}
	rows, err := b.TakeTurns(trials, b.SlowReps())
	if err != nil {
		return err
	}
	b.Report.Costs(fmt.Sprintf("23. Compaction of %d keys", b.Keys), "record", rows)
	b.Report.Note("One segment holds %d records with keys of 16 B and values of 20 B. CPU time is that of the whole broker, from the roll of "+
		"the segment until the cleaned segment is in use.", compactionRecords(b.Keys))
	b.Report.RatioAim("compaction against Kafka", rows, "gregor", "kafka", (*stats.Series).CPUEach, 0.35)
	return nil
}

// compactionRecords is how many records are written: the first 2% of the keys come twice.
func compactionRecords(keys int) int { return keys + max(keys/50, 1) }

func CompactOnce(b *suite.Bench, s *brokers.Subject, keys int, timed func(records int64, work func() error) (stats.Sample, error)) (stats.Sample, error) {
	b.Topics++
	topic := fmt.Sprintf("compacted-%d", b.Topics)
	if err := s.CreateTopic(topic, 1, "cleanup.policy=compact", fmt.Sprint("segment.ms=", compactionSegment.Milliseconds())); err != nil {
		return stats.Sample{}, err
	}
	c, err := clients.DialRaw(s.Addr)
	if err != nil {
		return stats.Sample{}, err
	}
	defer c.Close()
	records, now := compactionRecords(keys), time.Now()
	for from := 0; from < records; from += compactionBatch {
		if err := c.ProduceKeys(topic, from, min(from+compactionBatch, records), keys, now); err != nil {
			return stats.Sample{}, err
		}
	}
	if err := syncSegment(s, topic); err != nil {
		return stats.Sample{}, err
	}
	if err := b.WarmMemory(brokers.DiskSize(filepath.Join(s.Broker.DataDir, topic+"-0"))); err != nil {
		return stats.Sample{}, err
	}
	m, err := timed(int64(records), func() error {
		if err := c.ProduceKeys(topic, 0, 1, keys, now.Add(compactionSegment+time.Minute)); err != nil {
			return err
		}
		return awaitFirstOffset(c, topic, int64(records-keys))
	})
	return m, cmp.Or(err, s.DeleteTopic(topic))
}

// syncSegment writes a topic's only segment to the disk. Otherwise the broker would do so at the
// roll, and the work would count as compaction.
func syncSegment(s *brokers.Subject, topic string) error {
	f, err := s.OpenSegment(topic)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

// awaitFirstOffset returns when the first record of partition 0 has the given offset. It polls,
// because a broker tells no client of a compaction.
func awaitFirstOffset(c *clients.RawConn, topic string, want int64) error {
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Timestamp = 0 // finds the first record, where "earliest" would give the log start offset
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version = 7
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{part}}}
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		resp, err := c.Ask(req)
		if err != nil {
			return err
		}
		// A read can fail while the segment is replaced, so an error code does not end the wait.
		if got := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]; got.ErrorCode == 0 && got.Offset == want {
			return nil
		}
	}
	return errors.New("the log is not compacted")
}
