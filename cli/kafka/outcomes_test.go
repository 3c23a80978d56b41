package kafka_test

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/kafka"
	"github.com/gregor-broker/gregor/protocol"
)

// TestFailuresEndWithOne has the cases in which Kafka's tools end with 0.
func TestFailuresEndWithOne(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 2)
	sh := newShell(t, b)
	sh.expect(0, "kafka-consumer-groups SERVER --group clerks --topic orders --reset-offsets --to-earliest --execute")
	sh.expect(0, "kafka-consumer-groups SERVER --describe --group absent --group clerks", "Group absent not found", "\nclerks ")

	b.Inject(brokertest.Fault{API: "Produce", Error: "TOPIC_AUTHORIZATION_FAILED"})
	sh.expect(1, "kafka-console-producer SERVER --topic orders\nlost", "Error when sending message")
	sh.expect(1, "kafka-producer-perf-test SERVER --topic orders --num-records 3 --record-size 1 --throughput -1", "0 records sent", "3 of 3 records were not")
	sh.expect(1, "kafka-verifiable-producer SERVER --topic orders --max-messages 2", `"name":"producer_send_error"`, `"sent":2,"acked":0`)
	sh.expect(1, "kafka-e2e-latency BROKER orders 1 all 1", "Topic authorization failed")

	b.Inject(brokertest.Fault{API: "Fetch", Topic: "orders", Error: "TOPIC_AUTHORIZATION_FAILED"})
	sh.expect(1, "kafka-console-consumer SERVER --topic orders", "Topic authorization failed")
	sh.expect(1, "kafka-verifiable-consumer SERVER --topic orders --group-id testers", "Topic authorization failed")
	sh.expect(1, "kafka-console-share-consumer SERVER --topic orders --group clerks", "GroupIdNotFoundException")
	b.Inject(brokertest.Fault{API: "ShareGroupHeartbeat", Error: "GROUP_AUTHORIZATION_FAILED"})
	sh.expect(1, "kafka-console-share-consumer SERVER --topic orders --timeout-ms 20000", "Group authorization failed")

	b.Inject(brokertest.Fault{API: "ListOffsets", Topic: "orders", Partition: new(int32(1)), Error: "UNKNOWN_SERVER_ERROR"})
	sh.expect(1, "kafka-get-offsets SERVER --topic orders", "orders:0:0", "Skip getting offsets for topic-partition orders-1")
	sh.expect(1, "kafka-consumer-groups SERVER --describe --group clerks", "\nclerks ", "the offsets of orders-1 are not known")
	sh.expect(1, "kafka-consumer-groups SERVER --group new --topic orders --reset-offsets --to-latest --execute", "orders-1")
	sh.expect(0, "kafka-consumer-groups SERVER --describe --group new", "Group new not found")

	b.Inject(brokertest.Fault{Close: true})
	sh.expect(1, "kafka-consumer-groups SERVER --list --timeout 100", "Timed out")
}

func TestOversizedRecordsAreRefusedAtOnce(t *testing.T) {
	t.Parallel()
	sh := newShell(t, brokertest.Start(t))
	sh.expect(1, "kafka-producer-perf-test SERVER --topic t --num-records 1 --throughput -1 --record-size 2000000000", "max.request.size")
	sh.expect(1, "kafka-e2e-latency SERVER --topic t --num-records 1 --producer-acks 1 --record-size 1 --num-headers 2000000000", "max.request.size")
}

func TestVerifiableTools(t *testing.T) {
	t.Parallel()
	sh := newShell(t, brokertest.Start(t))
	sh.expect(0, "kafka-verifiable-producer SERVER --topic t --max-messages 3 --value-prefix 7 --repeating-keys 2",
		`"name":"producer_send_success","key":"0","value":"7.2","offset":2,"topic":"t","partition":0}`, `"name":"tool_data","sent":3,"acked":3,"target_throughput":-1,`)
	const consume = "kafka-verifiable-consumer SERVER --topic t --group-id g --verbose "
	sh.expect(0, consume+"--max-messages 1",
		`"name":"partitions_assigned","partitions":[{"topic":"t","partition":0}]}`,
		`"name":"record_data","key":"0","value":"7.0","topic":"t","partition":0,"offset":0}`,
		`"name":"records_consumed","count":1,"partitions":[{"topic":"t","partition":0,"count":1,"minOffset":0,"maxOffset":0}]}`,
		`"name":"offsets_committed","offsets":[{"topic":"t","partition":0,"offset":1}],"success":true}`,
		`"name":"partitions_revoked"`, `"name":"shutdown_complete"}`)
	sh.expect(0, consume+"--max-messages 1 --enable-autocommit --group-protocol consumer --group-remote-assignor range", `"value":"7.1"`)
	if out, _ := sh.interrupt(consume, `"7.2"`); strings.Contains(out, `"7.1"`) || !strings.Contains(out, `"offset":3}],"success":true`) || !strings.Contains(out, "shutdown_requested") {
		t.Errorf("the interrupted consumer printed\n%s", out)
	}
	if out, _ := sh.interrupt("kafka-verifiable-producer SERVER --topic t --throughput 0", "send_success"); !strings.Contains(out, `"sent":1,"acked":1`) {
		t.Errorf("the interrupted producer printed\n%s", out)
	}
}

