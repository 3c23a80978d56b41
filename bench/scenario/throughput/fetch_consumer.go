package throughput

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

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

// ConsumerFetch is scenario 4 for a client that waits for its records, copies them and decodes them. The broker then pays for waking
// the client, and for waiting itself.
func ConsumerFetch(b *suite.Bench) (err error) {
	b.Logf("scenario 4.2: catch-up fetch by franz-go")
	var f clients.Filled
	for _, s := range b.Brokers() {
		if f, err = clients.FillTopic(s, "consumed", clients.BulkShapes[1].Shape, 2*b.Size); err != nil {
			return err
		}
		defer s.DeleteTopic(f.Topic) //nolint:errcheck // nothing depends on it
	}
	files, err := b.Gregor.LogFiles(f.Topic, f.Partitions)
	if err != nil {
		return err
	}
	if err := b.WarmUp(b.Kafka, b.Warmup/2, func() error { return clients.ReadAllInSession(b.Kafka, f) }); err != nil {
		return err
	}
	for _, s := range b.Brokers() { // a virtual machine may evict the files that nobody reads during Kafka's warm-up
		if err := clients.ReadAllInSession(s, f); err != nil {
			return err
		}
	}
	all, err := b.Interleave(b.Contenders(func(s *brokers.Subject) suite.Contender {
		return suite.Contender{Line: s.Name, S: s, Run: func(timed func(int64, func() error) error) error {
			time.Sleep(b.Waits.Settle)
			if s.Broker == nil {
				return timed(f.Bytes, func() error { return decodeFromFloor(s, f, files) })
			}
			return timed(f.Bytes, func() error { return clients.ReadAllInSession(s, f) })
		}}
	}), b.Reps, b.Calls)
	if err != nil {
		return err
	}
	b.Report.Table("4.2 Catch-up fetch by franz-go, warm page cache: 1 MiB of each of 6 partitions", "GB", all)
	b.Report.Note("The floor's client reads each response into a new buffer as franz-go does, and decodes it with franz-go's own function.")
	b.Report.RatioAim("fetch by franz-go against plain sendfile", all, "gregor", "floor", (*stats.Series).CPUPerGB, 1.15)
	b.Report.RatioAim("the same against Kafka", all, "gregor", "kafka", (*stats.Series).CPUPerGB, 0.8)
	return nil
}

func decodeFromFloor(floor *brokers.Subject, f clients.Filled, files []string) error {
	conn, err := net.Dial("tcp", floor.Addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := fmt.Fprintf(conn, "fetch %d %s\n", machine.Megabyte/f.BatchBytes*f.BatchBytes, strings.Join(files, " ")); err != nil {
		return err
	}
	decompressor := kgo.DefaultDecompressor()
	for left := f.End * int64(f.Partitions); left > 0; {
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
		return nil, clients.ErrNoBatch
	}
	response := make([]byte, size)
	_, err := io.ReadFull(conn, response)
	return response, err
}
