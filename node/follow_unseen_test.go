package node

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/follow"
	"github.com/gregor-broker/gregor/web/registry/rest"
)

// These tests are about what a link cannot see. That must stop a switch or be printed.

var openByDefault = []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true"}

func (f *following) strays(r follow.StraysRequest) *follow.Strays {
	f.t.Helper()
	strays, err := f.here.Follow().Strays(f.ctx, "old", r)
	f.must(err)
	return strays
}

func (f *following) addACLs(n *Node, acls *kadm.ACLBuilder) {
	f.t.Helper()
	created, err := f.admin(n).CreateACLs(f.ctx, acls)
	f.must(err)
	for _, a := range created {
		f.must(a.Err)
	}
}

func allowing(user string, ops ...kadm.ACLOperation) *kadm.ACLBuilder {
	return kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral).Allow(user).AllowHosts().Operations(ops...)
}

func mentions(texts []string, words string) bool {
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, words) })
}

// blocked waits for an obstacle, and checks that it stops a switch.
func (f *following) blocked(words string) {
	f.t.Helper()
	f.lookNow()
	f.troubled("", words)
	if r := f.switchOver(follow.SwitchRequest{}); r.Switched || !strings.Contains(r.Refusal, words) {
		f.t.Fatalf("without --wait: %+v", r)
	}
	if r := f.switchOver(follow.SwitchRequest{Wait: true, PatienceMs: 2500}); r.Switched {
		f.t.Fatalf("with --wait: %+v", r)
	}
}

func TestNoSwitchBeforeTheSourceWasWatchedForAMinute(t *testing.T) {
	simulated(t, testNoSwitchBeforeTheSourceWasWatchedForAMinute)
}

func testNoSwitchBeforeTheSourceWasWatchedForAMinute(t *testing.T) {
	f := newFollowing(t)
	f.create(f.source, "orders", nil)
	f.write(f.source, "orders", "just now")
	f.add(follow.AddRequest{})
	f.until("the cutover is refused because nothing is known", func(*follow.Status) bool {
		r := f.switchOver(follow.SwitchRequest{})
		if r.Switched || r.GaveUp {
			t.Fatalf("%+v", r)
		}
		return strings.Contains(r.Refusal, "unknown whether the source was written to") && r.RetryAfterMs > 0 && r.RetryAfterMs <= 60_001
	})
}

// lateCluster returns an older image once, as if the metadata changed right after that call.
type lateCluster struct {
	follow.Cluster
	older atomic.Pointer[metadata.Image]
}

func (c *lateCluster) Image() *metadata.Image {
	return cmp.Or(c.older.Swap(nil), c.Cluster.Image())
}

// The link creates its shadows after a switch has read the metadata, and before the brokers report to that switch.
func TestSwitchChecksShadowsThatAppearMeanwhile(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFollowing(t)
		f.add(follow.AddRequest{})
		f.until("the link has looked", func(st *follow.Status) bool { return len(st.Parts) > 0 })
		cluster := &lateCluster{Cluster: f.here.controller}
		cluster.older.Store(f.here.controller.Image())
		f.create(f.source, "orders", nil)
		f.write(f.source, "orders", "just now")
		f.reaches("orders", 1)
		asked := follow.New(follow.Options{
			NodeID: f.here.id + 1, Cluster: cluster, Now: time.Now,
			Ask: func(ctx context.Context, _ int32, q follow.Question) (follow.Answer, error) {
				return f.here.Follow().Answer(ctx, q), nil
			},
		})
		if r, err := asked.Switch(f.ctx, "old", follow.SwitchRequest{}); err != nil || r.Switched {
			t.Fatalf("%+v, %v", r, err)
		}
	})
}

func TestStraysBehindAnOpenTransaction(t *testing.T) { simulated(t, testStraysBehindAnOpenTransaction) }

