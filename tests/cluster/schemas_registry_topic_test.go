package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func copySchema(t *testing.T, cl *kgo.Client, partition int32, subject string, id int, kind string) {
	t.Helper()
	if err := cl.ProduceSync(t.Context(), &kgo.Record{
		Topic: metadata.SchemasTopic, Partition: partition,
		Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject),
		Value: fmt.Appendf(nil, `{"id":%d,"schema":"\"%s\""}`, id, kind),
	}).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func alterSchemasTopic(t *testing.T, n *clustertest.Node, op metadata.ConfigOp, want error) {
	t.Helper()
	resource := metadata.ConfigResource{Type: metadata.ConfigTopic, Name: metadata.SchemasTopic}
	if r := n.Controller.AlterConfigs(t.Context(), []metadata.ConfigAlteration{{Resource: resource, Ops: []metadata.ConfigOp{op}}}, false)[0]; r.Err != want {
		t.Errorf("%s: %v, want %v", op.Key, r.Err, want)
	}
}

func schemasTopicHas(key, value string) func(*metadata.Image) bool {
	return func(img *metadata.Image) bool {
		t := img.Topic(metadata.SchemasTopic)
		return t != nil && t.Configs[key] == value
	}
}

func TestSchemasTopicOfAClient(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1, Voters: 1, Settings: []string{"num.partitions=3"}}, func(t *testing.T, c *clustertest.Cluster) {
		cl := c.Client(kgo.AllowAutoTopicCreation())
		admin := kadm.NewClient(cl)
		if _, err := admin.CreateTopic(t.Context(), 2, 1, nil, metadata.SchemasTopic); err != kerr.InvalidPartitions {
			t.Errorf("two partitions: %v", err)
		}
		if _, err := admin.CreateTopic(t.Context(), -1, 1, map[string]*string{"cleanup.policy": new("delete")}, metadata.SchemasTopic); err != kerr.InvalidConfig {
			t.Errorf("with retention: %v", err)
		}
		copySchema(t, cl, 0, "a", 1, "int")
		if r, _ := admin.UpdatePartitions(t.Context(), 2, metadata.SchemasTopic); r.Error() != kerr.InvalidPartitions {
			t.Errorf("a second partition: %v", r)
		}
		alterSchemasTopic(t, c.Node(1), metadata.ConfigOp{Key: "cleanup.policy", Kind: metadata.ConfigAppend, Value: new("delete")}, kerr.InvalidConfig)
		alterSchemasTopic(t, c.Node(1), metadata.ConfigOp{Key: "cleanup.policy", Kind: metadata.ConfigDelete}, nil)
		if got := c.Node(1).Image().Topic(metadata.SchemasTopic); len(got.Partitions) != 1 || got.Configs["cleanup.policy"] != "compact" {
			t.Errorf("%+v", got)
		}
	})
}

func TestSchemasMinISRGrowsWithTheReplicas(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1, Voters: 3, Settings: []string{withRegistry}}, func(t *testing.T, c *clustertest.Cluster) {
		wantRegistry(t, c.Node(1), "POST", "/subjects/a/versions", schemaBody{Schema: `"int"`}, 200)
		c.Start(2)
		c.Node(1).Await("two brokers", clustertest.Serving(2))
		lower := metadata.ConfigOp{Key: "min.insync.replicas", Value: new("1")}
		for range 2 {
			c.Node(1).Await("a minimum of one", schemasTopicHas("min.insync.replicas", "1"))
			c.Start(3)
			c.Node(1).Await("a minimum of two", schemasTopicHas("min.insync.replicas", "2"))
			alterSchemasTopic(t, c.Node(1), lower, kerr.InvalidConfig)
			c.Stop(3)
			alterSchemasTopic(t, c.Node(1), lower, nil)
		}
	})
}

