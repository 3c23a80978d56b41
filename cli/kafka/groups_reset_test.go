package kafka_test

import (
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/brokertest"
)

func TestResetTakesOnlyCompleteInput(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 2)
	sh := newShell(t, b)
	const tool = "kafka-consumer-groups SERVER --group g --reset-offsets --execute --export "
	sh.file("thousands.csv", "orders,0,5\norders,1,1,500\n")
	sh.expect(1, tool+"--from-file DIR/thousands.csv", "row 2 is not topic,partition,offset like the first row")
	sh.expect(0, "kafka-consumer-groups SERVER --describe --group g", "not found")
	sh.file("comma.csv", "orders,1,0,\n")
	sh.expect(0, tool+"--from-file DIR/comma.csv", "orders,1,0")
	sh.expect(0, tool+"--topic orders:0, --to-datetime 2020-1-1T0:00:00.000", "orders,0,0")
	sh.expect(1, tool+"--topic orders:, --to-earliest")
	sh.expect(0, "kafka-configs SERVER --alter --topic orders --add-config retention.ms=1,")

	b.Inject(brokertest.Fault{API: "OffsetCommit", Error: "UNKNOWN_SERVER_ERROR"})
	sh.expect(1, tool+"--topic orders --to-earliest", "may or may not have been reset")
	b.Inject(brokertest.Fault{API: "ListOffsets", Error: "UNKNOWN_SERVER_ERROR"})
	if printed := sh.expect(1, tool+"--topic orders --by-duration PT1H", "are not known"); strings.Contains(printed, "is empty") {
		t.Errorf("a failed lookup counts as an empty partition:\n%s", printed)
	}
}

func TestOddOptionsChangeNothing(t *testing.T) {
	t.Parallel()
	sh := newShell(t, brokertest.Start(t))
	sh.expect(0, "kafka-topics SERVER --create --topic orders --replica-assignment 1,1,")
	const tool = "kafka-consumer-groups SERVER --group g "
	sh.expect(0, tool+"--reset-offsets --execute --topic orders --to-latest")
	sh.file("negative.csv", "orders,0,-1\n")
	sh.expect(1, tool+"--reset-offsets --execute --from-file DIR/negative.csv", "row 1")
	for _, odd := range []string{"--dry-run", "--to-offset="} {
		sh.expect(1, tool+"--delete "+odd)
	}
	sh.expect(0, tool+"--describe --command-config=", "\ng ", "warning: --command-config is empty")
	sh.expect(0, "kafka-topics SERVER --command-config= --create --topic new", "Created", "warning: --command-config is empty")
	sh.expect(0, "kafka-broker-api-versions SERVER --command-config=")
	sh.expect(0, "kafka-console-producer SERVER --topic orders\na")
	sh.file("earliest.csv", "orders,0,-2\norders,1,-2\n")
	sh.expect(0, tool+"--reset-offsets --dry-run --export --from-file DIR/earliest.csv", "orders,0,0", "orders,1,0")
}

func TestUnusedAndEmptyInputIsReported(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 2)
	sh := newShell(t, b)
	const tool = "kafka-consumer-groups SERVER --group g --reset-offsets --execute "
	sh.expect(0, tool+"--all-topics --to-latest", "nothing to reset")
	sh.file("twice.csv", "orders,0,0\norders,0,1\n")
	sh.expect(1, tool+"--from-file DIR/twice.csv", "second offset for orders-0")
	sh.file("more.csv", "g,orders,0,0\ng ,orders,1,0\n")
	sh.expect(1, tool+"--from-file DIR/more.csv --topic orders:1", `"g " are skipped`, "does not limit")
	sh.expect(1, "kafka-configs SERVER --alter --topic orders --add-config-file=", "add-config-file")
}

func TestChangeUsesAllOfItsCommandLine(t *testing.T) {
	t.Parallel()
	sh := newShell(t, brokertest.Start(t))
	sh.expect(0, "kafka-topics SERVER, BROKER --create --if-not-exists=true --topic t && echo done", "ignored", "Created")
	sh.expect(0, "kafka-topics SERVER --describe --topic t u", "ignored")
	sh.expect(1, "kafka-configs SERVER --alter --topic t --add-config retention.bytes=-1, retention.ms=-1", "another word")
	sh.expect(1, "kafka-configs SERVER --alter --broker-defaults --add-config retention.ms=-1", "is a topic setting")
	sh.expect(0, "kafka-configs SERVER --alter --broker-defaults --add-config retention.ms=9000,log.retention.ms=9000", "warning: retention.ms is a topic setting")
	sh.expect(0, "kafka-configs SERVER --describe --broker-defaults", "log.retention.ms=9000")
	const reset = "kafka-consumer-groups SERVER --group g --reset-offsets --topic t --to-latest --execute"
	for _, odd := range []string{"=false", "=", " false", " --all-topics"} {
		sh.expect(1, reset+odd, "eave")
	}
	for i, dash := range []string{"--", "—", "-"} {
		count := string(rune('2' + i))
		sh.expect(0, "kafka-topics SERVER --create --topic s"+count+" "+dash+" partitions "+count)
		sh.await("kafka-topics SERVER --describe --topic s"+count, "PartitionCount: "+count)
		sh.expect(1, reset+" "+dash+" dryrun", "would be ignored")
	}
	sh.expect(1, reset+" ' --dryrun'", "would be ignored")
	sh.expect(1, "kafka-console-producer --topic t SERVER ' --property' parse.key=true", "would be ignored")
	sh.expect(0, reset)
	sh.expect(0, reset+" --all-topics")
	sh.expect(1, reset+" --all-topics u", "takes no argument")
	sh.expect(1, "kafka-features SERVER downgrade --feature group.version=0 --unsafe=false", "takes no value")
	sh.file("topics.json", `{"topics":[{"topic":"t"}]}`)
	sh.expect(1, "kafka-reassign-partitions SERVER --verify --reassignment-json-file DIR/topics.json", "lists topics")
}
