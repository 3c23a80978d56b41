package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

// A fetch compares two logs by offset and leader epoch. A source that was started from disk snapshots uses both again, for other records.
// Such a start ends all connections. So a mirror partition continues on a connection only after the source has sent, on that connection,
// the batch with which the mirror ends (rule F7 of docs/guarantees.md).

const sourceReusesEpochs = "The source has used a leader epoch twice, as after a start from a disk snapshot, so its records differ from this cluster's."

const (
	// lastBatchWait is how long the source may take to load a batch from its remote storage.
	lastBatchWait = time.Second
	// largerBatchBytes is asked for once the size of the mirror's batch was too little.
	largerBatchBytes = 1 << 20
	noSession        = -1
)

var errSourceMovedOn = errors.New("the source's log has changed while it was compared with the mirror's")

// comparingLeader is a broker of the source. It fails a fetch, and pauses the link, if the source contradicts a mirror's log.
// One fetcher uses it.
type comparingLeader struct {
	replication.Leader
	n *session
	// agreed are the partitions that were compared on the present connection, and have not been truncated since.
	agreed map[replication.PartitionID]bool
}

func (n *session) newComparingLeader(broker int32, clientID string) *comparingLeader {
	c := &comparingLeader{n: n}
	c.Leader = n.source.ObservedLeader(broker, clientID, func() { c.agreed = map[replication.PartitionID]bool{} })
	return c
}

// comparison is a partition of a response that waits for the source's version of the mirror's last batch.
type comparison struct {
	got  *replication.Fetched
	last batchSummary
}

func (c *comparingLeader) Fetch(ctx context.Context, req *replication.FetchRequest, resp *replication.FetchResponse) error {
	if err := c.Leader.Fetch(ctx, req, resp); err != nil {
		return err
	}
	due := map[replication.PartitionID]comparison{}
	for i := range resp.Partitions {
		switch got := &resp.Partitions[i]; {
		case got.Diverging != nil && c.endsPresentEpoch(got):
			return c.contradicts(ctx, got.PartitionID)
		case got.Diverging != nil || errors.Is(got.Err, kerr.OffsetOutOfRange):
			delete(c.agreed, got.PartitionID)
		case got.Err == nil && !c.agreed[got.PartitionID]:
			switch last, err := c.lastBatch(got.PartitionID); {
			case err != nil:
				got.Records, got.Err = nil, err
			case !last.hasRecords || c.knownToReuseEpochs(got.PartitionID):
				c.agreed[got.PartitionID] = true
			case got.HighWatermark > last.lastOffset: // a new leader serves the batch only later, and until then no records either
				due[got.PartitionID] = comparison{got, last}
			}
		}
	}
	if len(due) == 0 {
		return nil
	}
	for i := range resp.Partitions { // the next fetch reuses the connection's buffer
		resp.Partitions[i].Records = bytes.Clone(resp.Partitions[i].Records)
	}
	return c.compare(ctx, due, req.MaxBytes)
}

// endsPresentEpoch reports whether the source takes back records of the epoch in which it still leads. After an unclean election, the
// source leads in a later epoch than that of the records.
func (c *comparingLeader) endsPresentEpoch(got *replication.Fetched) bool {
	there, known := partitionIn(c.n.source.View(), got.PartitionID)
	return known && there.LeaderEpoch <= got.Diverging.Epoch && !c.knownToReuseEpochs(got.PartitionID)
}

// knownToReuseEpochs reports whether a restore of the source may have lost the partition. Rules F5 and F6 cover that case.
func (c *comparingLeader) knownToReuseEpochs(id replication.PartitionID) bool {
	img := c.n.o.Cluster.Image()
	t := img.TopicByID(id.Topic)
	return t != nil && (t.Source.LostPartitions || id.Partition > 0 && wasRestored(img, c.n.source.View(), metadata.PartitionID{Topic: id.Topic}))
}

