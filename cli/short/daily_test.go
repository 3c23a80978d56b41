package short_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/broker/faults"
	"github.com/gregor-broker/gregor/brokertest"
)

// exchange is a command line with its input, and a pattern for its output, its warnings and "error: " with its error.
// Spaces are squeezed, and each line ends with a semicolon.
type exchange struct{ line, in, want string }

func playExchanges(t *testing.T, addr, options string, steps []exchange) {
	t.Helper()
	for _, step := range steps {
		out, warnings, err := run(t, addr, step.in, step.line+" "+options)
		got := out + warnings
		if err != nil {
			got += "error: " + err.Error()
		}
		got = strings.Join(strings.Fields(strings.ReplaceAll(got, "\n", ";")), " ")
		if !regexp.MustCompile(step.want).MatchString(got) || (err != nil) != strings.Contains(step.want, "error: ") {
			t.Errorf("%s\n got %s\nwant %s", step.line, got, step.want)
		}
	}
}

func TestUsers(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.WithUser("admin", "secret"))
	const asAdmin = "-X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=SCRAM-SHA-512 -X sasl.username=admin -X sasl.password=secret"
	wantLogin := func(password string, valid bool) {
		t.Helper()
		login := scram.Auth{User: "alice", Pass: password}
		for _, mechanism := range []kgo.Opt{kgo.SASL(login.AsSha256Mechanism()), kgo.SASL(login.AsSha512Mechanism())} {
			client, err := newClient(t, kgo.SeedBrokers(b.Addr()), mechanism)
			if err != nil {
				t.Fatal(err)
			}
			if err := client.Ping(t.Context()); (err == nil) != valid {
				t.Errorf("login with %q: %v", password, err)
			}
			client.Close()
		}
	}
	playExchanges(t, b.Addr(), asAdmin, []exchange{
		{"user create alice", "", "error: the password is empty"},
		{"user create alice", "a\nb\n", "error: a password is one line"},
		{"user create alice --password x", "", "error: .*standard input"},
		{"user alter alice", "x", "error: there is no SCRAM user alice"},
		{"user create alice", "\ufeffa,b=[c] \r\n", "alice SCRAM-SHA-256,SCRAM-SHA-512;warning: .* space"},
		{"user create alice", "x", "error: the user alice exists"},
		{"user create alice --if-not-exists", "x", "alice"},
		{"user create bob --mechanism scram-sha-512", "x", "bob SCRAM-SHA-512;$"},
		{"user list", "", ";alice .*;bob SCRAM-SHA-512;$"},
	})
	wantLogin("a,b=[c] ", true)
	playExchanges(t, b.Addr(), asAdmin, []exchange{{"user alter alice", "new\n", "alice"}})
	wantLogin("new", true)
	playExchanges(t, b.Addr(), asAdmin, []exchange{{"user delete abe alice", "", "^error: there is no SCRAM user abe"}})
	wantLogin("new", false)
}

func TestACLs(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users=User:ANONYMOUS")
		playExchanges(t, b.Addr(), "", []exchange{
			{"acl create shop -t orders", "", "error: name the operations"},
			{"acl create shop --producer -t orders -g g", "", "error: none of these operations applies to the group g"},
			{"acl create shop --producer -t a,b", "", "error: .*repeat the option"},
			{"acl create user:shop --producer -t a", "", "error: .*matches no client"},
			{"acl create shop --producer -t a --host=", "", "error: .*empty"},
			{"acl create shop --producer -t a --dry-run", "", "create,describe,write;dry run"},
			{"acl create shop --deny --operation read -t .*", "", "error: .*no regular expression"},
			{"acl create shop --deny --operation read -g *-x", "", "error: .*at the end of a prefix"},
			{"acl list", "", "^no ACLs;$"},
			{"acl create shop --consumer -t orders.* -g shop", "", `group shop \* read;User:shop allow topic orders.\* \* describe,read;$`},
			{"acl create shop --deny --operation all -t orders.vip", "", "deny topic"},
			{"acl create * --operation describe --on-cluster", "", `User:\* allow cluster`},
			{"acl list -t orders.eu -o json", "", `"name": "orders.",; "patternType": "PREFIXED"`},
			{"acl list bob", "", `OPERATIONS;User:\* [^;]*;$`},
			{"acl delete --yes", "", "error: name a principal or a resource"},
			{"acl delete shop -t orders.eu --yes", "", "error: no ACL has exactly"},
			{"acl delete shop", "y\n", "error: this would delete 3 ACLs"},
			{"acl delete shop --dry-run", "", "describe,read;"},
			{"acl delete shop --operation describe --yes", "", `OPERATIONS;[^;]* describe;1 ACL deleted;$`},
			{"acl delete shop --yes", "", "read;keeping 1 DENY ACL"},
			{"acl delete --deny -t orders.vip --yes", "", "deny topic"},
			{"acl list", "", `OPERATIONS;User:\* [^;]*;$`},
		})

		client, err := newClient(t, kgo.SeedBrokers(b.Addr()))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		slip := kadm.NewACLs().Allow("User:bob").Topics("orders*").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
		if _, err := kadm.NewClient(client).CreateACLs(t.Context(), slip); err != nil {
			t.Fatal(err)
		}
		playExchanges(t, b.Addr(), "", []exchange{
			{"acl list -t orders.eu", "", "^no ACLs"},
			{"acl delete -t orders* --yes", "", "error: no ACL has exactly"},
			{"acl delete -t orders* --literal --yes", "", `orders\* \(literal\)`},
		})
	})
}

