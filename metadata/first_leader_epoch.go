package metadata

// Many clients remember leader epochs by topic name, and ignore metadata with a lower epoch. They would hang if a topic that is deleted
// and created again began at epoch 0. With an equal epoch, consumers would not notice the new topic, and would keep their old offsets.
// So new partitions begin above the highest leader epoch of all deleted partitions.
//
// Epoch 0 is the exception. Clients then meet what they meet on Kafka, and a broker that has seen no election, such as a test broker,
// keeps all its partitions at the epoch that tests and tools expect.

// keyFirstLeaderEpoch is absent until a partition with an epoch above 0 is deleted.
const keyFirstLeaderEpoch = "first_leader_epoch"

type firstLeaderEpochRecord struct {
	V     int   `json:"v"`
	Epoch int32 `json:"epoch"`
}

func (r firstLeaderEpochRecord) version() int { return r.V }

// FirstLeaderEpoch is the leader epoch with which a new, empty partition begins.
func (i *Image) FirstLeaderEpoch() int32 { return i.firstLeaderEpoch }

// raiseFirstLeaderEpoch adds one write for all deletions to the first of them, because a transaction can write a key only once.
func raiseFirstLeaderEpoch(img *Image, deletions []TopicDecision) []TopicDecision {
	var first *Plan
	highest := int32(0)
	for i := range deletions {
		d := &deletions[i]
		if d.Plan.Empty() {
			continue
		}
		if first == nil {
			first = &d.Plan
		}
		for _, p := range img.TopicByID(d.Result.ID).Partitions {
			highest = max(highest, p.LeaderEpoch)
		}
	}
	next := highest
	if highest > 0 {
		next++
	}
	if next > img.firstLeaderEpoch {
		value := encode(firstLeaderEpochRecord{V: 1, Epoch: next})
		first.Commit = append(first.Commit, Change{Op: Op{Kind: OpPut, Key: keyFirstLeaderEpoch, Value: value}, Expect: Unchecked})
	}
	return deletions
}
