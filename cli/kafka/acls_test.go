package kafka_test

import (
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/kafka"
)

// Kafka stores entries that can match nobody. A denial of that kind leaves open what was to be shut.
func TestEntriesThatMatchNobodyAreWarnedOf(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		brokertest.With("super.users", "User:ANONYMOUS"))
	for options, want := range map[string]string{
		"--deny-principal|User:eve|--deny-host|localhost":                                 `"localhost" matches no client`,
		"--deny-principal|user:eve":                                                       `"user:eve" matches no client`,
		"--allow-principal|User:CN=alice, OU=ops":                                         "without quotes or blanks",
		"--allow-principal|User:alice,User:bob":                                           "one ACL for each user",
		"--deny-principal|User:eve|--topic|o*":                                            "no topic can have",
		"--allow-principal|User:alice|--deny-host|10.0.0.1":                               "--deny-host has no effect without --deny-principal",
		"--allow-principal|User:CN=alice,OU=ops|--allow-host|::1|--allow-host|10.0.0.0/8": "",
		"--deny-principal|User:*|--deny-host|*":                                           "",
	} {
		var out, warned strings.Builder
		args := append([]string{"--bootstrap-server", b.Addr(), "--add", "--topic", "t"}, strings.Split(options, "|")...)
		code := kafka.Run(t.Context(), &cli.Session{Out: &out, Err: &warned}, "kafka-acls", args)
		if got := warned.String(); code != 0 || (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: ends with %d, warns %q, want %q\n%s", options, code, got, want, out.String())
		}
	}
}

// The exit codes and the errors are those of Kafka 4.4's tool.
func TestOddOptionsChangeNoACL(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		brokertest.With("super.users", "User:ANONYMOUS"))
	run := func(options string) (int, string) {
		var out strings.Builder
		args := append([]string{"--bootstrap-server", b.Addr()}, strings.Split(options, "|")...)
		return kafka.Run(t.Context(), &cli.Session{In: strings.NewReader(""), Out: &out, Err: &out}, "kafka-acls", args), out.String()
	}
	run("--add|--allow-principal|User:alice|--deny-principal|User:eve|--topic|t|--cluster")
	run("--add|--allow-principal|User:alice|--transactional-id|x|--operation|TwoPhaseCommit")
	_, before := run("--list")
	if strings.Count(before, "(principal=") != 5 || !strings.Contains(before, "operation=TWO_PHASE_COMMIT") {
		t.Fatal(before)
	}
	const noPrincipal = "expected a string in format principalType:principalName but got "
	for _, c := range []struct {
		options string
		code    int
		says    string
	}{
		{"--remove|--force|--topic|t|--allow-principal|", 1, noPrincipal},
		{"--remove|--force|--topic|t|--deny-principal| ", 1, noPrincipal},
		{"--remove|--force|--topic|t|--allow-principal|alice", 1, noPrincipal + "alice"},
		{"--remove|--topic|t", 1, "use --force"},
		{"--remove|--force|--topic|t|--deny-host|10.0.0.7", 1, "only together with"},
		{"--remove|--force|--topic|t|--operation|Write", 1, "only together with"},
		{"--remove|--force|--topic|t|--producer", 1, "only together with"},
		{"--remove|--topic|t|--force| --allow-principal|User:a", 1, "would be ignored"},
		{"--remove|--topic|t|--force|–allow-principal|User:a", 1, "would be ignored"},
		{"--remove|--force=false|--topic|t", 1, "takes no argument"},
		{"--add|--topic|t|--deny-principal|User:a|User:b", 1, "another word follows"},
		{"--add|--allow-principal|User:alice|--cluster|kafka-cluster", 0, "after --cluster is ignored"},
		{"--add|--allow-principal|User:a|--topic|t|--group|", 1, "should not be empty"},
		{"--list|--principal|alice", 1, noPrincipal + "alice"},
		{"--remove|--force|--topic|team-|--cluster|--resource-pattern-type|prefixed", 0, "--cluster has no effect"},
		{"--add|--allow-principal|User:team|--cluster|--resource-pattern-type|prefixed", 1, "You must provide at least one resource"},
	} {
		code, out := run(c.options)
		if _, after := run("--list"); code != c.code || !strings.Contains(out, c.says) || after != before {
			t.Fatalf("%s ends with %d:\n%s\nand leaves:\n%s", c.options, code, out, after)
		}
	}
}
