package auth

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestGroupsClaim(t *testing.T) {
	list := func(count int) string { return `"groups":[` + strings.Repeat(`"a",`, count-1) + `"z"]` }
	for _, c := range []struct{ claim, token, want string }{
		{"", `"groups":["a"],"":["a"]`, `[] <nil>`},
		{"groups", `"roles":["a"]`, `[] <nil>`},
		{"groups", `"groups":["b","a","b",""]`, `["a" "b"] <nil>`},
		{"groups", `"groups":"CN=a, OU=b"`, `["CN=a, OU=b"] <nil>`},
		{"https://example.com/groups", `"https://example.com/groups":["a"]`, `["a"] <nil>`},
		{"access.my.app.roles", `"access":{"my.app":{"roles":["a"]}}`, `["a"] <nil>`},
		{"a.b", `"a.b":"exact","a":{"b":"nested"}`, `["exact"] <nil>`},
		{"groups", list(1000), `["a" "z"] <nil>`},
		{"groups", list(1001), "1001 groups exceed the limit of 1000"},
		{"groups", `"groups":["a",1]`, "neither a text nor a list"},
		{"groups", `"groups":["a\u0000Group:admins"]`, "NUL"},
		{"groups", `"_claim_names":{"groups":"src1"}`, "left the claim groups out"},
		{"groups", `"hasgroups":true`, "left the claim groups out"},
		{"roles", `"_claim_names":{"groups":"src1"},"hasgroups":true`, `[] <nil>`},
	} {
		claims, err := ParseClaims([]byte(`{"sub":"ada","exp":9,` + c.token + `}`))
		if err != nil {
			t.Fatal(err)
		}
		rules := BearerRules{Subject: "sub", Scope: "scope", Groups: c.claim}
		who, err := rules.Check(claims, time.Unix(1, 0))
		if got := fmt.Sprintf("%q %v", who.Groups.Names(), err); !strings.Contains(got, c.want) {
			t.Errorf("%s of %.60s: got %s, want %s", c.claim, c.token, got, c.want)
		}
	}
}

// FuzzGroups checks that the groups of any claim survive a call between nodes, and that Seek agrees with a linear search.
func FuzzGroups(f *testing.F) {
	f.Add(`{"a":{"b":["x","xy","é","y y"]}}`, "a.b", "Group:xa")
	f.Fuzz(func(t *testing.T, payload, claim, from string) {
		claims, _ := ParseClaims([]byte(payload))
		groups, err := claims.groups(claim)
		if err != nil {
			return
		}
		var received Requester
		sent, err := json.Marshal(Requester{Groups: groups})
		if err != nil || json.Unmarshal(sent, &received) != nil || received.Groups != groups {
			t.Fatalf("%q became %s: %v", groups.Names(), sent, err)
		}
		all := slices.Collect(groups.Principals())
		at := slices.IndexFunc(all, func(p string) bool { return p >= from })
		if got, found := groups.Seek(from); found != (at >= 0) || found && got != all[at] {
			t.Fatalf("seeking %q in %q gives %q", from, all, got)
		}
	})
}
