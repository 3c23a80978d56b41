package metadata

import (
	"cmp"
	"errors"
	"iter"
	"slices"
	"strconv"
	"strings"
)

const prefixTier = "tier/"

// Tier is the tier key of a partition: it says which of the partition's records are in the bucket. The leader changes it
// (AlterTier), and the backup coordinator empties or marks the key of a partition that has lost an object. The key outlives its
// topic, so that the cleanup of the bucket knows which folders belong to deleted topics.
type Tier struct {
	// Folder is the topic id under which the objects are stored. It differs from the id of a topic that was undeleted, or mirrored again.
	Folder ID `json:"-"`
	// Series numbers a chain of objects without gaps. A new series is a new, whole copy of the log, and has a higher number.
	Series int64 `json:"series"`
	// Object is the newest object, whose footer lists the others. It is the zero value if Start equals End.
	Object TierObject `json:"object,omitzero"`
	// The bucket has the offsets from Start to End, exclusive.
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// Epoch is the leader epoch of the record before End, or -1 if that is not known.
	Epoch int32 `json:"epoch"`
	// Bytes counts the record batches of the objects from the one that ends at OldestEnd on. If Start has reached OldestEnd, Bytes
	// and Oldest are out of date, because DeleteRecords raises Start without reading the bucket.
	Bytes     int64 `json:"bytes,omitempty"`
	OldestEnd int64 `json:"oldestEnd,omitempty"`
	// Oldest is the age of that object, and Newest the greatest age of all. An age is a time in ms: the later of an object's
	// greatest timestamp and the arrival of its records. Oldest may be too low if that object was lost.
	Oldest int64 `json:"oldest,omitempty"`
	Newest int64 `json:"newest,omitempty"`
	// The objects have no batch that ends at or below OldestStart. Erased is when the leader found Start above it, in ms, or 0. Nodes
	// of version 0.4 drop both fields, and the leader then reads the oldest object once more. STORED(0.4)
	OldestStart int64 `json:"oldestStart,omitempty"`
	Erased      int64 `json:"erased,omitempty"`
	// MaxTimestamp is at least 1, and at least the greatest timestamp of all objects. It is 0 if a node of version 0.4 has dropped it.
	// STORED(0.4)
	MaxTimestamp int64 `json:"maxTimestamp,omitempty"`
	// Damaged says that the bucket may have lost objects of a tiered partition, and that the leader has yet to find out which, or to
	// copy again what its disk has of them. No replica deletes its files meanwhile.
	Damaged bool `json:"damaged,omitempty"`
	// ReadBack goes with Damaged. It has the leader download and verify the records that its disk has too.
	ReadBack bool `json:"readBack,omitempty"`
	// LostStart is the first offset that the leader has then found neither in the bucket nor on its disk, and LostEnd follows the
	// last such offset. A replica that has any of them keeps them, and copies them when it becomes the leader.
	LostStart int64 `json:"lostStart,omitempty"`
	LostEnd   int64 `json:"lostEnd,omitempty"`
	// Began is when the series began, in ms.
	Began int64 `json:"began,omitempty"`
	// Tiered says that the bucket is part of the log: the log starts at Start, and replicas may delete their files below End.
	// Otherwise the objects are only a backup.
	Tiered bool `json:"tiered,omitempty"`
	// UntieredEnd is where the log ended when it became tiered. Until then each replica ran total retention by itself, so a replica
	// may start anywhere up to that offset without any record being in the bucket.
	UntieredEnd int64 `json:"untieredEnd,omitempty"`
	// Compacted says that cleanup.policy had compact when the series began.
	Compacted bool `json:"compacted,omitempty"`
	// Revision is where the key last changed.
	Revision int64 `json:"-"`
}

// TierObject names an object in the folder of its partition, and says where its footer is.
type TierObject struct {
	Name string `json:"name"`
	// Bytes counts the record batches, which the footer follows.
	Bytes       int64 `json:"bytes"`
	FooterBytes int32 `json:"footerBytes"`
}

// IsTiered says whether the bucket is part of the log. The key may be nil.
func (k *Tier) IsTiered() bool { return k != nil && k.Tiered }

// HasLoss says that the bucket lacks records of the key, or may lack them.
func (k *Tier) HasLoss() bool { return k.Damaged || k.LostEnd > k.Start }