func TestShareConsumerVerdicts(t *testing.T) {
	t.Parallel()
	sh := newShell(t, brokertest.Start(t))
	sh.expect(0, "kafka-console-producer SERVER --topic jobs\na\nb\nc\nd")
	sh.expect(0, "kafka-share-groups SERVER --group console-share-consumer --topic jobs --reset-offsets --to-earliest --execute")
	const take = "kafka-console-share-consumer SERVER --topic jobs --max-messages 1 --formatter-property print.delivery=true "
	const unprintable = take + "--value-deserializer org.apache.kafka.common.serialization.LongDeserializer "
	// Rarely, franz-go begins another fetch just before a poll returns, which costs a record one more delivery.
	redelivers := func(command, value string) {
		t.Helper()
		out := sh.expect(0, command, "\t"+value+"\n")
		if !strings.Contains(out, "Delivery:2\t") && !strings.Contains(out, "Delivery:3\t") {
			t.Errorf("%s printed %q, want the second delivery", command, out)
		}
	}
	sh.expect(0, take+"--release", "Delivery:1\ta\n")
	redelivers(take, "a")
	sh.expect(1, unprintable)
	redelivers(take+"--reject", "b")
	sh.expect(0, unprintable+"--release --reject-message-on-error", "rejecting this message")
	sh.expect(0, "kafka-share-groups SERVER --group console-share-consumer --topic jobs --reset-offsets --to-current --execute")
	sh.expect(0, take, "\td\n") // the last command's extra fetch may arrive after the reset, and count as a delivery
}

func TestLifeOfAToken(t *testing.T) {
	t.Parallel()
	sh := newShell(t, brokertest.Start(t, brokertest.WithUser("alice", "secret"), brokertest.With("delegation.token.secret.key", "key")))
	sh.file("alice", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\n"+
		`sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="alice" password="secret";`)
	const tokens = "kafka-delegation-tokens SERVER --command-config DIR/alice "
	_, row, _ := strings.Cut(sh.expect(0, tokens+"--create --max-life-time-period -1 --renewer-principal User:bob", "User:alice      User:alice      [User:bob] "), "MAXDATE")
	hmac := strings.Fields(row)[1]
	sh.expect(0, tokens+"--describe", "tokens : 1\n", row)
	sh.expect(0, tokens+"--describe --owner-principal User:carol", "tokens : 0\n")
	sh.expect(0, tokens+"--renew --renew-time-period 600000 --hmac "+hmac, "Completed renew")
	sh.expect(0, tokens+"--expire --expiry-time-period -1 --hmac "+hmac, "Completed expire")
	sh.expect(1, tokens+"--renew --renew-time-period -1 --hmac "+hmac, "DelegationTokenNotFoundException")
}

func TestHangingTransactionIsFoundAndAborted(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := brokertest.Start(t, brokertest.With("log.dirs", dir))
	b.CreateTopic("orders", 1)
	b.Stop()
	// No coordinator knows this producer.
	batch := protocol.AppendBatch(nil, protocol.BatchParams{
		BaseTimestamp: time.Now().Add(-time.Hour).UnixMilli(), Transactional: true, Producer: &protocol.Producer{ID: 4711},
	}, []protocol.Record{{Value: []byte("hanging")}})
	if err := errors.Join(os.WriteFile(dir+"/orders-0/00000000000000000000.log", batch, 0o600), os.Remove(dir+"/.kafka_cleanshutdown")); err != nil {
		t.Fatal(err)
	}
	b.Restart()
	sh := newShell(t, b)
	sh.expect(0, "kafka-console-producer SERVER --topic orders\nbehind")
	sh.expect(0, "kafka-transactions SERVER find-hanging --broker-id 1", "\norders\t0        \t4711 ")
	silent := b.Inject(brokertest.Fault{API: "ListTransactions", Error: "UNKNOWN_SERVER_ERROR"})
	sh.expect(1, "kafka-transactions SERVER find-hanging --topic orders", "Failed to list transactions")
	const unknown = "kafka-transactions SERVER abort --topic orders --partition 0 --producer-id 7 --producer-epoch 0 --coordinator-epoch 0"
	sh.expect(1, unknown, "--force")
	sh.expect(0, unknown+" --force", "no open transaction")
	silent.Remove()
	sh.expect(0, "kafka-transactions SERVER abort --topic orders --partition 0 --start-offset 0")
	sh.expect(0, "kafka-console-consumer SERVER --topic orders --from-beginning --max-messages 1 --isolation-level read_committed", "behind\n")
}

