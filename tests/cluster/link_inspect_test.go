package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// warns checks that a dry run has one warning with these words, and no other.
func (f *following) warns(r follow.AddRequest, words string) {
	f.t.Helper()
	r.DryRun = true
	if got := f.add(r).Warnings; len(got) != 1 || !strings.Contains(got[0], words) {
		f.t.Errorf("the warnings are %q, want one with %q", got, words)
	}
}

func TestSurveyWarnsOfTopicsThatStayBehind(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("pay.refunds", 1, -1)
		if got := f.add(follow.AddRequest{Topics: "pay.*", DryRun: true}).Warnings; len(got) > 0 {
			t.Errorf("nothing is wrong, but the warnings are %q", got)
		}
		f.warns(follow.AddRequest{Topics: "pay*"}, "No topic of the source matches")
		f.here.CreateTopic("pay_refunds", 1, -1)
		f.warns(follow.AddRequest{}, "pay_refunds. There is no cutover until you delete them")
		f.add(follow.AddRequest{})
		f.troubled("pay.refunds", "Delete that one")
	})
}

func TestSurveyWarnsOfAnAddressThatLeadsNowhere(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		nowhere := listen(t, cluster)
		go func() {
			for c, err := nowhere.Accept(); err == nil; c, err = nowhere.Accept() {
				_ = c.Close()
			}
		}()
		f := newFollowing(t, cluster, "advertised.listeners=PLAINTEXT://"+nowhere.Addr().String())
		f.warns(follow.AddRequest{}, nowhere.Addr().String())
	})
}

func TestSurveyNamesWhoLosesAccess(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		open := []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"}
		f := newFollowing(t, c, open...)
		f.here = inMemory(t, c, open...)
		a := f.admin(f.source)
		users, err := a.AlterUserSCRAMs(f.ctx, nil, []kadm.UpsertSCRAM{{User: "shop", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})
		f.must(err)
		f.must(users.Error())
		_, err = a.CreateACLs(f.ctx, kadm.NewACLs().Allow("User:streams").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpCreate, kadm.OpDescribe))
		f.must(err)
		parts := f.add(follow.AddRequest{DryRun: true}).Parts
		for _, want := range []follow.Part{
			{Name: "passwords", Note: "set SCRAM-SHA-256 for shop"},
			{Name: "ACLs", Followed: true, Note: "except 2 on the cluster resource, for User:streams"},
		} {
			if !slices.Contains(parts, want) {
				t.Errorf("%+v lacks %+v", parts, want)
			}
		}
		f.add(follow.AddRequest{})
		f.until("it has looked", func(s *follow.Status) bool { return len(s.Parts) > 0 })
		if r := f.switchOver(follow.SwitchRequest{}); !r.Switched || len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], "shop") {
			t.Errorf("%+v", r)
		}
	})
}

func (f *following) setPasswords(n *clustertest.Node, mechanism kadm.ScramMechanism, users ...string) {
	f.t.Helper()
	var all []kadm.UpsertSCRAM
	for _, user := range users {
		all = append(all, kadm.UpsertSCRAM{User: user, Mechanism: mechanism, Iterations: 4096, Password: "secret"})
	}
	altered, err := f.admin(n).AlterUserSCRAMs(f.ctx, nil, all)
	f.must(err)
	f.must(altered.Error())
}

// passwordsNote is the note of the part "passwords" in a dry run.
func (f *following) passwordsNote() string {
	f.t.Helper()
	parts := f.add(follow.AddRequest{DryRun: true}).Parts
	return parts[slices.IndexFunc(parts, func(p follow.Part) bool { return p.Name == "passwords" })].Note
}

func TestSurveyNamesEachMissingPasswordWithItsMechanism(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.setPasswords(f.source, kadm.ScramSha512, "ann", "bob", "carol", "dan", "eve", "fay")
		f.setPasswords(f.source, kadm.ScramSha256, "bob")
		f.setPasswords(f.here, kadm.ScramSha512, "ann")
		f.setPasswords(f.here, kadm.ScramSha256, "carol")
		if got, want := f.passwordsNote(), "set SCRAM-SHA-256 for bob; set SCRAM-SHA-512 for bob, carol, dan, eve, fay"; got != want {
			t.Errorf("the note is %q, want %q", got, want)
		}
		f.setPasswords(f.here, kadm.ScramSha512, "bob", "carol", "dan", "eve", "fay")
		f.setPasswords(f.here, kadm.ScramSha256, "bob")
		if got := f.passwordsNote(); got != "" {
			t.Errorf("no password is missing, but the note is %q", got)
		}
	})
}

func TestSurveySaysThatItCannotListUsers(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c, openByDefault...)
		f.setPasswords(f.source, kadm.ScramSha512, "shop")
		f.addACLs(f.source, allowing("User:admin", kadm.OpAll).Clusters())
		if got := f.passwordsNote(); !strings.Contains(got, "unknown") || !strings.Contains(got, "DESCRIBE on the cluster") {
			t.Errorf("the note is %q", got)
		}
	})
}
