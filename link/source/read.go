package source

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/broker/peer"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

// Batches are records of one partition, aborted records included.
type Batches struct {
	// Bytes are whole batches. The first may begin before the offset that was asked for.
	Bytes   []byte
	Aborted []Aborted
	// Start is the log start, and End the high watermark.
	Start, LastStable, End int64
}

// Aborted is a transaction among Batches that was aborted.
type Aborted = peer.Aborted

// noSession is the session epoch of a fetch that wants none.
const noSession = -1

// Read reads from the leader as a consumer with read_committed does, and does not wait for records.
// The first batch may be larger than maxBytes.
func (s *Source) Read(ctx context.Context, id metadata.PartitionID, offset int64, maxBytes int32) (Batches, error) {
	return s.read(ctx, id, offset, maxBytes, true, 0)
}

// ReadUncommitted is Read up to the high watermark. It does not tell which transactions were aborted.
func (s *Source) ReadUncommitted(ctx context.Context, id metadata.PartitionID, offset int64, maxBytes int32) (Batches, error) {
	return s.read(ctx, id, offset, maxBytes, false, 0)
}

// tieredWait is how long the source may take to load records from its remote storage.
const tieredWait = 10 * time.Second

// ReadTiered is Read, or ReadUncommitted, for records that may be in the source's remote storage. A fetch that does not wait gets none of
// these, so ReadTiered waits if the response says that records follow.
func (s *Source) ReadTiered(ctx context.Context, id metadata.PartitionID, offset int64, maxBytes int32, committed bool) (Batches, error) {
	got, err := s.read(ctx, id, offset, maxBytes, committed, 0)
	if err != nil || len(got.Bytes) > 0 || offset >= got.End || committed && offset >= got.LastStable {
		return got, err
	}
	return s.read(ctx, id, offset, maxBytes, committed, tieredWait)
}

func (s *Source) read(ctx context.Context, id metadata.PartitionID, offset int64, maxBytes int32, committed bool, wait time.Duration) (Batches, error) {
	v, err := s.known(ctx)
	if err != nil {
		return Batches{}, err
	}
	broker, err := v.leader(id)
	if err != nil {
		s.markStale()
		return Batches{}, err
	}
	l := &leader{source: s, broker: broker, clientID: s.clientID, consumer: peer.Consumer{Committed: committed, LeaderEpoch: s.leaderEpoch}}
	defer l.Close()
	ctx, cancel := s.limit(ctx, queryTimeout)
	defer cancel()
	req := replication.FetchRequest{SessionEpoch: noSession, MaxBytes: maxBytes, Partitions: []replication.FetchPosition{
		{PartitionID: id, LastEpoch: replication.NoEpoch, Offset: offset, MaxBytes: maxBytes},
	}}
	if wait > 0 {
		req.MaxWait, req.MinBytes = wait, 1
	}
	var resp replication.FetchResponse
	for {
		if err := l.Fetch(ctx, &req, &resp); err != nil {
			return Batches{}, err
		}
		if resp.Err != nil || !resp.Withheld {
			break
		}
	}
	if resp.Err != nil || len(resp.Partitions) != 1 || resp.Partitions[0].PartitionID != id {
		return Batches{}, cmp.Or(resp.Err, errLeftOut)
	}
	got := resp.Partitions[0]
	if got.Err != nil {
		return Batches{}, got.Err
	}
	whole, err := wholeBatches(got.Records)
	return Batches{Bytes: whole, Aborted: l.consumer.Aborted, Start: got.LogStart, LastStable: l.consumer.LastStable, End: got.HighWatermark}, err
}

// wholeBatches leaves out the last batch if it is cut off.
func wholeBatches(records []byte) ([]byte, error) {
	size := 0
	for batch, err := range protocol.BatchesOrError(records) {
		if err != nil && !protocol.IsBatchShort(err) {
			return nil, err
		}
		size += len(batch)
	}
	return records[:size], nil
}

// Readable returns for each topic the reason why it may not be read, or nil. It fetches far beyond the
// end of the first partition. A broker checks permissions before anything else, so any broker can
// give the result, and no broker reads records.
func (s *Source) Readable(ctx context.Context, ids []metadata.ID) map[metadata.ID]error {
	verdicts := make(map[metadata.ID]error, len(ids))
	req := replication.FetchRequest{SessionEpoch: noSession, MaxBytes: 1}
	for _, id := range ids {
		if verdicts[id] == nil {
			verdicts[id] = errLeftOut
			req.Partitions = append(req.Partitions, replication.FetchPosition{
				PartitionID: metadata.PartitionID{Topic: id}, LastEpoch: replication.NoEpoch, Offset: math.MaxInt64, MaxBytes: 1,
			})
		}
	}
	if len(ids) == 0 {
		return verdicts
	}
	responses, err := askAny(ctx, s, func(ctx context.Context, c *conn) ([]replication.Fetched, error) {
		var resp replication.FetchResponse
		if err := s.fetch(ctx, c, &peer.Consumer{LeaderEpoch: s.leaderEpoch}, &req, &resp); err != nil {
			return nil, err
		}
		if resp.Err == nil && len(resp.Partitions) == 0 {
			return nil, errLeftOut // it throttles
		}
		return resp.Partitions, resp.Err
	})
	if err != nil {
		for id := range verdicts {
			verdicts[id] = err
		}
	}
	for _, f := range responses {
		if _, asked := verdicts[f.Topic]; !asked {
			continue
		}
		if verdicts[f.Topic] = f.Err; slices.ContainsFunc(errorsAfterAuthorization, func(e error) bool { return errors.Is(f.Err, e) }) {
			verdicts[f.Topic] = nil
		}
	}
	return verdicts
}

// errorsAfterAuthorization are the errors that only an authorized fetch can get.
var errorsAfterAuthorization = []error{
	kerr.OffsetOutOfRange, kerr.OffsetNotAvailable, kerr.NotLeaderForPartition, kerr.LeaderNotAvailable,
	kerr.ReplicaNotAvailable, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch, kerr.KafkaStorageError,
}
