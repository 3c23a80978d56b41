package metadata

import "github.com/twmb/franz-go/pkg/kerr"

// TierChange asks for the next tier key of one partition.
type TierChange struct {
	PartitionID
	// LeaderEpoch is the epoch in which the broker leads, and Expect the revision of the key that it has seen, 0 for none.
	LeaderEpoch int32
	Expect      int64
	// Folder and Next are the key. The folder is separate because the JSON form of Tier lacks it.
	Folder ID
	Next   Tier
}

// TierRequest has the changes that one broker asks for as the leader of their partitions.
type TierRequest struct {
	BrokerID    int32
	BrokerEpoch int64
	Changes     []TierChange
}

// TierResult is the result of one TierChange. Err is nil or holds a *kerr.Error.
type TierResult struct{ Err error }

// AlterTier decides on changes of tier keys. Only the present process of the present leader may change a key, and only the key
// that it has seen, so a leader that was replaced adds nothing to a log. A change that the image already shows succeeds.
func AlterTier(img *Image, req TierRequest) ([]TierResult, []Plan) {
	results := make([]TierResult, len(req.Changes))
	var plans []Plan
	changed := map[PartitionID]bool{}
	for n, ch := range req.Changes {
		ch.Next.Folder, ch.Next.Revision = ch.Folder, 0
		if results[n].Err = img.checkTierLeader(req, ch); results[n].Err != nil {
			continue
		}
		old := img.Tier(ch.Topic, ch.Partition)
		if old != nil && old.equal(ch.Next) {
			continue
		}
		if changed[ch.PartitionID] {
			results[n].Err = kerr.InvalidUpdateVersion
			continue
		}
		if results[n].Err = img.checkTierChange(old, ch); results[n].Err != nil {
			continue
		}
		changed[ch.PartitionID] = true
		plans = append(plans, Plan{
			Commit: []Change{PutTier(ch.PartitionID, ch.Next, ch.Expect)},
			Guard:  []Compare{{Key: partKey(ch.Topic, ch.Partition), Target: ModRevision, Revision: img.partRevision(ch.Topic, ch.Partition)}},
		})
	}
	return results, plans
}

// equal compares two keys without their revisions.
func (k *Tier) equal(other Tier) bool {
	other.Revision = k.Revision
	return *k == other
}

func (i *Image) checkTierLeader(req TierRequest, ch TierChange) error {
	if s := i.brokerState(req.BrokerID); s == nil || s.reg.Pending || s.epoch != req.BrokerEpoch {
		return kerr.StaleBrokerEpoch
	}
	t := i.TopicByID(ch.Topic)
	if t == nil {
		return kerr.UnknownTopicID
	}
	if !t.has(ch.Partition) {
		return kerr.UnknownTopicOrPartition
	}
	switch p := t.Partitions[ch.Partition]; {
	case ch.LeaderEpoch > p.LeaderEpoch:
		return kerr.NotController // the leader has seen more than this controller
	case ch.LeaderEpoch < p.LeaderEpoch:
		return kerr.FencedLeaderEpoch
	case req.BrokerID != p.Leader:
		return kerr.NotLeaderForPartition
	}
	return nil
}

func (i *Image) checkTierChange(old *Tier, ch TierChange) error {
	if old == nil {
		old = &Tier{Folder: ch.Folder}
	}
	switch next := &ch.Next; {
	case ch.Expect != old.Revision:
		return kerr.InvalidUpdateVersion
	case !next.valid(), next.Folder != old.Folder, next.Series < old.Series,
		next.Series == old.Series && (next.Start < old.Start || next.End < old.End):
		return kerr.InvalidRequest
	}
	return nil
}

// DropTiers decides on deleting the tier keys of deleted topics, after the cleanup has deleted their objects. The keys of a topic
// that exists stay.
func DropTiers(img *Image, ids []PartitionID) (plans []Plan) {
	dropped := map[PartitionID]bool{}
	for _, id := range ids {
		if k := img.Tier(id.Topic, id.Partition); k != nil && img.TopicByID(id.Topic) == nil && !dropped[id] {
			dropped[id] = true
			plans = append(plans, Plan{Commit: []Change{{Op: Op{Kind: OpDelete, Key: tierKey(id)}, Expect: k.Revision}}})
		}
	}
	return plans
}
