package short

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestFollowCommandsThatMoveApplications(t *testing.T) {
	t.Parallel()
	const offsets = `{"offsets":[{"topic":"orders","partition":1,"offset":8290}],"warnings":["w"]}`
	const table = "TOPIC   PARTITION  OFFSET\norders          1    8290\nwarning: w\n"
	for _, c := range []struct{ line, response, sent, out string }{
		{
			"move-group old billing", offsets,
			`/follow/old/move-group{"group":"billing","dryRun":true} /follow/old/move-group{"group":"billing"} `,
			"The group billing moves from the source to gregor with 1 offset.\n" + table + "Done. Start the group's consumers with the address of gregor.\n",
		},
		{
			"move-group old a/b --back --dry-run --source-config f", offsets,
			`/follow/old/move-group{"group":"a/b","back":true,"properties":{"security.protocol":"SSL"},"dryRun":true} `,
			"from gregor to the source with 1 offset.\n" + table + "Nothing was changed.",
		},
		{"update old --forward --accept-risks a,b", `{"warnings":["w"]}`, `/follow/old/forwarding{"forward":true,"acceptedRisks":["a","b"]} `, "warning: w\nold forwards"},
		{"update old --forward=false", `{}`, `/follow/old/forwarding{"forward":false} `, "old does not forward"},
		{"update old --accept-risks a", "", "", "needs --forward"},
		{"update old --source a:1 --dry-run", "", "", "--dry-run is only for --forward"},
		{
			"status", `{"links":[{"groups":"offsets","firstCopy":{"recordsDone":42,"recordsLeft":58,"secondsLeft":1500},"migration":{"forward":true,
				"activeGroupsAtSource":["a\u001b"],"movedGroups":["b"],"forwardedProducers":[{"principal":"User:u","clientId":"c","topic":"t"},{"principal":"User:u","clientId":"c"}]}}]}`,
			"/follow ", "first copy: 42% of 100 records, about 25 min left\nforwarding: on\nstill at the source:\n  topics written in the last minute: -\n" +
				"  groups with members: a\\x1b\n  groups without members: -\nmoved to gregor:\n  producers in the last minute: c (User:u)\n  groups: b\n",
		},
	} {
		var sent strings.Builder
		broker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			fmt.Fprint(&sent, r.URL.Path, strings.TrimSpace(string(body)), " ")
			io.WriteString(w, c.response)
		}))
		out, failure := runFollow(t.Context(), broker.URL, c.line, map[string]string{"security.protocol": "SSL"}, io.Discard)
		if broker.Close(); sent.String() != c.sent || !strings.Contains(out+failure, c.out) {
			t.Errorf("%s sent %s\n%s%s", c.line, &sent, out, failure)
		}
	}
}