func testStraysBehindAnOpenTransaction(t *testing.T) {
	f := newFollowing(t)
	f.create(f.source, "orders", nil)
	open := f.begins(f.source, "till", "orders", "before the cutover")
	f.add(follow.AddRequest{})
	f.mustSwitch()
	f.write(f.source, "orders", "a")
	if s := f.strays(follow.StraysRequest{}); len(s.Records) != 1 || len(s.Troubles) > 0 {
		t.Fatalf("a stray outside of transactions: %+v", s)
	}
	late := f.begins(f.source, "shop", "orders", "b")
	f.write(f.source, "orders", "c")
	for _, written := range []int{1, 0} { // the cut must not pass the undecided record
		if s := f.strays(follow.StraysRequest{Write: true}); s.Written != written || len(s.Records) != 1+written || len(s.Troubles) != 1 || !strings.Contains(s.Troubles[0].What, "unknown") {
			t.Fatalf("beside an undecided record: %+v", s)
		}
	}
	f.must(late.EndTransaction(f.ctx, kgo.TryCommit))
	f.must(open.EndTransaction(f.ctx, kgo.TryAbort))
	written := 0
	f.until("the other strays are written", func(*follow.Status) bool {
		written += f.strays(follow.StraysRequest{Write: true}).Written
		return written >= 2
	})
	f.reads("orders", "before the cutover", "a", "b", "c")

	stopNode(t, f.source)
	f.lookNow()
	f.until("the count is unknown", func(st *follow.Status) bool { return strings.Contains(st.StraysUnknown, "does not respond") })
}

func TestStraysDoNotOverwriteState(t *testing.T) { simulated(t, testStraysDoNotOverwriteState) }

func testStraysDoNotOverwriteState(t *testing.T) {
	f := newFollowing(t)
	compacted := map[string]*string{"cleanup.policy": new("compact")}
	f.create(f.source, rest.Topic, compacted)
	f.create(f.source, "balances", compacted)
	f.create(f.source, "orders", nil)
	f.create(f.source, "clicks", nil)
	f.add(follow.AddRequest{})
	f.mustSwitch()
	topics := []string{rest.Topic, "balances", "orders", "clicks"}
	for _, topic := range topics {
		f.write(f.source, topic, "stray")
	}
	s := f.strays(follow.StraysRequest{Allowed: func(topic string) bool { return topic != "clicks" }})
	if len(s.Records) != 3 || !mentions(s.Warnings, "balances: It is compacted") || !mentions(s.Warnings, "schema id") ||
		len(s.Troubles) != 1 || !strings.Contains(s.Troubles[0].What, "not searched") {
		t.Errorf("the list: %+v", s)
	}
	for _, c := range []struct {
		topics   string
		troubles int
		ends     []int64
	}{{"ord.*", 0, []int64{0, 0, 1, 0}}, {"", 2, []int64{0, 0, 1, 1}}, {".*", 1, []int64{0, 1, 1, 1}}} {
		s := f.strays(follow.StraysRequest{Write: true, Topics: c.topics})
		var ends []int64
		for _, topic := range topics {
			ends = append(ends, f.offsets(topic).LogEnd)
		}
		if !slices.Equal(ends, c.ends) || len(s.Troubles) != c.troubles {
			t.Errorf("--topics %q: the logs end at %v after %+v", c.topics, ends, s)
		}
	}
}

func TestHiddenTopicsAndGroupsStopTheSwitch(t *testing.T) {
	simulated(t, testHiddenTopicsAndGroupsStopTheSwitch)
}