// TimestampBound returns a time that no record of the key's objects exceeds.
func (k *Tier) TimestampBound() int64 { return cmp.Or(k.MaxTimestamp, k.Newest) }

// ContinuedBy is the test of rule T3: it says whether a log has the bucket's last record in the same leader epoch, or begins
// after that record. epochAtEnd is the epoch that the log has for the offset before End, or -1 if the log does not know it.
//
// Comparing the ends of the logs would be wrong: a stale log that ends at 160 in epoch 6 is ahead of a bucket that ends at 200 in
// epoch 5, and lacks its records.
func (k *Tier) ContinuedBy(logEnd int64, epochAtEnd int32) bool {
	return logEnd >= k.End && (epochAtEnd < 0 || k.Epoch < 0 || epochAtEnd == k.Epoch)
}

// continuingTier returns the candidates whose logs pass T3, or nil if the partition is not tiered. Any other leader would begin
// again at End, and lose what these logs have after it. Local retention stays below End, so among these logs no offset that an
// election compares is missing for that reason.
func (r *rules) continuingTier(candidates, ranked []int32) []int32 {
	if !r.tier.IsTiered() {
		return nil
	}
	return keep(candidates, func(id int32) bool {
		// A log in which the bucket's last epoch begins only after End has the same records as that epoch's leader, less what was
		// compacted. If compaction has removed the whole epoch, only a rank tells such a log from a stale one.
		afterGap := func(e EpochStart) bool {
			return e.Offset >= r.tier.End && (e.Epoch == r.tier.Epoch || e.Epoch > r.tier.Epoch && slices.Contains(ranked, id))
		}
		return r.continues(id, LogEnd{Epoch: r.tier.Epoch, Offset: r.tier.End}) || slices.ContainsFunc(r.epochs[id], afterGap)
	})
}

func (k *Tier) valid() bool {
	return 0 <= k.Start && k.Start <= k.End && k.Bytes >= 0 && (k.Start == k.End) == (k.Object == TierObject{})
}

type tierRecord struct {
	V      int    `json:"v"`
	Folder textID `json:"folder"`
	Tier
}

func (r tierRecord) version() int { return r.V }

func tierKey(id PartitionID) string {
	return prefixTier + FormatID(id.Topic) + "/" + strconv.Itoa(int(id.Partition))
}

// PutTier returns the write of a tier key. expect is the revision of the present key, 0 if there is none.
func PutTier(id PartitionID, k Tier, expect int64) Change {
	return Change{Op: Op{Kind: OpPut, Key: tierKey(id), Value: encode(tierRecord{V: 1, Folder: textID(k.Folder), Tier: k})}, Expect: expect}
}

// Tier returns the tier key of a partition, or nil if it has none.
func (i *Image) Tier(topic ID, partition int32) *Tier {
	k, _ := i.tiers.get(PartitionID{topic, partition})
	return k
}

// Tiers yields all tier keys, sorted by topic id and partition. A key whose topic is not in the image belongs to a deleted topic.
func (i *Image) Tiers() iter.Seq2[PartitionID, *Tier] { return i.tiers.all() }

func (e *editor) putTier(kv KV) error {
	topic, n, err := parsePartKey(strings.TrimPrefix(kv.Key, prefixTier))
	if err != nil {
		return &ValueError{Key: kv.Key, Revision: kv.ModRevision, Err: err}
	}
	r, err := decode[tierRecord](kv)
	if err != nil {
		return err
	}
	k := r.Tier
	k.Folder, k.Revision = ID(r.Folder), kv.ModRevision
	if !k.valid() {
		return &ValueError{Key: kv.Key, Revision: kv.ModRevision, Err: errors.New("the offsets and the object do not agree")}
	}
	e.tiers.set(PartitionID{topic, n}, &k)
	return nil
}

func (e *editor) delTier(key string) {
	if topic, n, err := parsePartKey(strings.TrimPrefix(key, prefixTier)); err == nil {
		e.tiers.del(PartitionID{topic, n})
	}
}

func diffTiers(old, new *Image) (changed []PartitionID) {
	diff(old.tiers, new.tiers, func(id PartitionID, a *Tier, _ bool, b *Tier, _ bool) {
		if a == nil || b == nil || *a != *b {
			changed = append(changed, id)
		}
	})
	return changed
}
