package main

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
)

const (
	compactionBatch = 5000 // records
	// compactionSegment is segment.ms. A record with a timestamp that much ahead closes the segment.
	compactionSegment = 30 * time.Minute
)

// compaction measures the cleaning of one segment in which nearly all keys differ.
func (b *bench) compaction() error {
	b.logf("scenario 23: compaction of %d keys", b.keys)
	impatient := b.tools
	impatient.both = []string{"log.cleaner.backoff.ms=100"}
	var trials []trial
	for _, name := range names(b.brokers()) {
		s, err := impatient.prepare(name, b.dir)
		if err != nil {
			return err
		}
		defer s.stop()
		if err := s.start(); err != nil {
			return err
		}
		err = b.warmUp(s, b.warmup/2, func() error {
			_, err := b.compactOnce(s, b.keys/5, s.timed)
			return err
		})
		if err != nil {
			return err
		}
		trials = append(trials, trial{name, func() (sample, error) { return b.compactOnce(s, b.keys, s.timed) }})
	}
	rows, err := b.takeTurns(trials, b.slowReps())
	if err != nil {
		return err
	}
	b.report.costs(fmt.Sprintf("23. Compaction of %d keys", b.keys), "record", rows)
	b.report.note("One segment holds %d records with keys of 16 B and values of 20 B. CPU time is that of the whole broker, from the roll of "+
		"the segment until the cleaned segment is in use.", compactionRecords(b.keys))
	b.report.ratioAim("compaction against Kafka", rows, "gregor", "kafka", (*series).cpuEach, 0.35)
	return nil
}

// compactionRecords is how many records are written: the first 2% of the keys come twice.
func compactionRecords(keys int) int { return keys + max(keys/50, 1) }

func (b *bench) compactOnce(s *subject, keys int, timed func(records int64, work func() error) (sample, error)) (sample, error) {
	b.topics++
	topic := fmt.Sprintf("compacted-%d", b.topics)
	if err := s.createTopic(topic, 1, "cleanup.policy=compact", fmt.Sprint("segment.ms=", compactionSegment.Milliseconds())); err != nil {
		return sample{}, err
	}
	c, err := dialRaw(s.addr)
	if err != nil {
		return sample{}, err
	}
	defer c.close()
	records, now := compactionRecords(keys), time.Now()
	for from := 0; from < records; from += compactionBatch {
		if err := c.produceKeys(topic, from, min(from+compactionBatch, records), keys, now); err != nil {
			return sample{}, err
		}
	}
	if err := s.syncSegment(topic); err != nil {
		return sample{}, err
	}
	if err := b.warmMemory(diskSize(filepath.Join(s.broker.DataDir, topic+"-0"))); err != nil {
		return sample{}, err
	}
	m, err := timed(int64(records), func() error {
		if err := c.produceKeys(topic, 0, 1, keys, now.Add(compactionSegment+time.Minute)); err != nil {
			return err
		}
		return c.awaitFirstOffset(topic, int64(records-keys))
	})
	return m, cmp.Or(err, s.deleteTopic(topic))
}

// produceKeys writes one batch with the records from..to-1, whose keys repeat after keys records.
func (c *rawConn) produceKeys(topic string, from, to, keys int, timestamp time.Time) error {
	records, value := make([]protocol.Record, to-from), make([]byte, 20)
	for i := range records {
		key := binary.BigEndian.AppendUint64([]byte("customer"), uint64((from+i)%keys))
		records[i] = protocol.Record{OffsetDelta: int32(i), Key: key, Value: value}
	}
	batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: timestamp.UnixMilli(), LeaderEpoch: -1}, records)
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 12, -1, 30_000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	resp, err := c.ask(req)
	if err != nil {
		return err
	}
	return failed("Produce", resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

// syncSegment writes a topic's only segment to the disk. Otherwise the broker would do so at the
// roll, and the work would count as compaction.
func (s *subject) syncSegment(topic string) error {
	f, err := s.openSegment(topic)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

// awaitFirstOffset returns when the first record of partition 0 has the given offset. It polls,
// because a broker tells no client of a compaction.
func (c *rawConn) awaitFirstOffset(topic string, want int64) error {
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Timestamp = 0 // finds the first record, where "earliest" would give the log start offset
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version = 7
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{part}}}
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		resp, err := c.ask(req)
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

// openSegment opens a topic's only segment.
func (s *subject) openSegment(topic string) (*os.File, error) {
	files, err := s.logFiles(topic, 1)
	if err != nil {
		return nil, err
	}
	return os.Open(files[0])
}