func TestImportedSchemasTopicWithThreePartitions(t *testing.T) {
	testutil.OnlyInFull(t, "runs the registry on three brokers through an outage and a restart")
	options := clustertest.Options{Nodes: 3, Voters: 3, Settings: []string{withRegistry, "offsets.topic.replication.factor=1"}}
	clustertest.Run(t, options, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Node(1)
		topic := metadata.NewTopic{Name: "imported", ID: metadata.ID{7}, Partitions: -1, ReplicationFactor: -1}
		for p := range int32(3) {
			topic.Assignment = append(topic.Assignment, metadata.PartitionAssignment{Partition: p, Replicas: []int32{max(p, 1)}})
		}
		plan := metadata.CreateTopics(n.Image(), &metadata.Env{}, []metadata.NewTopic{topic})[0].Plan
		var txn metadata.Txn
		for _, change := range append(plan.Stage, plan.Commit...) {
			change.Key = strings.Replace(change.Key, topic.Name, metadata.SchemasTopic, 1)
			txn.Then = append(txn.Then, change.Op)
		}
		if _, err := n.Store.Txn(t.Context(), txn); err != nil {
			t.Fatal(err)
		}
		c.Node(1).Await("compaction without any request", schemasTopicHas("cleanup.policy", "compact"))
		cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for p, kind := range []string{"string", "bytes", "int"} {
			copySchema(t, cl, int32(p), kind, p+1, kind)
			wantRegistry(t, c.Node(3), "GET", fmt.Sprint("/schemas/ids/", p+1), nil, 200, kind)
			wantRegistry(t, n, "GET", "/subjects/"+kind+"/versions/1", nil, 200, kind)
		}
		wantRegistry(t, n, "GET", "/schemas/ids/4", nil, 404)
		wantRegistry(t, n, "POST", "/subjects/int/versions", schemaBody{Schema: `"long"`}, 200, `"id":4`, `"version":2`)
		wantRegistry(t, n, "PUT", "/mode/bytes", map[string]string{"mode": "IMPORT"}, 200)
		wantRegistry(t, n, "POST", "/subjects/bytes/versions", map[string]any{"schema": `"null"`, "id": 2, "version": 1}, 422, "42205")
		wantRegistry(t, n, "POST", "/subjects/bytes/versions", map[string]any{"schema": `"null"`, "id": 8, "version": 1}, 422, "42205")
		wantRegistry(t, n, "POST", "/subjects/bytes/versions", map[string]any{"schema": `"bytes"`, "id": 2, "version": 1}, 200)

		c.Stop(2)
		wantRegistry(t, n, "POST", "/subjects/int/versions", schemaBody{Schema: `"long"`}, 200, `"id":4`)
		wantRegistry(t, n, "POST", "/subjects/new/versions", schemaBody{Schema: `"null"`}, 500, "partition 2")
		wantRegistry(t, n, "GET", "/schemas/ids/3", nil, 200)
		wantRegistry(t, n, "GET", "/schemas/ids/9", nil, 500)

		c.Stop(1)
		c.Start(1)
		n = c.Node(1)
		wantRegistry(t, n, "GET", "/schemas/ids/1?subject=string", nil, 200)
		wantRegistry(t, n, "GET", "/schemas/ids/1?subject=int", nil, 500, "partition 2")
		references := []map[string]any{{"name": "int", "subject": "int", "version": 1}}
		wantRegistry(t, n, "POST", "/subjects/new", map[string]any{"schema": `"null"`, "references": references}, 500, "partition 2")
	})
}

func TestSchemasEntryOfCreateTopicsIsCorrected(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1, Voters: 1, Settings: []string{"create.topics=_schemas:3:1:delete"}}, func(t *testing.T, c *clustertest.Cluster) {
		c.Node(1).Await("compaction", schemasTopicHas("cleanup.policy", "compact"))
	})
}

func TestAutoCreatedSchemasTopicIsReplicated(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Voters: 3, Settings: []string{"default.replication.factor=1"}}, func(t *testing.T, c *clustertest.Cluster) {
		copySchema(t, c.Client(kgo.AllowAutoTopicCreation()), 0, "a", 1, "int")
		if p := c.Node(1).Image().Topic(metadata.SchemasTopic).Partitions[0]; len(p.Replicas) != 3 {
			t.Errorf("%+v", p)
		}
	})
}
