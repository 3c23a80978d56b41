package compat

// oddFiles are in the directory DIR of a command line.
var oddFiles = map[string]string{
	"empty": "", "retention.properties": "retention.ms=7000000\n",

	"offsets.csv": "orders,0,1\norders,1,3\n", "comma.csv": "orders,0,1,\n", "thousands.csv": "orders,0,1\norders,1,1,500\n",
	"groups.csv": "clerks,orders,0,1\nothers,orders,0,3\n", "twice.csv": "orders,0,1\norders,0,3\n", "no-offset.csv": "orders,0,\n",
	"no-partition.csv": "orders,,1\n", "negative.csv": "orders,0,-1\n",

	"records.json":      `{"version":1,"partitions":[{"topic":"orders","partition":0,"offset":2}]}`,
	"no-offset.json":    `{"version":1,"partitions":[{"topic":"orders","partition":0}]}`,
	"no-partition.json": `{"version":1,"partitions":[{"topic":"orders","offset":2,"replicas":[1]}]}`,
	"null.json":         `{"version":1,"partitions":[{"topic":"orders","partition":null,"offset":2,"replicas":[1]}]}`,
	"quoted.json":       `{"version":1,"partitions":[{"topic":"orders","partition":"0","offset":"2","replicas":["1"]}]}`,
	"twice.json":        `{"version":1,"partitions":[{"topic":"orders","partition":0,"offset":2,"replicas":[1]},{"topic":"orders","partition":0,"offset":3,"replicas":[1]}]}`,
	"version.json":      `{"version":2,"partitions":[{"topic":"orders","partition":0,"offset":2,"replicas":[1]}]}`,
	"replicas.json":     `{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1]}]}`,
	"topics.json":       `{"version":1,"topics":[{"topic":"orders"}]}`,
}

// endings completes a command line in several ways.
func endings(start string, ends ...string) (lines []string) {
	for _, end := range ends {
		lines = append(lines, start+end)
	}
	return lines
}

var oddJSON = []string{"empty", "no-offset.json", "no-partition.json", "null.json", "quoted.json", "twice.json", "version.json"}

const groupViews = "--describe --list --members --offsets --state --verbose --dry-run --export --all-groups --timeout 5000 --to-latest --to-current"

var (
	// Kafka's tools delete in spite of --dry-run, take the first of two targets, and guess at malformed dates and rows.
	stricterForGroups = []string{
		`^--delete.* --dry-run`, `(--(to-offset|shift-by|to-datetime|by-duration|from-file) \S+.*){2}`, `--to-datetime (' |2020-13)`,
		`no-(offset|partition)\.csv`, `orders:0: `, `^--delete-offsets.* --(from-file|all-topics|(input-)?topic '')`,
		`twice\.csv`, `--all-(input-)?topics.* --(input-)?topic `, `--(input-)?topic .*--all-(input-)?topics`,
		`--from-file .* --(input-)?topic `, `--all-\S+ [^-]`,
	}
	// Kafka's tools with commands fail if a general option follows the command.
	lenientForCommands = []string{` --(help|version|command-config DIR/empty)$`}
	// Kafka's tools fail if a partition is named twice.
	lenientForGroups = []string{`topic orders:0 .*topic orders:0`}
)