func TestReplicaWithAFlippedBitIsFound(t *testing.T) {
	t.Parallel()
	sh := newShell(t, brokertest.StartCluster(t, 2)[0])
	sh.expect(0, "kafka-topics SERVER --create --topic orders --replica-assignment 1:2")
	sh.expect(0, "kafka-console-producer SERVER --topic orders\ncoffee")
	const verify = "kafka-replica-verification --broker-list BROKER --topics-include ord.* --time -2 --report-interval-ms 0 --max-wait-ms 10"
	const compared = "max lag is 0 for partition orders-0 at offset 1 among 1 partitions"
	if out, code := sh.interrupt(verify, compared); code != 0 || !strings.Contains(out, compared) {
		t.Fatalf("equal replicas: %d\n%s", code, out)
	}
	dir := regexp.MustCompile(`"logDir":"(.*?)"`).FindStringSubmatch(sh.expect(0, "kafka-log-dirs SERVER --describe --broker-list 2"))[1]
	log := dir + "/orders-0/00000000000000000000.log"
	data, err := os.ReadFile(log)
	if err := errors.Join(err, os.WriteFile(log, bytes.Replace(data, []byte("coffee"), []byte("Coffee"), 1), 0o600)); err != nil {
		t.Fatal(err)
	}
	if out, code := sh.interrupt(verify, compared); code != 1 || !strings.Contains(out, "orders-0 has unmatched checksum at offset 0") {
		t.Errorf("different replicas: %d\n%s", code, out)
	}
	sh.expect(1, "kafka-dump-log --print-data-log --files "+log, "isvalid: false", "payload: Coffee")
}

type brokenOutput struct{ err error }

func (w brokenOutput) Write([]byte) (int, error) { return 0, w.err }

func TestLostOutputFails(t *testing.T) {
	for err, want := range map[error]int{
		&os.PathError{Op: "write", Err: syscall.ENOSPC}: 1,
		&net.OpError{Op: "write", Err: syscall.EPIPE}:   1,
		&os.PathError{Op: "write", Err: syscall.EPIPE}:  0,
	} {
		if got := kafka.Run(t.Context(), &cli.Session{Out: brokenOutput{err}, Err: io.Discard}, "kafka-features", []string{"version-mapping"}); got != want {
			t.Errorf("%v: exit code %d, want %d", err, got, want)
		}
	}
}

func TestErrorsTellTheOutcomeAndNoSecret(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		brokertest.With("allow.everyone.if.no.acl.found", "true"))
	b.CreateTopic("a1", 1)
	b.CreateTopic("a2", 3)
	sh := newShell(t, b)
	sh.expect(1, "kafka-topics SERVER --alter --topic a.* --partitions 2", "Applied: a1. Not applied: a2.")
	for _, line := range []string{
		"--user a --add-config SCRAM-SHA-256=[password=hunter2],SCRAM-SHA-512=[password=hunter2]", "--user a --add-config SCRAM-SHA-256=[pasword=hunter2]",
		"--broker 1 --add-config=node.id=2,ssl.keystore.key=hunter2",
	} {
		if out := sh.expect(1, "kafka-configs SERVER --alter "+line); strings.Contains(out, "hunter2") {
			t.Error(out)
		}
	}
	sh.expect(0, "kafka-share-groups SERVER --group s --topic a1 --reset-offsets --to-earliest --execute")
	sh.expect(0, "kafka-share-groups SERVER --delete --group absent")
	sh.expect(1, "kafka-streams-groups SERVER --delete --group s")
	sh.expect(0, "kafka-acls SERVER --add --group s --cluster --allow-principal User:admin")
	sh.await("kafka-acls SERVER --list", "ClusterAuthorizationException")
	sh.expect(1, "kafka-share-groups SERVER --delete --group s")
}

