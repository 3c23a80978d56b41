package short

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/protocol"
)

const (
	// fetchMemory is what one response of each broker may take together, after decompression.
	fetchMemory = 16 << 20
	// recordOverhead is about what the client needs for a record besides its bytes.
	recordOverhead = 200
	// firstFetch is small, because nothing is known about the compression yet.
	firstFetch, largestFetch = 256 << 10, 4 << 20
	// partitionFetch is Kafka's default of max.partition.fetch.bytes.
	partitionFetch = 1 << 20
)

// fetchSizeOptions adapt the size of fetches to the records, unless the user has chosen a size.
func fetchSizeOptions(props cli.Properties) []kgo.Opt {
	switch {
	case props["fetch.max.bytes"] != "":
		return nil
	case props["fetch.min.bytes"] != "", props["max.partition.fetch.bytes"] != "":
		return []kgo.Opt{kgo.FetchMaxBytes(largestFetch)}
	}
	return []kgo.Opt{kgo.FetchMaxBytes(firstFetch), kgo.WithHooks(&fetchSizer{brokers: map[int32]bool{}})}
}

// fetchSizer asks for fewer bytes the more the batches expand, because the client decompresses a whole response at once.
// A broker sends at least one batch, however small the limit is.
type fetchSizer struct {
	mu      sync.Mutex
	client  *kgo.Client
	brokers map[int32]bool
	// fetched and expanded are the sizes of the recent batches, on the wire and in memory.
	fetched, expanded int64
}

// OnNewClient implements kgo.HookNewClient.
func (s *fetchSizer) OnNewClient(client *kgo.Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.client = client
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (s *fetchSizer) OnFetchBatchRead(broker kgo.BrokerMetadata, _ string, _ int32, batch kgo.FetchBatchMetrics) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.brokers[broker.NodeID] = true
	if s.expanded > fetchMemory {
		s.fetched, s.expanded = s.fetched/2, s.expanded/2
	}
	s.fetched += int64(protocol.BatchHeaderLen + batch.CompressedBytes)
	s.expanded += int64(protocol.BatchHeaderLen + batch.UncompressedBytes + batch.NumRecords*recordOverhead)
	size := int32(min(fetchMemory*s.fetched/s.expanded/int64(len(s.brokers))+1, largestFetch))
	s.client.UpdateFetchMaxBytes(size, min(size, partitionFetch))
}