func testHiddenTopicsAndGroupsStopTheSwitch(t *testing.T) {
	const link = "User:ANONYMOUS"
	f := newFollowing(t, openByDefault...)
	for _, topic := range []string{"orders", "salaries", "audit.2026"} {
		f.create(f.source, topic, nil)
		f.write(f.source, topic, "a")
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
	f.write(f.source, "orders", "still open")
	f.mustSwitch()
	f.reads("salaries", "a")
	if at := f.committedAt("payroll", "orders"); at != 1 {
		t.Errorf("the protected group is at %d", at)
	}
}

// The link may not list the ACLs, so only the copied offsets name the topic.
func TestHiddenTopicIsFoundByItsOffsets(t *testing.T) {
	simulated(t, testHiddenTopicIsFoundByItsOffsets)
}

func testHiddenTopicIsFoundByItsOffsets(t *testing.T) {
	f := newFollowing(t, openByDefault...)
	f.create(f.source, "salaries", nil)
	f.commit(f.source, "payroll", "salaries", 0)
	f.addACLs(f.source, allowing("User:app", kadm.OpAll).Topics("salaries").Clusters())
	if parts := f.add(follow.AddRequest{}).Parts; !strings.Contains(parts[0].Note, "unknown whether ACLs hide topics") {
		t.Errorf("%+v", parts)
	}
	f.until("the topic is named", func(st *follow.Status) bool {
		return slices.ContainsFunc(st.Troubles, func(t follow.Trouble) bool { return strings.Contains(t.What, "salaries") })
	})
	f.blocked("salaries")
}

func TestNoSwitchWhileEveryUserIsAnAdministrator(t *testing.T) {
	simulated(t, testNoSwitchWhileEveryUserIsAnAdministrator)
}

func testNoSwitchWhileEveryUserIsAnAdministrator(t *testing.T) {
	f := newFollowing(t, append([]string{"super.users=User:ANONYMOUS"}, openByDefault...)...)
	f.here = inMemory(t, openByDefault...)
	f.create(f.source, "orders", nil)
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
	for _, a := range f.here.controller.Image().ACLs().All() {
		got = append(got, a.Principal+" "+a.Permission.String())
	}
	if slices.Sort(got); !slices.Equal(got, []string{"User:ANONYMOUS ALLOW", "User:app DENY"}) {
		t.Errorf("the ACLs are %q", got)
	}
}

func TestCopiedGroupsFollowDeletionsAtTheSource(t *testing.T) {
	simulated(t, testCopiedGroupsFollowDeletionsAtTheSource)
}

func testCopiedGroupsFollowDeletionsAtTheSource(t *testing.T) {
	f := newFollowing(t)
	admin := f.admin(f.source)
	f.create(f.source, "orders", nil)
	f.write(f.source, "orders", "a")
	for _, group := range []string{"stays", "replays", "emptied", "here-legacy"} {
		f.commit(f.source, group, "orders", 1)
	}
	f.startShareGroup("queue", "orders", 1)
	f.startShareGroup("rewound", "orders", 1)
	f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
	f.blocked("here-legacy")
	if at, start := f.committedAt("replays", "orders"), f.shareStart("rewound", "orders"); at != 1 || start != 1 {
		t.Fatalf("the groups were copied as %d and %d", at, start)
	}
	deleted, err := admin.DeleteGroups(f.ctx, "replays", "here-legacy", "queue")
	f.must(err)
	f.must(deleted.Error())
	f.deleteShareOffsets("rewound", "orders")
	// The link also sees a listed group without offsets if the group is deleted between two requests of the link.
	emptied, err := admin.DeleteOffsets(f.ctx, "emptied", kadm.TopicsSet{"orders": {0: {}}})
	f.must(err)
	f.must(emptied.Error())
	f.mustSwitch()
	listed, err := f.admin(f.here).ListGroups(f.ctx)
	f.must(err)
	if got := listed.Groups(); !slices.Equal(got, []string{"stays"}) {
		t.Errorf("the groups are %q", got)
	}
	if at, start := f.committedAt("replays", "orders"), f.shareStart("rewound", "orders"); at != -1 || start != -1 {
		t.Errorf("deleted offsets are %d and %d", at, start)
	}
}

func (f *following) startShareGroup(group, topic string, start int64) {
	f.t.Helper()
	resp, err := (&kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: start}},
	}}}).RequestWith(f.ctx, f.client(f.source))
	f.must(err)
	f.must(kerr.ErrorForCode(resp.ErrorCode))
}

func (f *following) deleteShareOffsets(group, topic string) {
	f.t.Helper()
	resp, err := (&kmsg.DeleteShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: topic}}}).RequestWith(f.ctx, f.client(f.source))
	f.must(err)
	f.must(kerr.ErrorForCode(resp.ErrorCode))
}

// shareStart is where a share group starts here in the first partition of a topic, or -1.
func (f *following) shareStart(group, topic string) int64 {
	f.t.Helper()
	resp, err := (&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
		GroupID: group, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: topic, Partitions: []int32{0}}},
	}}}).RequestWith(f.ctx, f.client(f.here))
	f.must(err)
	f.must(kerr.ErrorForCode(resp.Groups[0].ErrorCode))
	return resp.Groups[0].Topics[0].Partitions[0].StartOffset
}

func TestMissedRecordsCanBeAcknowledged(t *testing.T) {
	simulated(t, testMissedRecordsCanBeAcknowledged)
}

func testMissedRecordsCanBeAcknowledged(t *testing.T) {
	f := newFollowing(t)
	f.create(f.source, "orders", nil)
	f.write(f.source, "orders", "a")
	f.add(follow.AddRequest{})
	for _, end := range []int64{1, 3} {
		f.reaches("orders", end)
		f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
		f.write(f.source, "orders", "b", "c")
		_, err := f.admin(f.source).DeleteRecords(f.ctx, kadm.Offsets{"orders": {0: {Topic: "orders", At: end + 2}}})
		f.must(err)
		f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(false)}))
		f.troubled("orders", "deleted 2 records")
		f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Acknowledge: true}))
		f.until("the report is cleared", func(st *follow.Status) bool { return len(st.Troubles) == 0 })
	}
}
