package backup

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// cluster is the page's cluster of three, with an authorizer and a further listener for users who log in.
type cluster struct {
	*terminal
	harness.Cluster
}

func startCluster(t *testing.T, bucket string, settings ...string) *cluster {
	t.Helper()
	term := openTerminal(t, bucket, append(settings,
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
		"listener.name.users.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
		"listener.security.protocol.map=USERS:SASL_PLAINTEXT,PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-512",
		"min.insync.replicas=2", "default.replication.factor=3", "log.retention.check.interval.ms=1000")...)
	term.run(strings.Replace(term.next(turnOn), "listeners=", "listeners=USERS://localhost:9$((n-1))94,", 1)).awaitReady(3)
	return &cluster{term, harness.At(term.address("9092"), term.address("9192"), term.address("9292"))}
}

func (c *cluster) client(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	return c.With(kgo.MetadataMinAge(100*time.Millisecond)).Client(c.t, opts...)
}

func (c *cluster) create(topic string, partitions int32, settings ...string) {
	c.t.Helper()
	must(c.t, c.CreateTopic(limited(c.t), harness.Topic{Name: topic, Partitions: partitions, Replicas: 3, Configs: settings}))
}

// destroy kills all nodes and deletes their disks.
func (c *cluster) destroy() {
	c.t.Helper()
	c.page = readPage(c.t) // a cluster may be lost more than once
	c.play(lose)
}

// restore runs the page's commands for a restore, with further flags for the first.
func (c *cluster) restore(flags string) {
	c.t.Helper()
	c.restoreNodes(flags)
	c.resumeDeletion()
}

func (c *cluster) restoreNodes(flags string) {
	c.t.Helper()
	began := time.Now()
	c.t.Log(c.run(strings.TrimSpace(c.next(restore)) + " " + flags).log())
	c.play(restore).awaitReady(3)
	c.t.Logf("RESULT: the restore took %.1f s, from the command until all nodes were ready", time.Since(began).Seconds())
}

func (c *cluster) resumeDeletion() {
	c.t.Helper()
	c.next(restore) // reads the page's own topic
	c.play(restore)
}

// committed returns a topic's committed records, in the order of each partition. It returns an error while a transaction is open.
// Unlike Read, it passes the gap that a restore leaves at the end of a partition.
func (c *cluster) committed(ctx context.Context, topic string) (records []*kgo.Record, err error) {
	cl := c.client()
	defer cl.Close()
	topics, err := kadm.NewClient(cl).ListTopics(ctx, topic)
	if err := errors.Join(err, topics.Error()); err != nil {
		return nil, err
	}
	for _, p := range topics[topic].Partitions {
		read, err := harness.ReadReplica(ctx, cl.Broker(int(p.Leader)), topics[topic].ID, p)
		if err != nil {
			return nil, err
		}
		records = append(records, read...)
	}
	return records, nil
}

const schema = `{"schema":"{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"number\",\"type\":\"long\"}]}"}`

// addUserAndSchema lets the user alice describe one topic, and registers a schema.
func (c *cluster) addUserAndSchema(topic string) {
	c.t.Helper()
	c.run("gregor kafka-configs --bootstrap-server localhost:9092 --alter --entity-type users --entity-name alice " +
		"--add-config 'SCRAM-SHA-512=[password=alice-secret]'\n" +
		"gregor kafka-acls --bootstrap-server localhost:9092 --add --allow-principal User:alice --operation Describe --topic " + topic)
	await(c.t, "the schema to be registered", func(ctx context.Context) error {
		_, err := call(ctx, http.MethodPost, "http://"+c.address("8081")+"/subjects/orders-value/versions", schema)
		return err
	})
}

// checkUserAndSchema checks that what addUserAndSchema did is in effect.
func (c *cluster) checkUserAndSchema(allowed, denied string) {
	c.t.Helper()
	alice := func(password string) *kgo.Client {
		return c.client(kgo.SeedBrokers(c.address("9194")), kgo.SASL(scram.Auth{User: "alice", Pass: password}.AsSha512Mechanism()))
	}
	topics, err := kadm.NewClient(alice("alice-secret")).ListTopics(limited(c.t), allowed)
	must(c.t, errors.Join(err, topics.Error()))
	if _, err := kadm.NewClient(alice("alice-secret")).ListTopics(limited(c.t), denied); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		c.t.Errorf("alice describes a topic without an ACL: %v", err)
	}
	if err := alice("wrong").Ping(limited(c.t)); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		c.t.Errorf("alice logs in with a wrong password: %v", err)
	}
	await(c.t, "the schema", func(ctx context.Context) error {
		found, err := call(ctx, http.MethodPost, "http://"+c.address("8083")+"/subjects/orders-value", schema)
		return errors.Join(err, matches(found, `"id":1\b`), matches(found, `"version":1\b`))
	})
}
