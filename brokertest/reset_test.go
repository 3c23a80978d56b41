package brokertest_test

import (
	"context"
	"errors"
	"os"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestResetRestoresWhatTheConfigurationNames(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.WithUser("alice", "secret"), brokertest.WithACLs("alice"), brokertest.With("create.topics", "orders:3:1:compact"),
		brokertest.With("create.acls", "Allow User:bob Read Topic:LITERAL:orders"))
	ctx := soon(t)
	asAlice := func() *kadm.Client {
		return kadm.NewClient(client(t, b, kgo.SASL(scram.Auth{User: "alice", Pass: "secret"}.AsSha512Mechanism())))
	}
	before := asAlice()
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		altered, err := before.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{
			{User: "bob", Mechanism: mechanism, Iterations: 4096, Password: "new"}, {User: "alice", Mechanism: mechanism, Iterations: 4096, Password: "new"},
		})
		if err = errors.Join(err, altered.Error()); err != nil {
			t.Fatal(err)
		}
	}
	b.Reset()
	after := asAlice()
	if users, err := after.DescribeUserSCRAMs(ctx); err != nil || len(users) != 1 || len(users["alice"].CredInfos) != 2 {
		t.Errorf("users: %+v, %v", users, err)
	}
	if topics, err := after.ListTopics(ctx); err != nil || len(topics["orders"].Partitions) != 3 {
		t.Errorf("topics: %+v, %v", topics, err)
	}
	filter := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations().Allow().AllowHosts()
	if acls, err := after.DescribeACLs(ctx, filter); err != nil || len(acls) != 1 || len(acls[0].Described) != 1 {
		t.Errorf("ACLs: %+v, %v", acls, err)
	}
}

// The clients of an earlier test may still ask for a topic, which creates the topic with the broker's defaults.
func TestResetWhileClientsCreateTopics(t *testing.T) {
	t.Parallel()
	brokers := brokertest.StartCluster(t, 2, brokertest.With("create.topics", "orders:3:1"))
	ctx, cancel := context.WithCancel(soon(t))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for _, b := range brokers {
		seed := client(t, b).SeedBrokers()[0]
		wg.Go(func() {
			for ctx.Err() == nil {
				seed.Request(ctx, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}, AllowAutoTopicCreation: true})
			}
		})
	}
	observer := client(t, brokers[0]).SeedBrokers()[0]
	for range testutil.Size(10, 30) {
		brokers[0].Reset()
		all, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, observer)
		if err != nil || len(all.Topics) != 1 || len(all.Topics[0].Partitions) != 3 {
			t.Fatalf("%+v, %v", all, err)
		}
	}
}

// log.dirs is a list, and testing.T names its temporary directory after the test.
func TestNameOfTheTestWithAComma(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Run("acks=1,linger=0", func(t *testing.T) { brokertest.Start(t).CreateTopic("orders", 2) })
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("left in the working directory: %v", left)
	}
}
