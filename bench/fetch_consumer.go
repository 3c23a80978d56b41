package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// consumerFetch is scenario 4 for a client that waits for its records, copies them and decodes them. The broker then pays for waking
// the client, and for waiting itself.
func (b *bench) consumerFetch() (err error) {
	b.logf("scenario 4.2: catch-up fetch by franz-go")
	var f filled
	for _, s := range b.brokers() {
		if f, err = s.fillTopic("consumed", bulkShapes[1].shape, 2*b.size); err != nil {
			return err
		}
		defer s.deleteTopic(f.topic) //nolint:errcheck // nothing depends on it
	}
	files, err := b.gregor.logFiles(f.topic, f.partitions)
	if err != nil {
		return err
	}
	if err := b.warmUp(b.kafka, b.warmup/2, func() error { return b.kafka.readAllInSession(f) }); err != nil {
		return err
	}
	for _, s := range b.brokers() { // a virtual machine may evict the files that nobody reads during Kafka's warm-up
		if err := s.readAllInSession(f); err != nil {
			return err
		}
	}
	all, err := b.interleave(b.contenders(func(s *subject) contender {
		return contender{s.name, s, func(timed func(int64, func() error) error) error {
			time.Sleep(b.waits.settle)
			if s.broker == nil {
				return timed(f.bytes, func() error { return decodeFromFloor(s, f, files) })
			}
			return timed(f.bytes, func() error { return s.readAllInSession(f) })
		}}
	}), b.reps, b.calls)
	if err != nil {
		return err
	}
	b.report.table("4.2 Catch-up fetch by franz-go, warm page cache: 1 MiB of each of 6 partitions", "GB", all)
	b.report.note("The floor's client reads each response into a new buffer as franz-go does, and decodes it with franz-go's own function.")
	b.report.ratioAim("fetch by franz-go against plain sendfile", all, "gregor", "floor", (*series).cpuPerGB, 1.15)
	b.report.ratioAim("the same against Kafka", all, "gregor", "kafka", (*series).cpuPerGB, 0.8)
	return nil
}

func decodeFromFloor(floor *subject, f filled, files []string) error {
	conn, err := net.Dial("tcp", floor.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := fmt.Fprintf(conn, "fetch %d %s\n", megabyte/f.batchBytes*f.batchBytes, strings.Join(files, " ")); err != nil {
		return err
	}
	decompressor := kgo.DefaultDecompressor()
	for left := f.end * int64(f.partitions); left > 0; {
		response, err := fetchFromFloor(conn)
		if err != nil {
			return err
		}
		for batches := range slices.Chunk(response, len(response)/len(files)) {
			part := kmsg.FetchResponseTopicPartition{RecordBatches: batches}
			decoded, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &part, decompressor, nil)
			if decoded.Err != nil {
				return decoded.Err
			}
			left -= int64(len(decoded.Records))
		}
	}
	return nil
}

func fetchFromFloor(conn net.Conn) ([]byte, error) {
	if _, err := conn.Write(make([]byte, 64)); err != nil {
		return nil, err
	}
	var size uint64
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size == 0 {
		return nil, errNoBatch
	}
	response := make([]byte, size)
	_, err := io.ReadFull(conn, response)
	return response, err
}
