package cluster

import (
	"flag"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/internal/apiname"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

var rewriteRights = flag.Bool("rewrite-rights", false, "write the table of docs/rights.md")

// TestRightsPage keeps the table of docs/rights.md equal to the rows that
// TestEveryAPIAsksForRights tries. A change of rights then shows in a review.
func TestRightsPage(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const path, head = "../../docs/rights.md", "| permissions | requests |\n|---|---|\n"
		g := startGuarded(t, c)
		requests := map[string][]string{} // by their permissions
		for _, row := range slices.Concat(accessRows(g), shareAccessRows(g), streamsAccessRows()) {
			request := apiname.Of(row.request(row.versions[0]).Key())
			if row.what != "" {
				request += " (" + row.what + ")"
			}
			var permissions []string
			for _, resource := range []struct {
				on   metadata.ACLResourceType
				name string
			}{{metadata.ACLTopic, "Topic"}, {metadata.ACLGroup, "Group"}, {metadata.ACLTransactionalID, "TransactionalId"}, {metadata.ACLCluster, "Cluster"}} {
				var operations []string
				for _, s := range row.steps {
					if s.on == resource.on {
						operations = append(operations, s.operation.String())
					}
				}
				if len(operations) > 0 {
					permissions = append(permissions, resource.name+": "+strings.Join(slices.Compact(operations), " and "))
				}
			}
			all := strings.Join(permissions, "; ")
			requests[all] = append(requests[all], request)
		}
		var want string
		for _, permissions := range slices.Sorted(maps.Keys(requests)) {
			slices.Sort(requests[permissions])
			want += "| " + permissions + " | " + strings.Join(slices.Compact(requests[permissions]), ", ") + " |\n"
		}

		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		before, table, _ := strings.Cut(string(page), head)
		if table == want {
			return
		}
		if !*rewriteRights {
			t.Fatalf("%s is out of date; run: go test ./tests/cluster -run %s -rewrite-rights", path, t.Name())
		}
		if err := os.WriteFile(path, []byte(before+head+want), 0o644); err != nil {
			t.Fatal(err)
		}
	})
}
