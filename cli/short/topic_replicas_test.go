package short_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/brokertest"
)

func TestTopicAlterChangesTheReplicationFactor(t *testing.T) {
	t.Parallel()
	// The test's disk may be fuller than the default high mark.
	brokers := brokertest.StartCluster(t, 3, brokertest.With("log.dir.high.percent", "100"))
	client, err := newClient(t, kgo.SeedBrokers(brokers[0].Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	rule := kadm.AlterConfig{Name: "topic.rule.durable", Value: new("topics:ledger replication.factor:3..")}
	if _, err := kadm.NewClient(client).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{rule}); err != nil {
		t.Fatal(err)
	}
	for _, step := range [][2]string{
		{"topic create orders -p 2 -r 1", "<nil>"},
		{"topic create safe -p 1 -r 2 -c min.insync.replicas=2", "<nil>"},
		{"topic create ledger -p 1 -r 3", "<nil>"},
		{"topic alter orders typo -r 3", `there is no topic "typo"`},
		{"topic alter orders safe -r 4", "nothing was changed:\n  orders, safe: The cluster has too few brokers"},
		{"topic alter orders -r 3 --dry-run", "would add 4 replicas"},
		{"topic alter orders -r 1", "nothing to change"},
		{"topic alter --all -r 3 --wait", "all partitions have 3 replicas\n<nil>"},
		{"topic alter orders safe -r 1 --yes", "nothing was changed:\n  safe: min.insync.replicas is 2"},
		{"topic alter ledger -r 2 --yes", "nothing was changed:\n  ledger: The topic would have replication.factor=2, and the rule topic.rule.durable"},
		{"topic alter orders -r 1", "would remove 4 replicas, and nothing was changed; add --yes"},
		{"topic alter orders -r 1 --yes --wait", "removing 4 replicas"},
		{"topic alter orders -r 1 -o json", "[]\n<nil>"},
	} {
		out, errOut, err := run(t, brokers[1].Addr(), "", step[0])
		if got := fmt.Sprint(out, errOut, err); !strings.Contains(got, step[1]) {
			t.Fatalf("%s: want %q in\n%s", step[0], step[1], got)
		}
	}
}
