package cluster

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

func TestLimitedUserLearnsWhatIsMissing(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		group, transaction := right{metadata.ACLAll, metadata.ACLGroup, "g"}, right{metadata.ACLAll, metadata.ACLTransactionalID, "pay"}
		u.grant(group, transaction)
		u.openTransaction()
		u.sends("/ui/new-schema", `subject=s&schema="int"`, "is registered")
		if err := kadm.NewClient(u.node.Client()).CommitAllOffsets(t.Context(), "g", kadm.Offsets{"t": {0: {}}}); err != nil {
			t.Fatal(err)
		}
		abort := u.address(u.sees("/ui/transactions"), "/ui/transactions/abort")
		u.clear()
		u.grant(topicRight(metadata.ACLDescribe, "t"), topicRight(metadata.ACLRead, "_schemas"))
		u.sees("/ui/group?id=g", "You need the permission “describe” on the group g.")
		group.operation, transaction.operation = metadata.ACLDescribe, metadata.ACLDescribe
		u.grant(group, transaction)

		offers := regexp.MustCompile(`method="post"|/ui/new-topic|/ui/access/|/write|/reset|/drain|/download|Search records|rel="next"|\?edit=|authorization failed`)
		for page, need := range map[string]string{
			"/ui/topics": "", "/ui/topics/t/partitions": "", "/ui/group?id=g": "", "/ui/transactions": "", "/ui/brokers": "", "/ui/schemas": "", "/ui/schema?subject=s": "",
			"/ui/topics/t": "“read” on the topic t", "/ui/topics/t/producers": "“read” on the topic t", "/ui/topics/t/write": "“write” on the topic t",
			"/ui/topics/t/settings": "“describe configs” on the topic t", "/ui/topics/t/validation": "“describe configs” on the topic t",
			"/ui/new-topic": "“create” on the topic, or on the cluster", "/ui/access": "“describe” on the cluster", "/ui/access/acl": "“alter” on the cluster",
			"/ui/brokers/1/": "“describe configs” on the cluster", "/ui/brokers/1/drain": "“describe” on the cluster",
		} {
			if offer := offers.FindString(u.sees(page, need)); offer != "" {
				t.Errorf("%s has %s", page, offer)
			}
		}
		for _, page := range []string{"/ui/group/reset?id=g&to=end", "/ui/new-schema"} {
			if strings.Contains(u.sees(page, "You need the permission"), `<button class="main"`) {
				t.Errorf("%s offers its change", page)
			}
		}

		const schemas = " on the topic _schemas, or on _schemas/s"
		for _, refused := range [][3]string{
			{"/ui/new-topic", "name=n", "“create” on the topic n, or on the cluster"},
			{"/ui/topics/t/write", "value=x", "“write” on the topic t"},
			{"/ui/topics/t/settings", "key=retention.ms&value=5", "“alter configs” on the topic t"},
			{"/ui/topics/t/validation", "value.schema.validation=id", "“alter configs” on the topic t"},
			{"/ui/topics/t/partitions", "count=2", "“alter” on the topic t"},
			{"/ui/topics/t/empty", "confirm=t", "“delete” on the topic t"},
			{"/ui/topics/t/delete", "confirm=t", "“delete” on the topic t, or on the cluster"},
			{"/ui/topics/t/abort", "p=0&offset=0", "“alter” on the cluster and “read” on the topic t"},
			{abort, "", "“write” on the transactional id pay"},
			{"/ui/group/reset", "id=g&to=end", "“read” on the group g"},
			{"/ui/group/jobs", "id=g&action=retry&offsets=all", "“read” on the group g"},
			{"/ui/group/delete", "id=g", "“delete” on the group g"},
			{"/ui/new-schema", `subject=s&schema="long"`, "“write”" + schemas},
			{"/ui/schema/delete", "subject=s&confirm=s", "“write”" + schemas},
			{"/ui/schema/level", "subject=s&level=NONE", "“alter configs”" + schemas},
			{"/ui/schemas/level", "level=NONE", "“alter configs” on the topic _schemas"},
			{"/ui/access/acl", "principal=bob&permission=allow&operation=read&type=topic&name=t&pattern=literal", "“alter” on the cluster"},
			{"/ui/access/user", "user=bob&password=x&again=x", "“alter” on the cluster"},
			{"/ui/access/quota", "user=bob&key=request_percentage&value=5", "“alter configs” on the cluster"},
			{"/ui/brokers/1/maintain", "", "“alter configs” on the cluster"},
			{"/ui/brokers/1/drain", "", "“alter configs” on the cluster and “describe” on the cluster"},
			{"/ui/balancer/pause", "", "“alter” on the cluster"},
		} {
			u.sends(refused[0], refused[1], "Nothing was changed: You need the permission "+refused[2]+".")
		}
		group.operation = metadata.ACLRead
		u.grant(group, topicRight(metadata.ACLDescribeConfigs, "t"))
		u.sends("/ui/group/reset", "id=g&to=end", "Nothing was changed: You need the permission “read” on the topic t.")
		if offer := offers.FindString(u.sees("/ui/topics/t/settings?edit=retention.ms") + u.sees("/ui/topics/t/validation")); offer != "" {
			t.Errorf("the settings have %s", offer)
		}
	})
}

func TestNewGroupBehindAnOpenTransaction(t *testing.T) {
	withConsole(t, oneNode, func(t *testing.T, c consoleCluster) {
		c.CreateTopic("orders", 1, 1)
		ledger := c.Client(kgo.TransactionalID("ledger"), kgo.TransactionTimeout(10*time.Minute))
		c.must(ledger.BeginTransaction())
		c.write(ledger, "orders", 0, 3)
		c.member("audit", "orders", kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		c.comesToShow("/ui/group?id=audit", "has committed no offset for orders", "To abort the transaction, use Abort")
		if _, markup := c.open("/ui/group?id=audit"); strings.Contains(markup, "enable.auto.commit") {
			t.Errorf("the group is blamed: %s", textOf(markup))
		}
	})
}

func TestCureOfOneReplicaNamesOnlyALineThatExists(t *testing.T) {
	for setting, cure := range quickCases(map[string]string{
		"num.partitions=1":             "→ For each of these topics, run",
		"default.replication.factor=1": "→ Remove default.replication.factor=1",
	}, "default.replication.factor=1") {
		t.Run(setting, func(t *testing.T) {
			withConsole(t, clustertest.Options{Nodes: 3, Settings: []string{setting}}, func(_ *testing.T, c consoleCluster) {
				c.CreateTopic("single", 1, 1)
				c.comesToShow("/ui/", "There is only one replica", cure)
			})
		})
	}
}

func TestDrainSaysWhichReplicasItDrops(t *testing.T) {
	withConsole(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c consoleCluster) {
		c.post("/ui/new-topic", "name=orders&partitions=4")
		const page = "/ui/brokers/3/drain"
		c.comesToShow(page, "The drain drops 4 replicas, for which no broker is left. Each of these partitions keeps at least 2 replicas.")
		if _, markup := c.open(page); strings.Contains(markup, "The drain moves") {
			t.Errorf("nothing moves: %s", textOf(markup))
		}
		c.CreateTopicOn("single", [][]int32{{3}})
		c.comesToShow(page, "The drain moves 1 replica with", "The drain drops 4 replicas")
	})
}