func TestQuotas(t *testing.T) {
	simulate(t, func(t *testing.T) {
		playExchanges(t, startBroker(t).Addr(), "", []exchange{
			{"quota set producer_byte_rate=1MB", "", "error: say whose"},
			{"quota set --user= producer_byte_rate=1MB", "", "error: --user takes one name"},
			{"quota set --user a producer_rate=1", "", "error: there is no quota producer_rate"},
			{"quota set --user a producer_byte_rate=1MB/s,consumer_byte_rate=1MiB", "", "1048576 B/s;a - - producer_byte_rate 1.0 MB/s;$"},
			{"quota set --user a --default-client-id request_percentage=12.5", "", `a \(default\) - request_percentage 12.5;$`},
			{"quota set --ip 192.0.2.7 connection_creation_rate=10", "", "10;$"},
			{"quota delete --user a request_percentage", "", "error: no such quota"},
			{"quota delete --user a", "", "consumer_byte_rate.*producer_byte_rate"},
			{"quota list", "", "VALUE;- - 192.0.2.7 [^;]*;a .default. [^;]*;$"},
			{"produce orders tea -X client.id=shop-producer-1", "", "1 record"},
			{"client describe shop-producer-1", "", "uses-client-id shop-producer-1"},
			{"quota set --client-id shop producer_byte_rate=20kB", "", "warning: .* uses shop-producer-1;$"},
			{"quota set --client-id shop-producer-1 producer_byte_rate=20kB", "", "20 kB/s;$"},
			{"acl list", "", "error: the cluster has no authorizer"},
		})
	})
}

func TestPurge(t *testing.T) {
	simulate(t, func(t *testing.T) {
		playExchanges(t, startBroker(t).Addr(), "", []exchange{
			{"topic create orders kept -p 2", "", ""},
			{"produce orders -p 0 a b c", "", ""},
			{"produce orders -p 1 d", "", ""},
			{"produce kept -p 1 e", "", ""},
			{"topic protect kept", "", ""},
			{"topic purge orders", "y\n", "error: this would delete up to 4 records"},
			{"topic purge orders --dry-run", "", "orders 0 0 3;orders 1 0 1;dry run"},
			{"topic purge orders missing --yes", "", "error: there is no topic missing"},
			{"topic purge orders --to= --yes", "", "error: --to"},
			{"topic purge orders --to 1 --yes", "", "error: .*one partition"},
			{"topic purge orders -p 0 --to 1700000000000 --yes", "", "error: .*orders-0, which is 3; if you mean a time, write 2023-11-14T22:13:20Z"},
			{"topic purge orders --to 1h --yes", "", "^no records to delete;$"},
			{"topic purge orders -p 0 --to 1 --yes", "", "START;orders 0 0 1;$"},
			{"topic purge kept orders --yes", "", "START;orders 0 1 3;orders 1 0 1;error: kept-1: the topic is protected"},
			{"consume orders kept", "", "^e;$"},
		})
	})
}