func TestChangeWithNoOrAnUnknownEffectWarns(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		brokertest.With("super.users", "User:ANONYMOUS"))
	sh := newShell(t, b)
	sh.expect(0, "kafka-acls SERVER --remove --topic z --allow-principal User:a --force", "nothing was removed")
	sh.expect(0, "kafka-acls SERVER --add --group a,b --deny-principal User:a", "one ACL for each name")
	sh.expect(0, "kafka-transactions SERVER forceTerminateTransaction --transactionalId typo", "nothing to terminate")
	sh.expect(0, "kafka-configs SERVER --alter --user User:al --add-config SCRAM-SHA-512=[password=x,iterations=8192]", "without User:", "iterations= first")
	b.Inject(brokertest.Fault{API: "CreateTopics", Close: true, Times: 1})
	if out, _ := sh.interrupt("kafka-topics SERVER --create --topic t", ""); !strings.Contains(out, "may have been applied") {
		t.Error(out)
	}
}

func TestAbortedTransactionCannotCommit(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		brokertest.With("allow.everyone.if.no.acl.found", "true"))
	b.CreateTopic("debit", 1)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.TransactionalID("pay"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := errors.Join(client.BeginTransaction(), client.ProduceSync(t.Context(), &kgo.Record{Topic: "debit"}).FirstErr()); err != nil {
		t.Fatal(err)
	}
	const (
		abort    = "kafka-transactions SERVER abort --topic debit --partition 0 --start-offset 0"
		describe = "kafka-transactions SERVER describe --transactional-id pay"
		hide     = "kafka-acls SERVER --transactional-id pay --allow-principal User:app --force "
	)
	sh := newShell(t, b)
	sh.expect(0, hide+"--add")
	sh.await(describe, "uthoriz")
	sh.expect(1, abort+" --force", "not hanging")
	if out := sh.expect(0, "kafka-transactions SERVER find-hanging --topic debit --max-transaction-timeout 0"); strings.Contains(out, "debit") {
		t.Error(out)
	}
	sh.expect(0, hide+"--remove")
	sh.await(describe, "Ongoing")
	sh.expect(0, abort, "not hanging")
	if client.EndTransaction(t.Context(), kgo.TryCommit) == nil {
		t.Error("the commit succeeded without its record")
	}
}

func TestStreamsResetWithAWrongNameChangesNothing(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 1)
	b.CreateTopic("app-eu-s-changelog", 1)
	sh := newShell(t, b)
	sh.expect(0, "kafka-console-producer SERVER --topic orders\na")
	sh.expect(0, "kafka-consumer-groups SERVER --group app-eu --topic orders --reset-offsets --to-latest --execute") // starts the coordinator
	const join = `"ProcessID":"p","RebalanceTimeoutMillis":60000,"ActiveTasks":[],"StandbyTasks":[],"WarmupTasks":[],` +
		`"Topology":{"Subtopologies":[{"SubtopologyID":"0","SourceTopics":["orders"]}]}`
	for _, fields := range []string{`"Group":"app",` + join, `"Group":"app","MemberEpoch":-1`, `"Group":"busy",` + join} {
		heartbeat := &datadriven.TestData{CmdArgs: []datadriven.CmdArg{{Key: "88"}}, Input: `{"MemberID":"m",` + fields + "}\n" + `"ErrorCode":0`}
		if err := requestUntil(t, recordingClient(t, b.Addr()), heartbeat); err != nil {
			t.Fatal(err)
		}
	}
	const reset = "kafka-streams-groups SERVER --reset-offsets --execute --group app --input-topic orders "
	sh.expect(0, reset+"--to-latest")
	for _, wrong := range []string{"--group typo", "--group busy", "--delete-internal-topic app-typo-changelog", "--delete-internal-topic app-eu-s-changelog"} {
		sh.expect(1, reset+"--to-earliest "+wrong)
		sh.expect(0, reset+"--to-current --export", "orders,0,1")
	}
	sh.expect(1, reset+"--to-earliest --delete-internal-topic=", "is not an internal topic")
	b.CreateTopic("app-former-changelog", 1)
	sh.expect(0, reset+"--to-latest --delete-internal-topic app-former-changelog")
	sh.await("kafka-topics SERVER --describe --topic app-former-changelog", "does not exist")
	for _, both := range []string{"kafka-streams-groups --group app --all-input-topics --input-topic ", "kafka-consumer-groups --group app-eu --all-topics --topic "} {
		sh.expect(1, both+"app-eu-s-changelog --delete-offsets SERVER", "Leave out one")
		sh.expect(0, both+"orders --delete-offsets SERVER")
	}
}
