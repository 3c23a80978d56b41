package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// The topic a moves in the first stage of a migration, and b in the second. In between, ACLs are removed in both clusters.
func TestLaterLinkKeepsRevokedACLsRevoked(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		f := newFollowing(t, cluster, openByDefault...)
		f.here = inMemory(t, cluster, openByDefault...)
		f.source.CreateTopic("a", 1, -1)
		f.source.CreateTopic("b", 1, -1)
		f.addACLs(f.source, allowing("User:ANONYMOUS", kadm.OpAll).Topics("*"))
		cases := []struct {
			user, resource string
			removedAt      *clustertest.Node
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
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c, openByDefault...)
		f.source.CreateTopic("orders", 1, -1)
		f.addACLs(f.source, allowing("User:admin", kadm.OpAll).Clusters())
		f.add(follow.AddRequest{})
		f.reaches("orders", 0)
		if r := f.switchOver(follow.SwitchRequest{Wait: true}); !r.Switched || !mentions(r.Warnings, "ACLs were NOT copied") || !mentions(r.Warnings, "quotas were NOT") {
			t.Errorf("%+v", r)
		}
	})
}

func TestNewMirrorWaitsForItsACLs(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c, openByDefault...)
		f.here = inMemory(t, c, openByDefault...)
		f.source.CreateTopic("pay.orders", 1, -1)
		f.addACLs(f.source, allowing("User:*", kadm.OpAll).Topics("pay.").ResourcePatternType(kadm.ACLPatternPrefixed))
		f.add(follow.AddRequest{})
		f.reaches("pay.orders", 0)
		f.addACLs(f.source, allowing("User:admin", kadm.OpAll).Clusters())
		f.source.CreateTopic("pay.salaries", 1, -1)
		f.troubled("pay.salaries", "until the link can copy its ACLs")
		if f.here.Image().Topic("pay.salaries") != nil {
			t.Error("the topic has a mirror")
		}

		f.source.Stop()
		f.troubled("", "does not respond")
		if r := f.switchOver(follow.SwitchRequest{Now: true}); !mentions(r.Warnings, "Copied ACLs may be out of date") || !mentions(r.Warnings, "pay.salaries") {
			t.Errorf("the failover has forgotten the link's errors: %+v", r)
		}
	})
}

// With allow.everyone.if.no.acl.found a topic is open until its entries are here.
func TestEntriesComeBeforeTheirTopics(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
		f.source.CreateTopic("salaries", 1, -1)
		_, err := f.admin(f.source).CreateACLs(f.ctx, kadm.NewACLs().Topics("salaries").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:boss").AllowHosts().Operations(kadm.OpRead))
		f.must(err)
		f.add(follow.AddRequest{})
		f.must(f.here.Controller.Await(f.ctx, func(img *metadata.Image) bool { return img.Topic("salaries") != nil && img.ACLs().Len() == 1 }))
		kvs, _, err := retry.List(f.ctx, f.here.Store, "acls/")
		f.must(err)
		if made := f.here.Image().Topic("salaries").Created; len(kvs) != 1 || kvs[0].ModRevision > made {
			t.Fatalf("the topic came at %d, its entries in %+v", made, kvs)
		}
	})
}

// What was copied with a right would be out of date at the switch.
func TestNoSwitchAfterARightIsLost(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	t.Parallel()
	for name, c := range map[string]struct {
		on   *kadm.ACLBuilder
		op   kadm.ACLOperation
		want string
	}{
		"offsets":  {kadm.NewACLs().Groups("clerks").Clusters(), kadm.OpDescribe, "clerks"},
		"ACLs":     {kadm.NewACLs().Clusters(), kadm.OpDescribe, "ACLs"},
		"settings": {kadm.NewACLs().Topics("orders"), kadm.OpDescribeConfigs, "DESCRIBE_CONFIGS"},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
			f := newFollowing(t, cluster, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
			admin := f.admin(f.source)
			f.source.CreateTopic("orders", 1, -1)
			f.must(admin.CommitAllOffsets(f.ctx, "clerks", kadm.Offsets{"orders": {0: {Topic: "orders", LeaderEpoch: -1}}}))
			_, err := admin.CreateACLs(f.ctx, kadm.NewACLs().Topics("orders").Groups("clerks").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).
				Allow("User:ANONYMOUS").AllowHosts().Operations(kadm.OpAll))
			f.must(err)
			f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets, NoAccess: name != "ACLs"})
			f.until("all is copied", func(st *follow.Status) bool { return len(st.Parts) > 0 && len(st.Troubles) == 0 })
			denial := c.on.ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:ANONYMOUS").DenyHosts("*").Operations(c.op)
			_, err = admin.CreateACLs(f.ctx, denial)
			f.must(err)
			f.switchExpires(c.want)
			_, err = admin.DeleteACLs(f.ctx, denial)
			f.must(err)
			f.mustSwitch()
		})
	}
}

