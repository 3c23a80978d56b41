package metadata

import (
	"fmt"
	"slices"
)

// SurvivedPrefix begins the keys that list Reconciliation.Survived. They stay until the next restore.
const SurvivedPrefix = prefixRestore + "survived/"

// RestoreSource names the restore point of a restore from a bucket.
type RestoreSource struct {
	Point string `json:"point"`
	// Newest is the newest restore point in the bucket, and ElapsedMs is its age at the restore. Together they show how far the
	// offsets of the lost cluster may have come.
	Newest    string `json:"newest"`
	ElapsedMs int64  `json:"elapsedMs"`
	// LaterEpoch is the highest leader epoch in Newest if another restore or a take-over lies between Point and Newest, and otherwise 0.
	LaterEpoch int32 `json:"laterEpoch,omitempty"`
}

// SkipEpoch is the leader epoch of the empty batch with which a restored log skips the offsets that the lost cluster may have
// used. It is above every epoch of that cluster, and not above the epoch that Reconcile gives the partition.
func (r Restore) SkipEpoch(leaderEpoch int32) int32 {
	return max(leaderEpoch+epochMargin, r.firstEpoch())
}

// RestoredSince says whether a restore lies between two leader epochs of a partition. A restore raises the epoch by far more than
// elections do.
func RestoredSince(earlier, epoch int32) bool { return epoch-earlier >= epochMargin/2 }

// HasRegistered says whether a broker has registered since the metadata was created or restored.
func (i *Image) HasRegistered(broker int32) bool {
	s := i.brokerState(broker)
	return s != nil && s.epoch != 0
}

// survivedPoint says whether one of a partition's logs would win an election against a log that ends at the restore point.
func survivedPoint(logs map[int32]ReportedLog) bool {
	for _, built := range logs {
		for _, other := range logs {
			if built.AtPoint && other.aheadOf(built.LogEnd) {
				return true
			}
		}
	}
	return false
}

type survivedRecord struct {
	V          int           `json:"v"`
	Partitions []PartitionID `json:"partitions"`
}

func (r survivedRecord) version() int { return r.V }

func putSurvived(partitions []PartitionID) (ops []Op) {
	for some := range slices.Chunk(partitions, logsPerValue) {
		ops = append(ops, Op{Key: fmt.Sprint(SurvivedPrefix, len(ops)), Value: encode(survivedRecord{V: 1, Partitions: some})})
	}
	return ops
}

// ReadSurvived returns the partitions in a listing of SurvivedPrefix.
func ReadSurvived(kvs []KV) (map[PartitionID]bool, error) {
	survived := map[PartitionID]bool{}
	for _, kv := range kvs {
		r, err := decode[survivedRecord](kv)
		if err != nil {
			return nil, err
		}
		for _, p := range r.Partitions {
			survived[p] = true
		}
	}
	return survived, nil
}

// SkipsPrefix begins the keys that list the SurvivorSkips of a restore. They stay until the next restore.
const SkipsPrefix = prefixRestore + "skips/"

// SurvivorSkip makes the highest logs of a partition, which have survived and end at After, continue at To in a new leader epoch. The
// other replicas copy that from their leader.
type SurvivorSkip struct {
	PartitionID
	After LogEnd
	To    int64
	Epoch int32
}

type skipsRecord struct {
	V     int            `json:"v"`
	Skips []SurvivorSkip `json:"skips"`
}

func (r skipsRecord) version() int { return r.V }

func putSurvivorSkips(skips []SurvivorSkip) (ops []Op) {
	for some := range slices.Chunk(skips, logsPerValue) {
		ops = append(ops, Op{Key: fmt.Sprint(SkipsPrefix, len(ops)), Value: encode(skipsRecord{V: 1, Skips: some})})
	}
	return ops
}

// ReadSurvivorSkips returns the skips in a listing of SkipsPrefix.
func ReadSurvivorSkips(kvs []KV) (map[PartitionID]SurvivorSkip, error) {
	skips := map[PartitionID]SurvivorSkip{}
	for _, kv := range kvs {
		r, err := decode[skipsRecord](kv)
		if err != nil {
			return nil, err
		}
		for _, s := range r.Skips {
			skips[s.PartitionID] = s
		}
	}
	return skips, nil
}

// TieredSince returns the topics that have a tiered partition in later metadata but not in a backup, and the writes that give the
// backup these topics with their settings, partitions and tier keys.
func TieredSince(backup, later *Image) (topics []string, ops []Op) {
	for _, t := range later.Topics() {
		since := false
		for n := range int32(len(t.Partitions)) {
			since = since || later.Tier(t.ID, n).IsTiered() && !backup.Tier(t.ID, n).IsTiered()
		}
		if !since {
			continue
		}
		topics, ops = append(topics, t.Name), append(ops, putTopic(t, int32(len(t.Partitions)), t.Configs, Unchecked).Op)
		for n, p := range t.Partitions {
			ops = append(ops, putPart(t.ID, int32(n), p, Unchecked).Op)
			if key := later.Tier(t.ID, int32(n)); key != nil {
				ops = append(ops, PutTier(PartitionID{t.ID, int32(n)}, *key, Unchecked).Op)
			}
		}
	}
	return topics, ops
}