// compare asks the source for the last batches of all due partitions. It takes several fetches if the batches exceed maxBytes.
func (c *comparingLeader) compare(ctx context.Context, due map[replication.PartitionID]comparison, maxBytes int32) error {
	agreed := c.agreed // a new connection must not inherit the results
	var resp replication.FetchResponse
	for least := int32(0); len(due) > 0; least = largerBatchBytes {
		req := replication.FetchRequest{SessionEpoch: noSession, MaxWait: lastBatchWait, MinBytes: 1, MaxBytes: maxBytes}
		for id, d := range due {
			req.Partitions = append(req.Partitions, replication.FetchPosition{
				PartitionID: id, Offset: d.last.lastOffset, LastEpoch: d.last.epoch, MaxBytes: max(d.last.size, least),
			})
		}
		slices.SortFunc(req.Partitions, func(a, b replication.FetchPosition) int { return bytes.Compare(a.Topic[:], b.Topic[:]) })
		if err := c.Leader.Fetch(ctx, &req, &resp); err != nil || resp.Err != nil {
			return fmt.Errorf("comparing the mirror's last records with the source's: %w", cmp.Or(err, resp.Err))
		}
		waiting := len(due)
		for i := range resp.Partitions {
			there := &resp.Partitions[i]
			d, asked := due[there.PartitionID]
			first, _, err := protocol.NextBatch(there.Records)
			switch {
			case !asked, there.Err == nil && there.Diverging == nil && err != nil:
				continue
			case errors.Is(there.Err, kerr.OffsetOutOfRange): // the source has deleted the batch, or the next fetch truncates the mirror
				agreed[there.PartitionID] = true
			case there.Err != nil || there.Diverging != nil || first.BaseOffset() <= d.last.lastOffset && first.LeaderEpoch() > d.last.epoch:
				d.got.Records, d.got.Err = nil, cmp.Or(there.Err, errSourceMovedOn)
			case d.last.contradicts(summarize(first)):
				return c.contradicts(ctx, there.PartitionID)
			default:
				agreed[there.PartitionID] = true
			}
			delete(due, there.PartitionID)
		}
		if len(due) == waiting && !resp.Withheld { // compaction has removed all batches from these offsets on
			for id := range due {
				agreed[id] = true
			}
			return nil
		}
	}
	return nil
}

// contradicts pauses the link even if the operator has accepted losses: the mirror's replicas compare their logs by the same epochs, so
// no truncation could make them follow such a source.
func (c *comparingLeader) contradicts(ctx context.Context, id replication.PartitionID) error {
	if t := c.n.o.Cluster.Image().TopicByID(id.Topic); t != nil {
		c.n.log.Error().Str("topic", t.Name).Int32("partition", id.Partition).Msg("the source has used a leader epoch of this partition twice")
	}
	return c.n.pause(ctx, sourceReusesEpochs)
}

// lastBatch returns the zero summary if the mirror partition has no record on its disk.
func (c *comparingLeader) lastBatch(id replication.PartitionID) (batchSummary, error) {
	_, led, err := c.n.ledPartition(id)
	if err != nil {
		return batchSummary{}, err
	}
	end := led.Log.LogEndOffset()
	if end <= led.Log.LogStartOffset() {
		return batchSummary{}, nil
	}
	slice, err := led.Log.Read(end-1, 1, end, true)
	if err != nil {
		return batchSummary{}, err
	}
	defer slice.Release()
	records, err := slice.AppendTo(nil)
	if err != nil || len(records) == 0 {
		return batchSummary{}, err
	}
	batch, _, err := protocol.NextBatch(records)
	if err != nil {
		return batchSummary{}, err
	}
	return summarize(batch), nil
}

// batchSummary is what two copies of a batch are compared by.
type batchSummary struct {
	batchIdentity
	size       int32
	hasRecords bool
	// content is the zero value if compaction has rewritten the batch.
	content batchContent
}

// batchIdentity is what compaction keeps of a batch that still has records.
type batchIdentity struct {
	baseOffset, lastOffset, producerID int64
	epoch, baseSequence                int32
}

type batchContent struct {
	known        bool
	maxTimestamp int64
	// checksum is not the batch's CRC, which changes when gregor's compaction clears the transactional flag.
	checksum uint32
}

func summarize(b protocol.Batch) batchSummary {
	s := batchSummary{
		batchIdentity: batchIdentity{b.BaseOffset(), b.LastOffset(), b.ProducerID(), b.LeaderEpoch(), b.BaseSequence()},
		size:          int32(min(len(b), largerBatchBytes)), hasRecords: b.Count() > 0,
	}
	if b.Count() == b.LastOffsetDelta()+1 && !b.HasDeleteHorizon() {
		s.content = batchContent{true, b.MaxTimestamp(), crc32.ChecksumIEEE(b.Payload())}
	}
	return s
}

// contradicts reports whether both batches have a common offset, and cannot be copies of one batch.
func (s batchSummary) contradicts(other batchSummary) bool {
	if !s.hasRecords || !other.hasRecords || other.baseOffset > s.lastOffset || s.baseOffset > other.lastOffset {
		return false
	}
	return s.batchIdentity != other.batchIdentity || s.content.known && other.content.known && s.content != other.content
}
