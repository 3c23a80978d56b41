package upgrade

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// TestRollingUpgradeAndRollback guards what nodes of the previous release must hear from nodes of this one. A group's DENY, a link, a tiered
// topic, schema validation and topic rules must work at each step.
func TestRollingUpgradeAndRollback(t *testing.T) {
	previous, current, provider := world.Previous(t), world.Gregor(t), startIssuer(t)
	source, err := harness.NewCluster(previous, home(t, "source"), 1, "schema.registry.address=")
	must(t, err)
	source.StartFor(t)
	must(t, source.CreateTopic(limited(t), harness.Topic{Name: "mirrored", Partitions: 1}))

	c, forTokens := startSecured(t, previous, provider)
	first := c.Nodes[0]
	mustRun(t, forTokens.Nodes[0], "follow add old --no-access --groups offsets --source "+source.Addrs()[0]+" --config "+provider.adminProperties(t))
	must(t, c.CreateTopic(limited(t), harness.Topic{Name: "salaries", Partitions: 1}))
	must(t, c.CreateTopic(limited(t), harness.Topic{
		Name: "tiered", Partitions: 1, Configs: []string{"remote.storage.enable=true", "segment.bytes=1048576", "local.retention.ms=1000"},
	}))
	mustRun(t, first, "kafka-acls --add --topic salaries --operation Read --allow-principal User:*")
	mustRun(t, first, "kafka-acls --add --topic salaries --operation All --deny-principal Group:guests")
	writers := []*writer{startWriter(t, source, "mirrored"), startWriter(t, c, "tiered")}
	await(t, "the DENY", func(ctx context.Context) error { return checkDeny(ctx, t, forTokens, provider) })
	await(t, "records that are only in the bucket", func(context.Context) error {
		_, err := os.Stat(filepath.Join(first.DataDir, "tiered-0", fmt.Sprintf("%020d.log", 0)))
		return unless(errors.Is(err, os.ErrNotExist), "the first segment is still on the disk: %v", err)
	})

	for round, binary := range []string{current, previous} {
		for _, node := range c.Nodes {
			restart(t, c, node, binary)
			must(t, checkDeny(limited(t), t, forTokens, provider))
			for _, at := range c.Nodes {
				topic := fmt.Sprintf("checked-%d-%d-%d", round, node.ID, at.ID)
				mustRun(t, at, "topic create "+topic+" -p 1 -c value.schema.validation=id")
				protect(t, at, topic)
			}
			for _, w := range writers {
				w.awaitMore(t)
			}
		}
	}
	for _, w := range writers {
		w.check(t, c)
	}
}

// protect adds a rule with deny:shorten.
func protect(t *testing.T, at *harness.Broker, topic string) {
	t.Helper()
	out, err := run(limited(t), world.Previous(t), at, "topic protect "+topic)
	must(t, errors.Join(err, unless(strings.Contains(out, "protect-records"), "no rule with deny:shorten:\n%s", out)))
}

// startSecured starts three nodes with a bucket and an authorizer. It returns the cluster at its listener for super users, and at its
// listener for tokens.
func startSecured(t *testing.T, binary string, provider issuer) (c, forTokens harness.Cluster) {
	t.Helper()
	c, err := harness.NewCluster(binary, home(t, "nodes"), 3, append(provider.settings(),
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "inter.broker.listener.name=PLAINTEXT",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS;User:admin",
		"remote.storage.url=file://"+home(t, "bucket"), "remote.log.manager.task.interval.ms=300", "log.retention.check.interval.ms=300",
		"schema.registry.address=")...)
	must(t, err)
	ports, err := harness.FreePorts(len(c.Nodes))
	must(t, err)
	var addrs []string
	for i, node := range c.Nodes {
		addrs = append(addrs, fmt.Sprint("127.0.0.1:", ports[i]))
		listeners := "PLAINTEXT://" + node.Addr + ",CLIENTS://" + addrs[i]
		must(t, node.Configure("listeners="+listeners+",CONTROLLER://"+node.Controller, "advertised.listeners="+listeners))
	}
	c.StartFor(t)
	return c, harness.At(addrs...)
}

// checkDeny wants each broker to refuse the topic salaries to the group guests, and only to them.
func checkDeny(ctx context.Context, t *testing.T, c harness.Cluster, provider issuer) error {
	for group, want := range map[string]int16{"guests": kerr.TopicAuthorizationFailed.Code, "staff": 0} {
		for i, broker := range c.Client(t, provider.memberOf(group)).SeedBrokers() {
			m, err := harness.Metadata(ctx, broker, []string{"salaries"})
			if err != nil {
				return err
			}
			if got := m.Topics[0].ErrorCode; got != want {
				return fmt.Errorf("broker %d responds to the group %s with the error code %d, want %d", i+1, group, got, want)
			}
		}
	}
	return nil
}
