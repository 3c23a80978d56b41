package node

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
)

func TestConsoleDownloadMarksAbortedRecords(t *testing.T) {
	simulated(t, func(t *testing.T) {
		u := startConsoleUser(t)
		u.grant(topicRight(metadata.ACLAll, "t"), right{metadata.ACLAll, metadata.ACLTransactionalID, "pay"})
		client := newClient(t, kgo.SeedBrokers(u.node.Addr("")), kgo.TransactionalID("pay"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		// Each record's value is the mark that it must get. A transaction has two batches, and the last transaction stays open.
		for _, mark := range []string{"", "aborted", "", "aborted", "unknown"} {
			err := client.BeginTransaction()
			for i := 0; i < 2 && err == nil; i++ {
				err = client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(mark)}).FirstErr()
			}
			if err == nil && mark != "unknown" {
				err = client.EndTransaction(t.Context(), mark == "")
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		for query, want := range map[string]int{"order=oldest": 10, "order=newest": 10, "order=oldest&p=0&at=4": 7} {
			lines := strings.Fields(u.sees("/ui/topics/t/download?" + query))
			if len(lines) != want {
				t.Errorf("%s: want %d records, got %q", query, want, lines)
			}
			for _, line := range lines {
				var r struct{ Value, Transaction string }
				if err := json.Unmarshal([]byte(line), &r); err != nil || r.Value != r.Transaction {
					t.Errorf("%s: %s, %v", query, line, err)
				}
			}
		}
	})
}
