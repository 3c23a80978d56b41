package cluster

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestGroupKeepsRebalancing(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.member("steady")
		pass(10 * time.Second)
		for range 4 {
			flapping := c.member("flap; rm 'x'")
			pass(10 * time.Second)
			c.finds("note group-idle-members: Group billing has 2 members for 1 partition")
			flapping.Close()
			pass(10 * time.Second)
		}
		c.finds(`^warning group-rebalancing: Group billing keeps rebalancing through the member 'flap; rm '\\''x'\\''' at 192.0.2.200.*health check`)
		pass(10 * time.Minute)
		c.finds()
	})
}

func TestMemberKeepsCrashing(t *testing.T) {
	testutil.OnlyInFull(t, "waits for four session timeouts")
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		for i := range 4 {
			machine := c.Network.Host(fmt.Sprint("192.0.2.", 70+i))
			c.member(fmt.Sprint("pod-", i), kgo.Dialer(machine.DialContext))
			pass(10 * time.Second)
			machine.Close()
			pass(50 * time.Second)
		}
		c.finds("^warning group-rebalancing: .*keeps rebalancing through the member pod-3.*session timeout")
	})
}

func TestOnePartitionIsStuck(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 2, 1)
		producer := c.Client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		member := c.keepPolling(c.member("reader"))
		for offset := range int64(16) {
			c.produce(producer, "orders", 2)
			pass(10 * time.Second)
			c.must(nil, member.CommitRecords(t.Context(), &kgo.Record{Topic: "orders", Offset: offset}, &kgo.Record{Topic: "orders", Partition: 1}))
		}
		c.finds("^warning group-stuck: .* at offset 1 of orders-1 for 2m")
	})
}

func TestRebalanceWaitsForASlowMember(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 2, 1)
		busy := make(chan struct{})
		defer close(busy)
		c.member("slow", kgo.Balancers(kgo.RangeBalancer()), kgo.RebalanceTimeout(2*time.Minute),
			kgo.OnPartitionsRevoked(func(context.Context, *kgo.Client, map[string][]int32) { <-busy }))
		pass(10 * time.Second)
		c.member("new", kgo.Balancers(kgo.RangeBalancer()), kgo.RebalanceTimeout(2*time.Minute))
		c.finds("^warning group-rebalancing: .* waits for slow at")
		c.finds(`note group-rebalancing: .*because of the member slow .*max.poll.interval.ms \(2m0s\)`)
	})
}

func TestHistoryDoesNotBlameAWaitingMember(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 2, 1)
		busy := make(chan struct{})
		defer close(busy)
		c.member("slow", kgo.Balancers(kgo.RangeBalancer()), kgo.RebalanceTimeout(8*time.Minute),
			kgo.OnPartitionsRevoked(func(context.Context, *kgo.Client, map[string][]int32) { <-busy }))
		pass(10 * time.Second)
		c.member("new", kgo.Balancers(kgo.RangeBalancer()), kgo.RebalanceTimeout(8*time.Minute))
		pass(6 * time.Minute)
		c.AwaitLine(`"client_id":"new".*the new member waited 5m0s.*evicted a member`)
		c.finds(`^warning group-rebalancing: .* waits for slow at`)
		c.showsOnly("billing", "slow-rebalance")
	})
}

func TestGroupIsStuckAndThenDies(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withDoctor(t, doctorNodes(3), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 3)
		c.produce(c.Client(), "orders", 5)
		machine := c.Network.Host("192.0.2.77")
		member := c.member("reader", kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			return machine.DialContext(ctx, network, address)
		}))
		c.finds("^note group-offsets: Group billing has committed no offset for orders")
		c.consume(member, 2)
		c.finds("^warning group-stuck: Group billing has been stuck at offset 2 of orders-0.*assigned to reader")
		machine.Close()
		c.finds("^warning group-no-members: .*lag of 3 in orders.*reader at 192.0.2.77.*session timeout")
	})
}

func TestGroupHasNoOffsetInAQuietPartition(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 3, 1)
		producer := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		c.must(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: 1}).First())
		member := c.member("reader", kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		pass(10 * time.Second)
		c.produce(producer, "orders", 1)
		c.consume(member, 1)
		c.finds()
		pass(2 * time.Minute)
		c.finds("^note group-offsets: Group billing has no offset in orders-1 \\|")
		member.CommitOffsetsSync(t.Context(), map[string]map[int32]kgo.EpochOffset{"orders": {1: {Epoch: -1, Offset: 1}}}, nil)
		c.finds()
	})
}