func TestHiddenTopicsAndGroupsStopTheSwitch(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const link = "User:ANONYMOUS"
		f := newFollowing(t, c, openByDefault...)
		for _, topic := range []string{"orders", "salaries", "audit.2026"} {
			f.source.CreateTopic(topic, 1, -1)
			f.source.Produce(topic, "a")
		}
		f.commit(f.source, "payroll", "orders", 1)
		f.addACLs(f.source, allowing("User:app", kadm.OpRead).Topics("salaries").Groups("payroll"))
		f.addACLs(f.source, allowing("User:app", kadm.OpRead).Topics("audit.").ResourcePatternType(kadm.ACLPatternPrefixed))
		if got := f.add(follow.AddRequest{Topics: "ord.*|audit.20.*", DryRun: true}).Warnings; !mentions(got, ": audit.*.") || mentions(got, "salaries") {
			t.Errorf("with --topics the warnings are %q", got)
		}
		if got := f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets}).Warnings; !mentions(got, "audit.*, salaries") || !mentions(got, "payroll") {
			t.Errorf("the warnings are %q", got)
		}
		f.blocked("audit.*, salaries")

		// The manual's way: an ACL only for what has ACLs already.
		f.addACLs(f.source, allowing(link, kadm.OpRead, kadm.OpDescribeConfigs).Topics("salaries"))
		f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Acknowledge: true, AcceptedHidden: new("audit.*")}))
		f.troubled("", "payroll")
		f.addACLs(f.source, allowing(link, kadm.OpDescribe).Groups("payroll"))
		f.source.Produce("orders", "still open")
		f.mustSwitch()
		f.here.WantValues("salaries", "a")
		if at := f.committedAt("payroll", "orders"); at != 1 {
			t.Errorf("the protected group is at %d", at)
		}
	})
}

// The link may not list the ACLs, so only the copied offsets name the topic.
func TestHiddenTopicIsFoundByItsOffsets(t *testing.T) {
	testutil.OnlyInFull(t, "waits until a link has searched the offsets of its source")
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c, openByDefault...)
		f.source.CreateTopic("salaries", 1, -1)
		f.commit(f.source, "payroll", "salaries", 0)
		f.addACLs(f.source, allowing("User:app", kadm.OpAll).Topics("salaries").Clusters())
		if parts := f.add(follow.AddRequest{}).Parts; !strings.Contains(parts[0].Note, "unknown whether ACLs hide topics") {
			t.Errorf("%+v", parts)
		}
		f.until("the topic is named", func(st *follow.Status) bool {
			return slices.ContainsFunc(st.Troubles, func(t follow.Trouble) bool { return strings.Contains(t.What, "salaries") })
		})
		f.blocked("salaries")
	})
}

func TestNoSwitchWhileEveryUserIsAnAdministrator(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c, append([]string{"super.users=User:ANONYMOUS"}, openByDefault...)...)
		f.here = inMemory(t, c, openByDefault...)
		f.source.CreateTopic("orders", 1, -1)
		if got := f.add(follow.AddRequest{DryRun: true}).Warnings; !mentions(got, "Every user is an administrator") || !mentions(got, "every user can use them") {
			t.Errorf("with a source that may be open, the warnings are %q", got)
		}
		f.addACLs(f.source, allowing("User:old-admin", kadm.OpAll).Clusters().Deny("User:app").DenyHosts())
		if got := f.add(follow.AddRequest{}).Warnings; !mentions(got, "Every user is an administrator") {
			t.Errorf("the warnings are %q", got)
		}
		f.blocked("Every user is an administrator")
		f.addACLs(f.here, allowing("User:ANONYMOUS", kadm.OpAll).Clusters())
		f.mustSwitch()
		var got []string
		for _, a := range f.here.Image().ACLs().All() {
			got = append(got, a.Principal+" "+a.Permission.String())
		}
		if slices.Sort(got); !slices.Equal(got, []string{"User:ANONYMOUS ALLOW", "User:app DENY"}) {
			t.Errorf("the ACLs are %q", got)
		}
	})
}
