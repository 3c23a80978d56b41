package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/remote"
)

// A restore point may have the commit markers of a transaction in only some of its partitions. After a restore, the transaction coordinator
// writes the other markers. No coordinator knows an undeleted topic, so the undelete reads the decisions from the same restore point.

// maxInflatedStates bounds a decompressed batch of __transaction_state.
const maxInflatedStates = 256 << 20

// preparedCommits has the transactions of one partition of __transaction_state whose last record is PrepareCommit, by the record's key.
type preparedCommits map[string]kmsg.TxnMetadataValue

// findCommits returns, by partition, the producers whose open transaction in a topic was committed. A decision counts only if its cut and the
// partition's cut are of one moment, because it may otherwise belong to another transaction. all is false if some decisions are unknown.
func (p *Point) findCommits(ctx context.Context, store remote.Store, budget readBudget, t *metadata.Topic) (commits map[int32][]int64, all bool, _ error) {
	if p.image.IsShadow(t) {
		return nil, true, nil // a link copies each partition at its own pace
	}
	var readings []*reading
	var shards []preparedCommits
	for _, c := range p.rangesOf(metadata.TransactionsTopic) {
		shard := preparedCommits{}
		readings, shards = append(readings, p.newReading(c, shard.replay)), append(shards, shard)
	}
	if err := p.readRecords(ctx, store, budget, readings, func(*reading) error { return nil }); err != nil {
		return nil, false, err
	}
	commits, all = map[int32][]int64{}, true
	for i, r := range readings {
		if r.damage != nil || r.isOld() {
			all = false
		} else {
			shards[i].addTo(commits, t.Name)
		}
	}
	for _, c := range p.rangesOf(t.Name) {
		if slices.Sort(commits[c.Partition]); c.isOld() {
			delete(commits, c.Partition)
			all = all && len(readings) == 0 // without the coordinators' topic, the cluster has had no transactions
		}
	}
	return commits, all, nil
}

func (s preparedCommits) addTo(commits map[int32][]int64, topic string) {
	for _, txn := range s {
		for _, t := range txn.Topics {
			if t.Topic != topic {
				continue
			}
			for _, n := range t.Partitions {
				commits[n] = append(commits[n], txn.ProducerID)
			}
		}
	}
}

func (s preparedCommits) replay(batches []byte) error {
	for b, err := range protocol.BatchesOrError(batches) {
		if err == nil && hasRecords(b) {
			err = s.replayBatch(b)
		}
		if err != nil {
			return fmt.Errorf("a batch is %w: %w", errDamaged, err)
		}
	}
	return nil
}

func (s preparedCommits) replayBatch(b protocol.Batch) error {
	records := b.Records(maxInflatedStates)
	for record := range records.All {
		if txn := kmsg.NewTxnMetadataValue(); txn.ReadFrom(record.Value) == nil && txn.State == kmsg.TransactionStatePrepareCommit {
			s[string(record.Key)] = txn
		} else {
			delete(s, string(record.Key)) // also for a tombstone
		}
	}
	return records.Err()
}
