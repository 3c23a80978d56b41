package metadata_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/internal/usergroup"
	"github.com/gregor-broker/gregor/metadata"
)

func TestGroupACLsDecideAsTheUsersOwn(t *testing.T) {
	empty := newScript(t).img
	rapid.Check(t, func(r *rapid.T) {
		pick := func(all ...string) string { return rapid.SampledFrom(all).Draw(r, "text") }
		operation := rapid.SampledFrom([]metadata.ACLOperation{metadata.ACLRead, metadata.ACLDescribe, metadata.ACLAll})
		names := []string{"*", "a", "a b", "ab", "b", "c"}
		member := rapid.SliceOf(rapid.SampledFrom(names)).Draw(r, "groups")
		var ofGroups, ofUser []metadata.ACL
		for range rapid.IntRange(1, 20).Draw(r, "ACLs") {
			acl := topicACL(pick("*", "t", "tt"), rapid.SampledFrom([]metadata.ACLPattern{metadata.ACLPatternLiteral, metadata.ACLPatternPrefixed}).Draw(r, "pattern"),
				pick("Group:", "Group:", "User:", "App:")+pick(names...), pick("*", "192.0.2.1", "192.0.2.2"), operation.Draw(r, "operation"),
				rapid.SampledFrom([]metadata.ACLPermission{metadata.ACLAllow, metadata.ACLAllow, metadata.ACLDeny}).Draw(r, "permission"))
			ofGroups = append(ofGroups, acl)
			if name, isGroup := strings.CutPrefix(acl.Principal, "Group:"); isGroup && slices.Contains(member, name) {
				acl.Principal = "User:a"
			}
			ofUser = append(ofUser, acl)
		}
		q := metadata.ACLQuestion{
			Principal: "User:a", Host: netip.MustParseAddr("192.0.2.1"), Operation: operation.Draw(r, "asked"), Type: metadata.ACLTopic, Name: pick("t", "tt", "u"),
		}
		decide := func(acls []metadata.ACL) [4]bool {
			set := withACLs(t, empty, acls...).ACLs()
			decision := set.Decide(q)
			somewhere, _ := set.AllowedSomewhere(q)
			return [4]bool{decision.Allowed(), decision.Rule != nil, decision.Found, somewhere}
		}
		want := decide(ofUser)
		q.Groups, _ = usergroup.New(member...)
		if got := decide(ofGroups); got != want {
			r.Fatalf("got %v, want %v", got, want)
		}
	})
}

func TestGroupsCostNoAllocation(t *testing.T) {
	var names []string
	for i := range 200 {
		names = append(names, fmt.Sprint("team-", i))
	}
	groups, _ := usergroup.New(names...)
	for _, c := range []struct {
		principal string
		groups    usergroup.Set
	}{{"User:ada", usergroup.Set{}}, {"User:ada", groups}, {"Group:team-77", groups}} {
		set := withACLs(t, newScript(t).img, topicACL("t", metadata.ACLPatternLiteral, c.principal, "*", metadata.ACLRead, metadata.ACLAllow)).ACLs()
		q := metadata.ACLQuestion{Principal: "User:ada", Groups: c.groups, Operation: metadata.ACLRead, Type: metadata.ACLTopic, Name: "t"}
		if got := testing.AllocsPerRun(10, func() { set.Decide(q) }); got > 1 || !set.Decide(q).Allowed() { // the matching ACL is copied
			t.Errorf("%s: %v allocations for %+v", c.principal, got, set.Decide(q))
		}
	}
}
