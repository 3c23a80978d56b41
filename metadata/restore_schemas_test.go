package metadata_test

import (
	"testing"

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
		if got := d.img.SchemaIDs(); got.Elections != losses || got.Floor != losses*metadata.SchemaIDMargin {
			t.Fatalf("after %d losses: %+v, %+v", losses, got, d.img.Topic(metadata.SchemasTopic).Partitions[0])
		}
	}
}
