package short_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/short"
)

func TestTopicUndelete(t *testing.T) {
	t.Parallel()
	responses := map[string]string{
		`{"as":"","topic":"orders"}`: `{"topic":"orders","partitions":1,"restorePointTime":"2026-12-24T17:29:00Z"}`,
		`{"as":"old","at":"2026-12-24T17:30:00Z","topic":"orders"}`: `{"topic":"old","restorePointTime":"2026-12-24T17:29:00Z",` +
			`"behind":["orders-0 is behind"],"retentionMs":60000}`,
		`{"as":"","point":"7","skipMissing":true,"topic":"orders"}`: `{"topic":"orders","partitions":2,"restorePoint":"7","records":5,` +
			`"passedOver":["a newer one"],"missing":["offset 3"]}`,
		`{"as":"","topic":"wide"}`: `{"topic":"wide","formerReplicationFactor":3}`,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if response, found := responses[strings.TrimSpace(string(body))]; found && r.Method+" "+r.URL.Path == "POST /tier/undelete" {
			io.WriteString(w, response)
			return
		}
		http.Error(w, `{"error":"found no restore point"}`, http.StatusConflict)
	}))
	defer server.Close()
	const past = "orders --as old --at 2026-12-24T17:30:00Z"
	for _, c := range []struct{ args, out, warning, failure string }{
		{args: "orders", out: "Created orders from the restore point of 2026-12-24T17:29:00Z.\nThe topic has 1 partition and up to 0 records.\n"},
		{args: past, out: "gregor topic alter old -c retention.ms=60000\n", warning: "warning: orders-0 is behind\n"},
		{args: past + " -o json", out: `"behind":["orders-0 is behind"],"retentionMs":60000}` + "\n"},
		{args: "orders --point 7 --skip-missing", out: "2 partitions and up to 5 records.\nPassed over: a newer one\n", warning: "warning: offset 3\n"},
		{args: "wide", warning: "warning: wide has fewer replicas than its former replication factor of 3, because too few brokers are registered; " +
			"check its min.insync.replicas, and raise the factor when you have added brokers\n"},
		{args: "other", failure: "found no restore point"},
		{args: "orders --at yesterday", failure: "is not a time"},
		{args: "orders -b 127.0.0.1:1", warning: "warning: cannot ask 127.0.0.1:1 whether " + server.Listener.Addr().String() +
			" belongs to its cluster; -b \"\" skips this check\n"},
	} {
		var out, warnings strings.Builder
		root := &cobra.Command{Use: "gregor", SilenceUsage: true, SilenceErrors: true}
		root.AddCommand(short.Commands(&cli.Session{
			Out: &out, Err: &warnings, Properties: func(string) (map[string]string, error) { return map[string]string{}, nil },
		})...)
		root.SetArgs(strings.Fields("topic undelete " + c.args + " --http " + server.URL))
		err := root.ExecuteContext(t.Context())
		if (err != nil) != (c.failure != "") || err != nil && !strings.Contains(err.Error(), c.failure) ||
			!strings.HasSuffix(out.String(), c.out) || warnings.String() != c.warning {
			t.Errorf("%s: %v\n%s%s", c.args, err, &out, &warnings)
		}
	}
}
