package metadata_test

import (
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
)

func TestALostDiskSkipsSchemaIDsAndACrashDoesNot(t *testing.T) {
	d := newDay(t, "1")
	plan := metadata.CreateTopics(d.img, d.env, []metadata.NewTopic{{
		Name: metadata.SchemasTopic, Partitions: -1, ReplicationFactor: -1, ID: newTestID(98),
		Assignment: []metadata.PartitionAssignment{{Replicas: []int32{1}}},
	}})[0].Plan
	d.commit(append(plan.Stage, plan.Commit...))
	d.env.LogEnds[metadata.PartitionID{Topic: newTestID(98)}] = d.ends
	var losses int32
	for _, losesDisk := range []bool{false, true, false, true} {
		if d.kill(1); losesDisk {
			d.stamps[1] = 0
			losses++
		}
		d.boot(1)
		if got := d.img.SchemaIDs(); got.Floor != losses*metadata.SchemaIDMargin {
			t.Fatalf("after %d losses: %+v, %+v", losses, got, d.img.Topic(metadata.SchemasTopic).Partitions[0])
		}
	}

	// The same metadata, as after two restores of one backup, gives another floor at another time.
	now := time.Date(2026, 1, 1, 1, 0, 0, 0, time.UTC)
	if string(metadata.SkipSchemaIDs(d.img, now).Value) == string(metadata.SkipSchemaIDs(d.img, now.Add(time.Minute)).Value) {
		t.Error("the floor does not depend on the clock")
	}
	deletions := metadata.DeleteTopics(d.img, []metadata.TopicRef{{ID: newTestID(98)}}, false)
	d.commit(metadata.SkipDeletedSchemaIDs(d.img, deletions, now)[0].Plan.Commit)
	if got := d.img.SchemaIDs().Floor; got < (losses+1)*metadata.SchemaIDMargin {
		t.Errorf("the floor is %d after the deletion", got)
	}
}