func TestGroupFallsBehind(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		producer, member := c.Client(), c.member("reader")
		for range 50 {
			c.produce(producer, "orders", 3)
			c.consume(member, 1)
			pass(5 * time.Second)
		}
		c.finds("^warning group-behind: .*grown to 100.*add partitions: orders has only 1, for 1 consumer")
	})
}

func TestGroupCommitsWrongOffsets(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		admin := c.admin()
		commit := func(topic string, offset int64) {
			c.must(nil, admin.CommitAllOffsets(t.Context(), "billing", kadm.Offsets{topic: {0: {At: offset}}}))
			pass(30 * time.Second)
		}
		for _, topic := range []string{"orders", "legacy"} {
			c.CreateTopic(topic, 1, 1)
			producer := c.Client()
			c.produce(producer, topic, 5)
			producer.Close()
			commit(topic, 5)
		}
		c.must(admin.DeleteTopic(t.Context(), "legacy"))
		pass(30 * time.Second)
		if got := c.report(); strings.Contains(got, "group-offsets") {
			t.Errorf("after the offsets of a topic were deleted: %s", got)
		}
		commit("orders", 900)
		c.finds("note group-offsets: Group billing has committed offsets beyond the end of orders-0 .*is 900, and the log ends at 5")
		commit("orders", 5)
		c.finds("note group-offsets: Group billing moved its committed offsets back")
		pass(10 * time.Minute)
		c.finds()
	})
}

func TestRetentionOvertakesAGroup(t *testing.T) {
	testutil.OnlyInFull(t, "simulates more than four minutes")
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1, "retention.ms=200000")
		c.produce(c.Client(), "orders", 5)
		c.consume(c.member("reader"), 1)
		c.finds("warning group-retention: Group billing is about to be overtaken by retention in orders")
		c.finds("warning group-retention: Group billing was overtaken .*4 unread offsets")
		pass(time.Minute)
		c.AwaitLine(`"group":"billing","topic":"orders".*records were deleted before a group had read them`)
	})
}

func TestOpenTransactionAndFencedProducer(t *testing.T) {
	testutil.OnlyInFull(t, "waits for a transaction's timeout of three minutes")
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		begin := func() *kgo.Client {
			producer := c.Client(kgo.TransactionalID("shop"), kgo.TransactionTimeout(3*time.Minute))
			c.must(nil, producer.BeginTransaction())
			c.produce(producer, "orders", 1)
			return producer
		}
		running := begin()
		c.finds("^warning open-transaction: The transaction of shop .*Topics: orders")
		for _, severity := range []string{"note", "warning"} { // the first time may be a deployment
			successor := begin()
			if running.EndTransaction(t.Context(), kgo.TryCommit) == nil {
				t.Error("the producer was not fenced")
			}
			c.finds("^" + severity + ` client-error: A producer was fenced.*transactional.id shop`)
			running = successor
			pass(10 * time.Second)
		}
		c.finds("TRANSACTION_TIMED_OUT.*3m0s")
		c.AwaitLine(`"transactional_id":"shop".*timed out`)
	})
}

func TestMistakesOfClients(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1, "max.message.bytes=1000")
		c.send("ordres", 1)
		c.finds("^warning unknown-topic: .*ordres.*The topic orders has a similar name.*shop at")
		c.produce(c.Client(kgo.AllowAutoTopicCreation()), "Orders", 1)
		c.finds("note similar-topic: The topic Orders was created automatically")

		c.send("orders", 2000)
		c.finds(`warning client-error: .*MESSAGE_TOO_LARGE \(topic orders\).*shop at`)
		c.CreateTopic("accounts", 1, 1, "cleanup.policy=compact")
		c.produce(c.Client(kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite()), "accounts", 1)
		c.finds(`warning client-error: .*INVALID_RECORD \(topic accounts\).*key`)

		c.member("first", kgo.InstanceID("pod"))
		pass(10 * time.Second)
		c.member("second", kgo.InstanceID("pod"))
		c.finds(`warning client-error: Two consumers use the same group.instance.id.*group billing`)

		conn, err := c.Network.Host(clustertest.ClientIP).DialContext(t.Context(), "tcp", c.Node(1).Addr(""))
		c.must(conn, err)
		defer conn.Close()
		c.must(conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("faust")).AppendRequest(nil, &kmsg.CreateTopicsRequest{Version: 1}, 1)))
		c.finds("warning client-error: .*in a version .*faust")
		c.AwaitLine(`"warn".*"request":"CreateTopics","client_id":"faust".*version 1`)
	})
}

