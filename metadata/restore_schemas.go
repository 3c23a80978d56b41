package metadata

import (
	"slices"
	"time"
)

const (
	keySchemaIDs = "schema_ids"
	// SchemaIDMargin is more than the schemas that a cluster registers after its last restore point.
	SchemaIDMargin = 100_000
)

// SchemaIDs says where the ids of new schemas continue after SchemasTopic may have lost its end. Every such loss raises Floor.
type SchemaIDs struct {
	V int `json:"v"`
	// Floor is above the ids that any earlier cluster has given, except after imported ids that were higher.
	Floor int32 `json:"floor"`
}

func (s SchemaIDs) version() int { return s.V }

// SchemaIDs is the zero value if the cluster has never skipped ids.
func (i *Image) SchemaIDs() SchemaIDs {
	ids := i.schemas
	if t := i.Topic(SchemasTopic); t != nil && len(t.Partitions) > 0 {
		ids.Floor = max(ids.Floor, t.Partitions[0].SchemaIDFloor)
	}
	return ids
}

// skipLostSchemaIDs is for a leader from outside the ISR and the ELR. Replicas of SchemasTopic sync every record, so a replica that
// was complete and has only crashed lacks nothing, and a broker that keeps crashing uses up no ids.
func (next *Partition) skipLostSchemaIDs(wasComplete bool, missing []int32, r rules) {
	if r.startedWithLoss == nil {
		return
	}
	if !wasComplete || next.LogsLost || slices.Contains(missing, next.Leader) || r.ends[next.Leader] == LostLog || r.startedWithLoss(next.Leader) {
		next.SchemaIDFloor = r.nextSchemaIDFloor()
	}
}

func (i *Image) startedWithLoss(id int32) bool {
	s := i.brokerState(id)
	return s != nil && s.reg.LostRecords
}

// nextSchemaIDFloor is at least one margin above the current floor. It always depends on the clock, because the metadata may
// have gone back too: two restores of one backup must not give the same ids.
func (i *Image) nextSchemaIDFloor(now time.Time) int32 {
	floor := secondsCounted(now)
	for least := min(i.SchemaIDs().Floor, maxSecondsCounted) + SchemaIDMargin; floor < least; {
		floor += SchemaIDMargin
	}
	return floor
}

// SkipSchemaIDs returns the write with which a cluster skips schema ids. newest is the newest metadata that is known.
func SkipSchemaIDs(newest *Image, now time.Time) Op {
	return Op{Key: keySchemaIDs, Value: encode(SchemaIDs{V: 1, Floor: newest.nextSchemaIDFloor(now)})}
}

// SkipDeletedSchemaIDs completes the decisions of DeleteTopics, because records outlive the deletion of SchemasTopic.
func SkipDeletedSchemaIDs(img *Image, deletions []TopicDecision, now time.Time) []TopicDecision {
	for i := range deletions {
		if d := &deletions[i]; d.Result.Name == SchemasTopic && !d.Plan.Empty() {
			d.Plan.Commit = append(d.Plan.Commit, Change{Op: SkipSchemaIDs(img, now), Expect: Unchecked})
		}
	}
	return deletions
}

// skipSourceSchemaIDs makes a cutover skip the ids that the source has given, or still gives, after the last copied record.
func skipSourceSchemaIDs(img *Image, next Link) []Change {
	mayHaveSchemas := img.IsShadow(img.Topic(SchemasTopic)) || next.Switch.Now && img.Link().Reserves()(SchemasTopic)
	if next.State != LinkOwn || !mayHaveSchemas {
		return nil
	}
	return []Change{{Op: SkipSchemaIDs(img, time.UnixMilli(next.Switch.OwnMs)), Expect: Unchecked}}
}

// Clock returns the current time. A nil Clock stands for the zero time.
type Clock func() time.Time

func (c Clock) read() time.Time {
	if c == nil {
		return time.Time{}
	}
	return c()
}
