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

// SchemaIDs says where the ids of new schemas continue after the last restore from a bucket. A cutover counts as a restore.
type SchemaIDs struct {
	V int `json:"v"`
	// Floor is above the ids that any earlier cluster has given, except after imported ids that were higher.
	Floor int32 `json:"floor"`
	// RestoresMs has the times of the cluster's restores, including those in a past that a later restore has abandoned.
	RestoresMs []int64 `json:"restoresMs"`
}

func (s SchemaIDs) version() int { return s.V }

// SchemaIDs is the zero value if the cluster has never skipped ids.
func (i *Image) SchemaIDs() SchemaIDs { return i.schemas }

// SkipSchemaIDs returns the write with which a restored cluster skips schema ids. newest is the metadata of the newest restore point.
// The floor counts seconds, so that it also passes the ids that no restore point has seen.
func SkipSchemaIDs(newest *Image, now time.Time) Op {
	floor := max(secondsCounted(now), min(newest.schemas.Floor, maxSecondsCounted)+SchemaIDMargin)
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