// oddTools refer to the content of oddCluster.
var oddTools = []oddTool{
	{
		name: "kafka-topics",
		correct: []string{
			"--create --topic new --partitions 2 --replication-factor 1 --config retention.ms=7000000", "--create --topic new --replica-assignment 1,1",
			"--alter --topic orders --partitions 3", "--alter --topic orders --partitions 3 --replica-assignment 1,1,1", "--delete --topic orders",
		},
		others: "--list --describe --if-exists --if-not-exists --exclude-internal --delete-config retention.ms --topic-id AAAAAAAAAAAAAAAAAAAAAg " +
			"--at-min-isr-partitions --topics-with-overrides --unavailable-partitions --under-min-isr-partitions --under-replicated-partitions " +
			"--partition-size-limit-per-response 1",
		literal: append(endings("--delete --topic ", "orders|", "order", "o.*", "*", "orders,absent", "'' --if-exists"),
			endings("--create --topic new ", "--config retention.ms=", "--config cleanup.policy=", "--config retention.ms=1=", "--replica-assignment 1:",
				"--partitions 0", "--replication-factor 65537", "--partitions 4294967297")...),
		stricter: []string{`retention.ms=1=`, `--replica-assignment 1:$`},
	},
	{
		name: "kafka-configs",
		correct: endings("--alter ",
			"--entity-type topics --entity-name orders --add-config retention.ms=7000000", "--topic orders --delete-config retention.ms",
			"--topic orders --add-config-file DIR/retention.properties", "--user alice --client app --add-config producer_byte_rate=5000000",
			"--broker 1 --add-config log.cleaner.threads=2", "--group clerks --add-config consumer.session.timeout.ms=50000",
			"--client-metrics all --add-config interval.ms=7000", "--user alice --delete-config consumer_byte_rate",
			"--user bob --add-config SCRAM-SHA-256=[iterations=4096,password=secret]"),
		others: "--describe --all --entity-default --broker-defaults --client-defaults --user-defaults --ip-defaults --broker-logger 1",
		literal: endings("--alter ",
			"--ip 127.0.0.2 --add-config connection_creation_rate=900", "--ip '' --add-config connection_creation_rate=900",
			"--entity-type users --entity-name '' --add-config producer_byte_rate=5000000", "--entity-type brokers --entity-name '' --add-config log.cleaner.threads=2",
			"--entity-type users --entity-name alice --entity-default --add-config producer_byte_rate=5000000",
			"--entity-type users --entity-type clients --entity-name alice --add-config producer_byte_rate=5000000",
			"--user alice --user-defaults --add-config producer_byte_rate=5000000", "--user alice --add-config producer_byte_rate=",
			"--user alice --add-config producer_byte_rate=NaN", "--user bob --add-config SCRAM-SHA-256=[password=]",
			"--topic orders --add-config cleanup.policy=", "--topic orders --add-config cleanup.policy=compact,delete", "--topic orders --add-config cleanup.policy=[compact"),
	},
	{
		name: "kafka-acls",
		correct: []string{
			"--add --allow-principal User:bob --allow-host 127.0.0.2 --operation Write --topic orders --resource-pattern-type prefixed",
			"--add --deny-principal User:bob --deny-host 127.0.0.2 --group clerks", "--add --allow-principal User:bob --producer --topic orders --transactional-id pay",
			"--remove --force --allow-principal User:alice --allow-host * --operation Read --topic orders --resource-pattern-type literal",
			"--remove --force --deny-principal User:eve --deny-host * --operation Read --group clerks", "--remove --force --topic orders",
		},
		others: "--list --cluster --consumer --idempotent --principal User:alice --delegation-token token --user-principal User:carol",
		literal: endings("--remove --force --topic orders ", "--operation Write", "--allow-host 127.0.0.2", "--principal User:alice", "--producer",
			"--allow-principal User:", "--allow-principal User:alice --operation Any", "--resource-pattern-type any", "--resource-pattern-type match"),
		// Without a principal, Kafka's tool ignores these options and removes all ACLs of the resource.
		// It may add the ACLs of other resources before it fails for an empty name.
		stricter: []string{`^--remove --force (--topic orders )?--(operation|(allow|deny)-host|producer|consumer)`, `^--add.* --(topic|group|transactional-id|delegation-token|user-principal) ' ?'`},
		lenient:  []string{`--resource-pattern-type ' \w`},
	},
	{
		name: "kafka-consumer-groups",
		correct: append(endings("--reset-offsets --execute --group clerks ",
			"--topic orders:0 --to-offset 1", "--all-topics --shift-by 1", "--topic orders --to-datetime 2020-01-01T00:00:00.000",
			"--topic orders --by-duration PT1H", "--from-file DIR/offsets.csv", "--all-topics --to-earliest"),
			"--delete --group clerks", "--delete-offsets --group clerks --topic orders:0"),
		stricter: stricterForGroups, lenient: lenientForGroups,
		others: groupViews + " --type classic --validate-regex a",
		literal: append(endings("--reset-offsets --execute --group clerks --from-file DIR/",
			"empty", "comma.csv", "thousands.csv", "groups.csv", "twice.csv", "no-offset.csv", "no-partition.csv", "negative.csv", "offsets.csv --topic orders:0"),
			endings("--reset-offsets --execute --group clerks --topic orders", ": --to-earliest", ":, --to-earliest", ":0: --to-earliest", " --by-duration -PT1H",
				" --to-datetime 2020-1-1T0:00:00.000", " --to-datetime 2020-13-01T00:00:00.000", " --to-datetime 2020-01-01")...),
	},
	{
		name: "kafka-share-groups",
		correct: append(endings("--reset-offsets --execute --group workers ",
			"--topic orders:0 --to-offset 1", "--topic orders --to-datetime 2020-01-01T00:00:00.000", "--from-file DIR/offsets.csv", "--all-topics --to-earliest"),
			"--delete --group workers", "--delete-offsets --group workers --topic orders"),
		stricter: stricterForGroups, lenient: lenientForGroups,
		others: groupViews,
	},
	{
		name: "kafka-streams-groups",
		correct: append(endings("--reset-offsets --execute --group app ",
			"--input-topic orders:0 --to-offset 1", "--all-input-topics --shift-by 1", "--from-file DIR/offsets.csv",
			"--all-input-topics --to-earliest --delete-internal-topic app-sums-changelog"),
			"--delete --group app", "--delete-offsets --group app --input-topic orders"),
		// Kafka's tool resets the first group before it fails at the second.
		stricter: append([]string{`^--reset-offsets.* --group app .*--group ''`}, stricterForGroups...), lenient: lenientForGroups,
		others: groupViews + " --topology --delete-all-internal-topics --by-duration PT1H --to-datetime 2020-01-01T00:00:00.000",
	},
	{
		name:    "kafka-delete-records",
		correct: []string{"--offset-json-file DIR/records.json"},
		literal: endings("--offset-json-file DIR/", oddJSON...),
	},
	{
		name:    "kafka-client-metrics",
		correct: []string{"--alter --name all --interval 7000 --metrics org.apache --match client_id=app", "--delete --name all"},
		others:  "--list --describe --generate-name",
	},
	{
		name: "kafka-reassign-partitions",
		correct: []string{
			"--execute --reassignment-json-file DIR/replicas.json --throttle 5000000 --replica-alter-log-dirs-throttle 6000000 --timeout 5000",
			"--verify --reassignment-json-file DIR/replicas.json", "--cancel --reassignment-json-file DIR/replicas.json",
		},
		others:  "--list --generate --additional --preserve-throttles --disable-rack-aware --disallow-replication-factor-change --broker-list 1 --topics-to-move-json-file DIR/topics.json",
		literal: endings("--execute --throttle 5000000 --reassignment-json-file DIR/", oddJSON...),
	},
	{
		name:    "kafka-leader-election",
		correct: endings("--election-type preferred ", "--topic orders --partition 0", "--all-topic-partitions", "--path-to-json-file DIR/no-offset.json"),
		others:  "--admin.config DIR/empty",
		literal: endings("--election-type unclean --path-to-json-file DIR/", oddJSON...),
	},
	{
		name:    "kafka-features",
		correct: []string{"upgrade --feature group.version=1", "downgrade --feature group.version=0", "disable --feature share.version"},
		others:  "--dry-run --unsafe --metadata 4.0 --release-version 4.0",
		lenient: append([]string{`--feature ' share`}, lenientForCommands...),
	},
	{
		name:    "kafka-transactions",
		correct: []string{"abort --topic payments --partition 0 --start-offset 0", "forceTerminateTransaction --transactionalId pay"},
		others:  "--producer-id 4711 --producer-epoch 0 --coordinator-epoch 0",
		// Kafka's tool takes the last of two values.
		stricter: []string{`(--topic .*){2}`, `(--partition .*){2}`, `(--start-offset .*){2}`, `(--transactionalId .*){2}`},
		lenient:  lenientForCommands,
	},
}
