package metadatalog_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/internal/loglimit"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/metadatalog"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

func TestEachChangeIsLoggedOnceWithItsSender(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Settings: []string{
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
	}}, func(t *testing.T, c *clustertest.Cluster) {
		client := c.Client(kgo.ClientID("ops\n{"), kgo.AllowAutoTopicCreation())
		ctx, admin := t.Context(), kadm.NewClient(client)
		var expected []string
		do := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		logs := func(subject, action string, effects ...string) {
			expected = append(append(expected, effects...),
				subject+`.*"principal":"User:ANONYMOUS","from":"192.0.2.200","client_id":"ops\\n\{".*"a client asked to `+action+`"`)
		}
		do(admin.ValidateCreateTopics(ctx, 1, 3, nil, "orders"))
		do(admin.CreateTopic(ctx, 1, 3, map[string]*string{"retention.ms": new("9000000")}, "orders"))
		logs("orders", "create topics", `"topic":"orders".*"partitions":1,"replicas":3.*created a topic`)
		do(client.ProduceSync(ctx, &kgo.Record{Topic: "ordres"}).First())
		logs("ordres", "create topics automatically", `"topic":"ordres".*created a topic`)
		do(admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("1000")}}, "orders"))
		logs("TOPIC orders", "change settings", `"orders".*retention.ms: 9000000 -> 1000`)
		do(admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "listener.name.other.ssl.key.password", Value: new("hunter2")}}, 2))
		logs("BROKER 2", "change settings", `ssl.key.password: \(unset\) -> \(hidden\)`)
		do(admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "message.max.bytes", Value: new("hunter2")}}, 3))
		logs("INVALID_.*BROKER 3", "change settings")
		do(admin.UpdatePartitions(ctx, 2, "orders"))
		logs("orders", "add partitions", `"was":1,"partitions":2.*added partitions`)
		offsets := kadm.Offsets{"ordres": {0: {Topic: "ordres", At: 1}}}
		do(admin.DeleteRecords(ctx, offsets))
		logs("ordres 0:1", "delete records")
		do(admin.CommitOffsets(ctx, "billing", offsets))
		do(admin.CommitOffsets(ctx, "billing", offsets))
		logs("billing: ordres 0:1", "set offsets")
		do(admin.DeleteGroup(ctx, "billing"))
		logs("billing", "delete groups")
		do(admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "hunter2"}}))
		logs("alice", "change users", `"user":"alice".*created a user`)
		acl := kadm.NewACLs().Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:alice").AllowHosts().Operations(kadm.OpRead)
		do(admin.CreateACLs(ctx, acl))
		c.AwaitLine(`"User:alice".*"READ".*"orders".*added an ACL`)
		do(admin.DeleteACLs(ctx, acl))
		logs("alice", "add ACLs")
		logs("alice", "remove ACLs", "removed an ACL")
		do(admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("alice")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e7}},
		}}))
		logs("user=alice", "change quotas", `"user=alice".*producer_byte_rate: \(unset\) -> 10000000`)
		do(admin.DeleteTopic(ctx, "orders"))
		logs("orders", "delete topics", `"topic":"orders".*deleted a topic`)

		for _, id := range c.Running() { // a new controller repeats nothing
			c.Stop(id)
			c.Start(id)
		}
		for _, line := range expected {
			c.AwaitLine(line)
		}
		if lines := c.Logged("hunter2"); lines != nil {
			t.Errorf("the log has a secret: %q", lines)
		}
	})
}

func TestStormsAndFailoversAreSummedUp(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c *clustertest.Cluster) {
		var topics []string
		for i := range loglimit.Burst + 50 {
			topics = append(topics, fmt.Sprint("t", i))
		}
		if _, err := kadm.NewClient(c.Client()).CreateTopics(t.Context(), 1, 3, nil, topics...); err != nil {
			t.Fatal(err)
		}
		c.AwaitLine(`"repeated":"created a topic","suppressed":50`)
		before := len(c.Logged(`"info"`))
		c.Kill(3)
		c.AwaitLine(`"broker":3,"was":"active".*the state of a broker changed`)
		c.AwaitLine(`"partitions":150,"brokers":\[3\].*replicas left the ISR`)
		c.AwaitLine(`: 3 -> [12].*partitions have new leaders`)
		c.Start(3)
		<-time.After(time.Minute) // simulated: the replicas catch up
		if lines := c.Logged(`"info"`)[before:]; len(lines) > 25 || c.Logged("replicas joined the ISR") == nil {
			t.Errorf("a kill and a restart log %q", lines)
		}
	})
}

// A broker is fenced from its registration until it has loaded its logs.
func TestBrokersThatStartTogetherWithOneAddressGetOneWarning(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		c.StartTogether([]int32{2, 3}, "advertised.listeners=PLAINTEXT://"+clustertest.IP(2)+":9092")
		c.AwaitLine("two brokers advertise the same address")
	})
}

// lastImage is a cluster that does not change any more.
type lastImage struct{ image *metadata.Image }

func (c lastImage) Image() *metadata.Image { return c.image }

func (c lastImage) Await(ctx context.Context, _ func(*metadata.Image) bool) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestBrokersThatRegisterTogetherWithOneAddressGetOneWarning(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		const warning = "two brokers advertise the same address"
		before := c.Image()
		c.Start(2)
		c.Start(3, "advertised.listeners=PLAINTEXT://"+c.Node(2).Addr(""))
		c.AwaitBrokers(3)
		synctest.Wait()
		logged := len(c.Logged(warning))

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		metadatalog.Run(ended, lastImage{c.Image()}, before, 1, c.Logger(1))
		if lines := c.Logged(warning)[logged:]; len(lines) != 1 {
			t.Errorf("one image with both registrations logs %q", lines)
		}
	})
}
