package metadata

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Undeletion is a new topic whose logs the brokers have built from a restore point.
type Undeletion struct {
	// Topic has the new id and an assignment.
	Topic NewTopic
	// LeaderEpoch is above all epochs in the logs.
	LeaderEpoch int32
	// Builders has the epochs of the brokers that have built their logs. A broker that restarts discards such logs.
	Builders map[int32]int64
	// Tiers has the keys of the tiered partitions, whose older records stay in the folder of the deleted topic.
	Tiers []UndeletedTier
	// Gaps are the offsets that the logs have skipped.
	Gaps []Gap `json:",omitempty"`
	// DefaultFactor is that of the deleted topic.
	DefaultFactor bool `json:",omitempty"`
	// Predecessor is as in Topic. A controller of release 0.9 drops it. COMPAT(0.9)
	Predecessor ID `json:"Predecessor,omitzero"`
}

// PredecessorOfUndeleted returns the Predecessor of a topic that is undeleted from t, or from another topic with the same offsets.
func (t *Topic) PredecessorOfUndeleted() ID { return cmp.Or(t.Predecessor, t.ID) }

// UndeletedTier is a tier key with its folder, which the JSON of a Tier lacks.
type UndeletedTier struct {
	Partition int32
	Folder    ID
	Key       Tier
}

// Undelete decides on the creation of such a topic. Only the replicas that were built are in the ISR.
func Undelete(img *Image, env *Env, u Undeletion) TopicDecision {
	u.Topic.built, u.Topic.defaultFactor, u.Topic.predecessor = true, u.DefaultFactor, u.Predecessor
	d := CreateTopics(img, env, []NewTopic{u.Topic})[0]
	if d.Result.Err != nil || d.Plan.Empty() {
		return d
	}
	reject := func(err *kerr.Error, message string) TopicDecision {
		d.Result.fail(err, message)
		return TopicDecision{Result: d.Result}
	}
	id := u.Topic.ID
	d.Plan.Stage = nil
	for _, a := range u.Topic.Assignment {
		built := keep(a.Replicas, func(broker int32) bool {
			epoch, found := u.Builders[broker]
			return found && img.active(broker) && img.Broker(broker).Epoch == epoch
		})
		if len(built) == 0 {
			return reject(kerr.BrokerNotAvailable, fmt.Sprintf("The brokers that built partition %d have stopped.", a.Partition))
		}
		p := newPartition(img, built)
		// Only an empty partition begins at FirstLeaderEpoch itself.
		p.Replicas, p.LeaderEpoch = slices.Clone(a.Replicas), max(u.LeaderEpoch, img.firstLeaderEpoch+1)
		d.Plan.Stage = append(d.Plan.Stage, putPart(id, a.Partition, p, img.partRevision(id, a.Partition)))
	}
	for _, op := range putGaps(FormatID(id), u.Gaps) {
		d.Plan.Stage = append(d.Plan.Stage, Change{Op: op, Expect: Unchecked})
	}
	folders := map[ID]bool{}
	for _, t := range u.Tiers {
		if t.Key.Folder, folders[t.Folder] = t.Folder, true; !t.Key.valid() {
			return reject(kerr.InvalidRequest, "A tier key is invalid.")
		}
		d.Plan.Stage = append(d.Plan.Stage, PutTier(PartitionID{id, t.Partition}, t.Key, Unchecked))
	}
	if t := img.FolderUser(folders); t != nil {
		return reject(kerr.PolicyViolation, fmt.Sprintf("The topic '%s' uses the same tiered records.", t.Name))
	}
	return d
}

// FolderUser returns a topic that has objects in one of these folders of the bucket, or nil. Two topics must not share a folder.
func (i *Image) FolderUser(folders map[ID]bool) *Topic {
	for id, key := range i.Tiers() {
		if t := i.TopicByID(id.Topic); t != nil && folders[key.Folder] {
			return t
		}
	}
	return nil
}
