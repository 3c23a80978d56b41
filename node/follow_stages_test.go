package node

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/follow"
)

// The topic a moves in the first stage of a migration, and b in the second. In between, ACLs are removed in both clusters.
func TestLaterLinkKeepsRevokedACLsRevoked(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFollowing(t, openByDefault...)
		f.here = inMemory(t, openByDefault...)
		f.create(f.source, "a", nil)
		f.create(f.source, "b", nil)
		f.addACLs(f.source, allowing("User:ANONYMOUS", kadm.OpAll).Topics("*"))
		cases := []struct {
			user, resource string
			removedAt      *Node
			want           string // the topics that the user may read in the end
		}{
			{"revoked-here", "a", f.here, ""},
			{"revoked-there", "b", f.source, ""},
			{"tidied-here", "b", f.here, "b"},
			{"tidied-there", "a", f.source, "a"},
			{"all-revoked-here", "*", f.here, ""},
			{"all-revoked-there", "*", f.source, "ab"},
		}
		for _, c := range cases {
			f.addACLs(f.source, allowing("User:"+c.user, kadm.OpRead).Topics(c.resource))
		}
		f.add(follow.AddRequest{Topics: "a"})
		f.reaches("a", 0)
		f.mustSwitch()
		f.must(f.here.Follow().Remove(f.ctx, "old", false))
		for _, c := range cases {
			_, err := f.admin(c.removedAt).DeleteACLs(f.ctx, allowing("User:"+c.user, kadm.OpRead).Topics(c.resource))
			f.must(err)
		}

		survey := f.add(follow.AddRequest{Topics: "b", Groups: metadata.GroupsNone})
		note := survey.Parts[slices.IndexFunc(survey.Parts, func(p follow.Part) bool { return p.Name == "ACLs" })].Note
		for _, user := range []string{"User:revoked-here", "User:all-revoked-here", "User:all-revoked-there"} {
			if !strings.Contains(note, user) {
				t.Errorf("the report does not name %s: %s", user, note)
			}
		}
		f.reaches("b", 0)
		f.mustSwitch()
		for _, c := range cases {
			for _, topic := range []string{"a", "b"} {
				if may := f.mayRead(c.user, topic); may != strings.Contains(c.want, topic) {
					t.Errorf("%s may read %s: %v", c.user, topic, may)
				}
			}
		}
	})
}

func TestCutoverWarnsOfACLsThatTheLinkMayNotRead(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFollowing(t, openByDefault...)
		f.create(f.source, "orders", nil)
		f.addACLs(f.source, allowing("User:admin", kadm.OpAll).Clusters())
		f.add(follow.AddRequest{})
		f.reaches("orders", 0)
		if r := f.switchOver(follow.SwitchRequest{Wait: true}); !r.Switched || !mentions(r.Warnings, "ACLs were NOT copied") || !mentions(r.Warnings, "quotas were NOT") {
			t.Errorf("%+v", r)
		}
	})
}

func TestNewMirrorWaitsForItsACLs(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFollowing(t, openByDefault...)
		f.here = inMemory(t, openByDefault...)
		f.create(f.source, "pay.orders", nil)
		f.addACLs(f.source, allowing("User:*", kadm.OpAll).Topics("pay.").ResourcePatternType(kadm.ACLPatternPrefixed))
		f.add(follow.AddRequest{})
		f.reaches("pay.orders", 0)
		f.addACLs(f.source, allowing("User:admin", kadm.OpAll).Clusters())
		f.create(f.source, "pay.salaries", nil)
		f.troubled("pay.salaries", "until the link can copy its ACLs")
		if f.here.controller.Image().Topic("pay.salaries") != nil {
			t.Error("the topic has a mirror")
		}

		stopNode(t, f.source)
		f.troubled("", "does not respond")
		if r := f.switchOver(follow.SwitchRequest{Now: true}); !mentions(r.Warnings, "Copied ACLs may be out of date") || !mentions(r.Warnings, "pay.salaries") {
			t.Errorf("the failover has forgotten the link's errors: %+v", r)
		}
	})
}