func TestRecordsOfAKey(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		registry := " --registry " + b.SchemaRegistryURL()
		schema := filepath.Join(t.TempDir(), "id.avsc")
		if err := os.WriteFile(schema, []byte(`{"type":"record","name":"ID","fields":[{"name":"a","type":"long"},{"name":"b","type":"int"}]}`), 0o600); err != nil {
			t.Fatal(err)
		}
		playExchanges(t, b.Addr(), "", []exchange{
			{"topic create orders -p 2 -c retention.ms=-1", "", ""},
			{"produce orders -i json -p 1", `{"key":"ada","value":"1","time":10} {"value":"no key"} {"key":"bob","value":"x"} {"key":"bob","value":null}`, ""},
			{"produce orders -i json -p 0", `{"key":"adam","value":"x"} {"key":"ada","value":"2","time":30} {"key":"ada","value":"3","time":20}`, ""},
			{"consume orders --key ada", "", "^(1;2;3|2;3;1);$"},
			{"consume orders --key ada -p 0 -n 1", "", "^2;$"},
			{"consume orders --key ada --latest", "", "^3;warning: the key is in 2 partitions"},
			{"consume orders --key bob --latest", "", "^;.*tombstone;$"},
			{"consume orders --key=", "", "^found no record"},
			{"consume orders --key ada -g g", "", "error: --key does not work in the consumer group"},
			{"consume orders --key ada --latest -f", "", "error: --latest reads to the end"},
			{"produce orders -k :", "\x00\x00\x00\x00\x00\x00\x00*:long\n\xff\xff\xff\xfe:int\na:1\nb:1\nc:1\nd:1\ne:1\n", "^7 records written to orders;$"},
			{"consume orders --key 42" + registry, "", "--key-format"},
			{"consume orders --key 42 --key-format long", "", "^long;$"},
			{"consume orders --key -2 --key-format int", "", "^int;$"},
			{"consume orders --key fffffffe --key-format hex", "", "^int;$"},
			{"schema register ids " + schema + registry, "", ""},
			{`produce typed -k | --key-subject ids {"a":9007199254740993,"b":1}|odd {"a":9007199254740992,"b":1}|even` + registry, "", ""},
			{`consume typed --key {"b":1,"a":9007199254740993}` + registry, "", "^odd;$"},
			{"consume typed --key 1", "", "add --decode"},
		})
	})
}

func TestRetentionWithUnitsAndOldRecords(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const old = `{"value":"a","time":"2020-01-01T00:00:00Z"} `
		playExchanges(t, startBroker(t).Addr(), "", []exchange{
			{"topic create orders -c retention.ms=1h", "", ""},
			{"topic alter orders -c retention.ms=3d -c retention.bytes=10GB", "", "retention.ms 3600000 259200000;orders retention.bytes -1 10000000000;$"},
			{"topic alter orders -c delivery.delay.ms=-5m", "", "error: -c delivery.delay.ms=-5m: a value with a unit cannot be negative"},
			{"topic alter orders -c retention.ms=2x", "", "error: -c retention.ms=2x: write milliseconds, or a duration"},
			{"topic alter orders -c retention.ms=6m", "", "error: .*6min"},
			{"produce orders -i json", old + old, "^0 records.*error: line 1: time: .* for 3d.*--allow expired"},
			{"produce orders -i json", `{"value":"a","time":1700000000}`, "error: .*1970.* counts milliseconds"},
			{"topic alter orders -c message.timestamp.type=LogAppendTime", "", ""},
			{"produce orders -i json", old, "^1 record"},
			{"topic create table -c cleanup.policy=compact", "", ""},
			{"produce table -i json", `{"key":"k",` + old[1:], "^1 record"},
		})
	})
}

func TestProduceKeepsItsTimeoutWhenTheBrokerHangs(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("orders", 1)
		b.Inject(faults.Rule{API: "Produce", Silent: true})
		const timeoutOfFranzGo = 20 * time.Second
		for _, value := range []string{"small", strings.Repeat("large", 200)} {
			began := time.Now()
			playExchanges(t, b.Addr(), "--timeout 2s -X batch.size=512", []exchange{{"produce orders", value, "may have been written;error: records have timed out"}})
			if took := time.Since(began); took >= timeoutOfFranzGo {
				t.Errorf("a record of %d bytes took %v", len(value), took)
			}
		}
	})
}
