package kafka_test

import (
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/brokertest"
)

const reassign = "kafka-reassign-partitions SERVER --reassignment-json-file DIR/plan.json "

func TestDrainABroker(t *testing.T) {
	t.Parallel()
	brokers := brokertest.StartCluster(t, 3)
	sh := newShell(t, brokers[0])
	sh.expect(0, "kafka-topics SERVER --create --topic orders --replica-assignment 3:1,2:3")
	sh.expect(0, "kafka-console-producer SERVER --topic orders\ncoffee")
	brokers[2].Stop()
	sh.await("kafka-log-dirs SERVER --describe --broker-list 3", "Current existent brokers: 1,2\n")

	sh.file("plan.json", `{"partitions": [{"topic": "orders", "partition": 0, "replicas": [3, 1]}]}`)
	sh.expect(1, reassign+"--cancel", "Throttles stay on broker 3", "Clearing topic-level")

	sh.file("topics.json", `{"topics": [{"topic": "orders"}]}`)
	const generate = "kafka-reassign-partitions SERVER --generate --topics-to-move-json-file DIR/topics.json --broker-list "
	sh.expect(1, generate+"1,2,3", "Unknown broker id 3")
	sh.expect(1, generate+"1", "replication factor of 2 cannot be reached")
	_, plan, _ := strings.Cut(sh.expect(0, generate+"1,2", `"replicas":[1,2]`, `"replicas":[2,1]`), "configuration\n")
	// PowerShell saves output as UTF-16.
	sh.file("plan.json", "\xff\xfe"+strings.Join(strings.Split(plan, ""), "\x00")+"\x00")
	sh.expect(0, reassign+"--execute --throttle 1000000", `"replicas":[3,1]`, "reassignments for orders-0,orders-1")
	sh.await(reassign+"--verify", "orders-0 is completed.\nReassignment of partition orders-1 is completed.\n\nClearing broker-level throttles on brokers 1,2\n")
	sh.expect(0, "kafka-console-consumer SERVER --topic orders --from-beginning --max-messages 1", "coffee\n")
}

func TestReassignmentUnderWay(t *testing.T) {
	t.Parallel()
	brokers := brokertest.StartCluster(t, 2)
	sh := newShell(t, brokers[0])
	sh.expect(0, "kafka-topics SERVER --create --topic orders --replica-assignment 1,1")
	sh.await("kafka-get-offsets SERVER --topic orders", "orders:0:0\norders:1:0\n")
	// The throttle lets a first fetch pass, so each partition has more than fits into one.
	large := strings.Repeat("\n"+strings.Repeat("x", 900_000), 8)
	sh.expect(0, "kafka-console-producer SERVER --topic orders --command-property partitioner.class=RoundRobinPartitioner"+large)

	sh.file("plan.json", `{"partitions": [{"topic": "orders", "partition": 0, "replicas": [2]}]}`)
	sh.expect(0, reassign+"--execute --throttle 1")
	sh.await("kafka-reassign-partitions SERVER --list", "orders-0: replicas: 2,1. adding: 2. removing: 1.\n")
	if out := sh.expect(0, reassign+"--verify", "orders-0 is still in progress"); strings.Contains(out, "Clearing") {
		t.Errorf("the throttle of a move was removed:\n%s", out)
	}

	sh.file("plan.json", `{"partitions": [{"topic": "orders", "partition": 1, "replicas": [1, 2]}]}`)
	sh.expect(1, reassign+"--execute", "Use --additional")
	sh.expect(1, reassign+"--execute --additional --disallow-replication-factor-change", "Error reassigning partition(s):\norders-1: ")
	sh.expect(0, reassign+"--execute --additional --throttle 2")
	sh.await("kafka-configs SERVER --describe --topic orders", "follower.replication.throttled.replicas=0:2,1:2 ")
	sh.await("kafka-configs SERVER --describe --topic orders", "leader.replication.throttled.replicas=0:1,1:1 ")
	sh.await("kafka-configs SERVER --describe --broker 2", "follower.replication.throttled.rate=2 ")
	sh.expect(0, reassign+"--cancel", "cancelled partition reassignment for: orders-1\n")
	// Without the throttle the first move ends.
	sh.await("kafka-topics SERVER --describe --topic orders", "Partition: 0\tLeader: 2\tReplicas: 2\t")
}

func TestMoveBetweenLogDirectories(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := brokertest.Start(t, brokertest.With("log.dirs", dir+"/a,"+dir+"/b"))
	b.CreateTopic("orders", 1)
	sh := &shell{t, b.Addr(), dir}
	for _, to := range []string{"DIR/a", "DIR/b"} {
		sh.file("plan.json", `{"partitions": [{"topic": "orders", "partition": 0, "replicas": [1], "log_dirs": ["`+to+`"]}]}`)
		sh.expect(0, reassign+"--execute", "moving log directory to "+to)
		sh.await(reassign+"--verify", "replica orders-0-1 completed successfully")
		sh.expect(0, "kafka-log-dirs SERVER --describe --topic-list orders", `"isFuture":false}],"error":null,"logDir":"`+to)
	}
	sh.file("plan.json", `{"partitions": [{"topic": "orders", "partition": 0, "replicas": [1], "log_dirs": ["DIR/c"]}]}`)
	sh.expect(1, reassign+"--execute", "Failed to alter dir for orders-0-1: ")
}

func TestPreferredLeaderIsElected(t *testing.T) {
	t.Parallel()
	sh := newShell(t, brokertest.StartCluster(t, 2)[0])
	sh.expect(0, "kafka-topics SERVER --create --topic orders --replica-assignment 1:2")
	sh.file("plan.json", `{"partitions": [{"topic": "orders", "partition": 0, "replicas": [2, 1]}]}`)
	sh.await(reassign+"--execute", "Successfully")
	sh.file("none.json", `{"partitions": []}`)
	const elect = "kafka-leader-election SERVER --election-type preferred "
	sh.expect(0, elect+"--path-to-json-file DIR/none.json")
	sh.expect(0, elect+"--all-topic-partitions", "Successfully completed leader election (PREFERRED) for partitions orders-0\n")
	sh.await("kafka-topics SERVER --describe --topic orders", "Leader: 2")
}

func TestOneBrokerHidesNoLogDirectories(t *testing.T) {
	t.Parallel()
	brokers := brokertest.StartCluster(t, 2)
	brokers[1].Inject(brokertest.Fault{API: "DescribeLogDirs", Close: true, Times: 1})
	newShell(t, brokers[0]).expect(1, "kafka-log-dirs SERVER --describe", "Failed to describe log directories on broker ", `"logDir":`)
}
