package cluster

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// openUntilAnACL lets the console's anonymous viewer do everything with a resource that has no ACL.
var openUntilAnACL = []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true"}

func (c consoleCluster) deny(resources *kadm.ACLBuilder) {
	c.t.Helper()
	_, err := kadm.NewClient(c.Client()).CreateACLs(c.t.Context(), resources.ResourcePatternType(kadm.ACLPatternLiteral).
		Deny("User:ANONYMOUS").DenyHosts().Operations(kadm.OpAll))
	c.must(err)
}

func TestWhatACLsHideIsNotCalledNone(t *testing.T) {
	withConsole(t, clustertest.Options{Nodes: 1, Settings: openUntilAnACL}, func(t *testing.T, c consoleCluster) {
		for _, topic := range []string{"orders", "secret"} {
			c.CreateTopic(topic, 1, 1)
			c.Produce(topic, "a", "b", "c")
		}
		for group, topic := range map[string]string{"billing": "secret", "audit": "orders"} {
			member := c.member(group, topic)
			c.consume(member, 1)
			member.Close()
		}
		c.consume(c.member("both", "orders"), 1)
		c.consume(c.member("both", "secret"), 1)
		producer := c.Client(kgo.TransactionalID("tx"))
		c.must(producer.BeginTransaction())
		c.write(producer, "secret", 0, 1)

		const none = "None that you may see"
		pages := []string{
			"/ui/topics?q=secret", "/ui/partitions", "/ui/groups?q=audit", "/ui/transactions", "/ui/live?topic=secret", "/ui/live?errors=1",
			"/ui/clients?q=nobody",
		}
		for _, page := range append(pages, "/ui/", "/ui/group?id=both") {
			if _, markup := c.open(page); strings.Contains(markup, "Only ") || strings.Contains(markup, none) {
				t.Errorf("%s names a limit to a viewer who has none: %s", page, textOf(markup))
			}
		}

		c.deny(kadm.NewACLs().Topics("secret").Groups("audit").TransactionalIDs("tx").Clusters())
		c.comesToShow("/ui/topics", "Only the topics that you may describe")
		c.shows("/ui/", "Topics at least", "Groups at least 2", "No problem was found")
		for _, page := range pages {
			c.shows(page, "Only ", none)
		}
		c.shows("/ui/group?id=billing", "Lag unknown", none)
		c.shows("/ui/group?id=both", "Lag at least 2")
		c.shows("/ui/group/reset?id=both", "Only the topics that you may describe")
		c.shows("/ui/topics/orders/groups", "Only the groups that you may describe", "Stable 2 2")
	})
}

func TestSubjectsThatACLsHideAreNotCalledNone(t *testing.T) {
	withConsole(t, clustertest.Options{Nodes: 1, Settings: openUntilAnACL}, func(t *testing.T, c consoleCluster) {
		c.post("/ui/new-schema", "subject=secret-value&type=AVRO&schema=%22string%22")
		for user, topic := range map[string]string{"User:other": "_schemas", "User:ANONYMOUS": "_schemas/own-value"} {
			_, err := kadm.NewClient(c.Client()).CreateACLs(t.Context(), kadm.NewACLs().Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).
				Allow(user).AllowHosts().Operations(kadm.OpRead))
			c.must(err)
		}
		c.comesToShow("/ui/schemas", "Only the subjects that you may read", "None that you may see")
	})
}