func TestTopicWhoseNameCollides(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders.eu", 1, 1)
		c.send("orders_eu", 1)
		c.finds("unknown-topic: .*orders_eu.*cannot be created, because its name collides with orders.eu")
	})
}

func TestTimestampsInSeconds(t *testing.T) {
	withDoctor(t, doctorNodes(3), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 3)
		c.must(c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Timestamp: time.UnixMilli(time.Now().Unix())}).First())
		c.finds(`^warning client-error: The newest records of orders have timestamps in 1970.*\n$`)
	})
}

func TestTwoApplicationsShareAGroup(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 3, 1)
		c.member("mailer-1")
		c.member("mailer-7f9c")
		pass(15 * time.Second)
		c.finds()
		c.member("crm")
		c.finds("^note group-subscriptions: .*different applications.*crm at")
	})
}

func TestDoctorOnThrottledReassignment(t *testing.T) {
	withDoctor(t, doctorNodes(2), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1, "follower.replication.throttled.replicas=*")
		c.Stop(3 - c.Image().Topic("orders").Partitions[0].Leader) // so that the move cannot end
		c.must(c.admin().AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"orders": {0: {1, 2}}}))
		c.finds("note balancer: The reassignment of 1 partition is throttled")
	})
}

func TestThrottledClient(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.must(c.admin().AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("shop")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1000}},
		}}))
		c.send("orders", 50_000)
		c.finds("^warning client-throttled: .*shop at.*producer_byte_rate")
	})
}

func TestDeniedClientAndWhatAUserMaySee(t *testing.T) {
	withDoctor(t, withAuthorizer(), func(t *testing.T, c doctorCluster) {
		hidden := func(word string) {
			t.Helper()
			if got := c.report(); strings.Contains(got, word) {
				t.Errorf("%s is shown: %s", word, got)
			}
		}
		events := func() int {
			var history diagnosis.History
			c.Get(1, diagnosis.HistoryPath+"?group=billing", &history)
			return len(history.Events)
		}
		c.CreateTopic("orders", 1, 1)
		c.CreateTopic("payments", 1, 1)
		c.CreateTopic("salaries", 1, 1, "max.message.bytes=100")
		c.produce(c.Client(), "orders", 2)
		member := c.member("reader")
		c.consume(member, 1)
		member.Close()
		c.must(c.admin().AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "log.deletion.paused", Value: new("true")}}))
		c.allow(kadm.NewACLs().Topics("payments"), "User:ANONYMOUS", kadm.OpDescribe)
		c.send("payments", 1)
		c.send("salaries", 200)
		const denied = `warning client-denied: .*TOPIC_AUTHORIZATION_FAILED \(topic payments\).*User:ANONYMOUS.*shop at.*Produce.*The first ACL.*--topic=payments --operation write User:ANONYMOUS`
		c.finds("log.deletion.paused", denied, "salaries", "note group-no-members: Group billing")

		c.allow(kadm.NewACLs().Topics("salaries"), "User:other", kadm.OpAll)
		hidden("salaries")
		before := events()
		c.allow(kadm.NewACLs().Groups("billing"), "User:other", kadm.OpAll)
		if hidden("billing"); before == 0 || events() > 0 {
			t.Errorf("the history had %d events, and has %d without the permission", before, events())
		}
		c.allow(kadm.NewACLs().Clusters(), "User:other", kadm.OpAll)
		c.finds("^"+denied, "unchecked: .*lacks DESCRIBE on the cluster")
	})
}

func TestIdleProducerOfADeletedTopic(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("legacy", 1, 1)
		producer := c.Client()
		c.produce(producer, "legacy", 1)
		c.must(c.admin().DeleteTopic(t.Context(), "legacy"))
		pass(5 * time.Minute) // until the producer refreshes its metadata
		c.finds("^warning unknown-topic: .*legacy.*restart the clients")
		producer.Close()
		c.finds("^note unknown-topic")
	})
}
