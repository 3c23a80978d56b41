package metadata

import (
	"slices"
	"time"
)

const (
	keySchemaIDs = "schema_ids"
	// SchemaIDMargin is more than the schemas that a cluster registers after its last restore point.
	SchemaIDMargin = 100_000
	// maxRestoreTimes bounds SchemaIDs.RestoresMs.
	maxRestoreTimes = 1000
)

// SchemaIDs says where the ids of new schemas continue after SchemasTopic may have lost its end. A cutover counts as a restore.
type SchemaIDs struct {
	V int `json:"v"`
	// Floor is above the ids that any earlier cluster has given, except after imported ids that were higher.
	Floor int32 `json:"floor"`
	// RestoresMs has the times of the cluster's restores, including those in a past that a later restore has abandoned.
	RestoresMs []int64 `json:"restoresMs"`
	// Elections is Partition.LossyElections, which is stored in the same write as the election.
	Elections int32 `json:"-"`
}

func (s SchemaIDs) version() int { return s.V }

// SchemaIDs is the zero value if the cluster has never skipped ids.
func (i *Image) SchemaIDs() SchemaIDs {
	ids := i.schemas
	if t := i.Topic(SchemasTopic); t != nil && len(t.Partitions) > 0 {
		ids.Elections = t.Partitions[0].LossyElections
		ids.Floor = max(ids.Floor, int32(min(int64(ids.Floor)+int64(ids.Elections)*SchemaIDMargin, maxSecondsCounted)))
	}
	return ids
}

// countLossyElection is for a leader from outside the ISR and the ELR. Replicas of SchemasTopic sync every record, so a replica that
// was complete and has only crashed lacks nothing, and a broker that keeps crashing uses up no ids.
func (next *Partition) countLossyElection(wasComplete bool, missing []int32, r rules) {
	if r.startedWithLoss == nil {
		return
	}
	if !wasComplete || next.LogsLost || slices.Contains(missing, next.Leader) || r.ends[next.Leader] == LostLog || r.startedWithLoss(next.Leader) {
		next.LossyElections++
	}
}

func (i *Image) startedWithLoss(id int32) bool {
	s := i.brokerState(id)
	return s != nil && s.reg.LostRecords
}

// SkipSchemaIDs returns the write with which a restored cluster skips schema ids. newest is the metadata of the newest restore point.
// The floor counts seconds, so that it also passes the ids that no restore point has seen.
func SkipSchemaIDs(newest *Image, now time.Time) Op {
	floor := max(secondsCounted(now), min(newest.SchemaIDs().Floor, maxSecondsCounted)+SchemaIDMargin)
	times := append(slices.Clone(newest.schemas.RestoresMs), now.UnixMilli())
	return Op{Key: keySchemaIDs, Value: encode(SchemaIDs{V: 1, Floor: floor, RestoresMs: times[max(len(times)-maxRestoreTimes, 0):]})}
}

// skipSourceSchemaIDs makes a cutover skip the ids that the source has given, or still gives, after the last copied record.
func skipSourceSchemaIDs(img *Image, next Link) []Change {
	mayHaveSchemas := img.IsShadow(img.Topic(SchemasTopic)) || next.Switch.Now && img.Link().Reserves()(SchemasTopic)
	if next.State != LinkOwn || !mayHaveSchemas {
		return nil
	}
	return []Change{{Op: SkipSchemaIDs(img, time.UnixMilli(next.Switch.OwnMs)), Expect: Unchecked}}
}
