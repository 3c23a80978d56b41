package short_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/broker/faults"
	"github.com/gregor-broker/gregor/brokertest"
)

func TestTopicProtect(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.With("log.retention.ms", "5000000"))
	expect := func(line, want string) {
		t.Helper()
		out, errOut, err := run(t, b.Addr(), "", line)
		if got := fmt.Sprint(out, errOut, err); !strings.Contains(got, want) {
			t.Fatalf("%s: want %q in\n%s", line, want, got)
		}
	}
	const effect = "deny:delete|purge cleanup.policy:delete retention.bytes:-1 retention.ms:5000000.."
	expect("topic create orders", "<nil>")
	expect("topic protect typo orders", "orders  topic.rule.protect.orders          "+effect+"\nthere is no topic typo")
	expect("topic protect orders orders", "<nil>")
	expect("topic describe orders", "orders  cleanup.policy=delete  retention.bytes=-1  retention.ms=5000000  rules=topic.rule.protect-records.orders,topic.rule.protect.orders\n")
	expect("topic describe orders -o json", `"topic.rule.protect.orders": "`+effect)
	expect("topic delete orders", "does not allow you to delete")
	expect("topic alter orders -c retention.ms=4999999 --dry-run", "allows at least 5000000")
	expect("topic alter orders -c retention.ms=-1", "<nil>")
	expect("topic alter orders -c retention.ms=5000000", "would keep fewer records")
	expect("topic unprotect typo", "there is no topic typo")
	expect("topic unprotect orders", "no rule applies\n<nil>")
	expect("topic delete orders", "<nil>")

	expect("topic create both -c cleanup.policy=compact,delete", "<nil>")
	expect("topic protect both", "cleanup.policy:compact|delete ")
	expect("topic describe both", "delete.retention.ms=86400000  min.compaction.lag.ms=0")
	expect("topic create neither -c cleanup.policy=", "<nil>")
	expect("topic protect neither", `cleanup.policy:"" `)
	expect("topic create _schemas --if-not-exists -p 1", "<nil>")
	expect("topic protect _schemas", "deny:delete|purge\n<nil>")
	expect("topic unprotect _schemas", "no rule applies\n<nil>")
	expect("topic describe _schemas", "delete.internal.topic.enable=true")
	expect("topic protect _schemas", "deny:delete|purge\n<nil>")

	b.Reset() // removes the rules, and then the topics
	expect("topic create both", "<nil>")
	expect("topic delete both", "<nil>")
}

func TestTopicProtectSendsAllRulesAtOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		const topics = " a b c d e f g h"
		changes := b.Inject(faults.Rule{API: "IncrementalAlterConfigs", Delay: 1})
		for _, command := range []string{"topic create", "topic protect"} {
			if _, _, err := run(t, b.Addr(), "", command+topics); err != nil {
				t.Fatal(err)
			}
		}
		if got := changes.Hits(); got != 3 {
			t.Errorf("%d requests, want a dry run, the topics' settings and the rules", got)
		}
	})
}

func TestTopicDescribeAsksForAllRulesAtOnce(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		const topics = " a b c d e f g h"
		must(t, b.Addr(), "", "topic create"+topics)
		must(t, b.Addr(), "", "topic protect c")
		asked := b.Inject(faults.Rule{API: "DescribeConfigs", Delay: 1})
		out := must(t, b.Addr(), "", "topic describe"+topics)
		if strings.Count(out, "rules=") != 1 || !strings.Contains(out, "topic.rule.protect.c\n") {
			t.Errorf("only c has rules, but the output is\n%s", out)
		}
		if got := asked.Hits(); got != 2 {
			t.Errorf("%d requests, want one for the settings and one for the rules", got)
		}
	})
}

func TestResetKeepsTheSettingOfAPlugIn(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	const key = "topic.rule.max.partitions"
	if _, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: key, Value: new("12")}}); err != nil {
		t.Fatal(err)
	}
	b.Reset()
	left, err := admin.DescribeBrokerConfigs(t.Context())
	if err != nil || !strings.Contains(fmt.Sprint(left), key) {
		t.Errorf("after the reset: %v, %v", left, err)
	}
}
