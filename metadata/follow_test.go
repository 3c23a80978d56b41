package metadata_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
)

func (s *script) all(plans ...metadata.Plan) {
	for _, p := range plans {
		if !p.Empty() {
			s.commit(append(p.Stage, p.Commit...))
		}
	}
}

func (s *script) link(id string, groups metadata.LinkGroups) {
	s.t.Helper()
	o, plan := metadata.AddLink(s.img, s.env, metadata.Link{Name: "old", ID: id, Servers: []string{"kafka:9092"}, Cluster: "theirs", Groups: groups})
	if o.Err != nil {
		s.t.Fatal(o)
	}
	s.all(plan)
}

func (s *script) shadow(t metadata.SourceTopic) metadata.TopicResult {
	d := metadata.SyncShadows(s.img, s.env, s.img.Link().ID, []metadata.SourceTopic{t})[0]
	s.all(d.Plan)
	return d.Result
}

func (s *script) moveLink(to metadata.LinkState, cuts ...metadata.Cut) error {
	next := *s.img.Link()
	next.State = to
	o, plan := metadata.ChangeLink(s.img, next, cuts)
	s.all(plan)
	return o.Err
}

func (s *script) unlink() {
	s.t.Helper()
	o, plans := metadata.RemoveLink(s.img, s.img.Link().ID, s.img.Link().State)
	if s.all(plans...); o.Err != nil || s.img.Link() != nil {
		s.t.Fatal(o)
	}
}

func TestProducerIDsLeaveTheSourcesRegion(t *testing.T) {
	s := threeBrokers(t, "1")
	_, taken := metadata.AllocateProducerIDs(s.img)
	s.commit([]metadata.Change{taken})
	if !s.img.GaveLowProducerIDs() || s.img.FirstProducerID() != 0 {
		t.Fatal("before the link")
	}
	s.link("1", metadata.GroupsByLog)
	first, _ := metadata.AllocateProducerIDs(s.img)
	if first < 1<<40 || first%(1<<40) != 0 || first >= 1<<50 || s.img.FirstProducerID() != 1<<40 {
		t.Fatalf("the first id is %d", first)
	}
	s.unlink()
	s.link("2", metadata.GroupsByLog)
	if again, _ := metadata.AllocateProducerIDs(s.img); again != first {
		t.Fatalf("%d, and with the next link %d", first, again)
	}
}

func TestEpochsOfShadows(t *testing.T) {
	s := threeBrokers(t, "1")
	orders := metadata.SourceTopic{Name: "orders", ID: newTestID(1), Epochs: []int32{6, 5000}, Replicas: 5}
	epochs := func() (all []int32) {
		for _, p := range s.img.Topic("orders").Partitions {
			all = append(all, p.LeaderEpoch)
		}
		return all
	}
	s.link("1", metadata.GroupsByLog)
	s.shadow(orders)
	orders.Epochs = append(orders.Epochs, 0)
	s.shadow(orders)
	s.all(metadata.RaiseEpochs(s.img, []metadata.EpochRaise{
		{PartitionID: metadata.PartitionID{Topic: orders.ID}, Epoch: 3000},
		{PartitionID: metadata.PartitionID{Topic: orders.ID, Partition: 1}, Epoch: 3000},
		{PartitionID: metadata.PartitionID{Topic: s.img.Topic("t").ID}, Epoch: 3000},
	})...)
	if !slices.Equal(epochs(), []int32{3000, 6000, 1000}) || s.part().LeaderEpoch != 0 || len(s.img.Topic("orders").Partitions[2].Replicas) != 3 {
		t.Fatalf("%v; our own topic has %d", epochs(), s.part().LeaderEpoch)
	}

	// A broker that has missed the time between two links has to drop its logs.
	before := s.img
	s.unlink()
	s.link("2", metadata.GroupsByLog)
	s.shadow(orders)
	if d := metadata.Diff(before, s.img); len(d.Topics) != 2 || d.Topics[0].New != nil || !d.Link || !slices.Equal(epochs(), []int32{2006, 7000, 2000}) {
		t.Fatalf("%+v, %v", d, epochs())
	}
}

func TestReplacedMirrorOfAForwardingLinkKeepsItsLogs(t *testing.T) {
	s := threeBrokers(t, "1")
	s.link("1", metadata.GroupsByOffsets)
	forwarding := *s.img.Link()
	forwarding.Forward = true
	_, plan := metadata.ChangeLink(s.img, forwarding, nil)
	s.all(plan)
	id := newTestID(1)
	s.shadow(metadata.SourceTopic{Name: "orders", ID: id, Epochs: []int32{0}, Replicas: 3})
	s.shadow(metadata.SourceTopic{Name: "orders", ID: id, Gone: true, Replaced: true})
	if !s.img.WasReplaced(id) || s.img.Topic("orders") != nil || s.img.WasDeleted(id) {
		t.Errorf("the topic is %+v", s.img.Topic("orders"))
	}
}

// A cutover compares the logs while the link is frozen, and a record that arrives later would outdate the comparison.
func TestFrozenLinkDoesNotCopy(t *testing.T) {
	s := threeBrokers(t, "1")
	s.link("1", metadata.GroupsByLog)
	for _, to := range []metadata.LinkState{metadata.LinkClosing, metadata.LinkFrozen, metadata.LinkClosing} {
		if err := s.moveLink(to); err != nil || s.img.Link().Copies() != (to == metadata.LinkClosing) {
			t.Errorf("%s: copies %t, %v", to, s.img.Link().Copies(), err)
		}
	}
}

func TestNoWayBackFromOwn(t *testing.T) {
	s := threeBrokers(t, "1")
	s.link("1", metadata.GroupsByLog)
	s.shadow(metadata.SourceTopic{Name: "orders", ID: newTestID(1), Epochs: []int32{0}})
	must := func(states ...metadata.LinkState) {
		t.Helper()
		for _, to := range states {
			if err := s.moveLink(to); err != nil {
				t.Fatal(to, err)
			}
		}
	}
	if must(metadata.LinkClosing); s.moveLink(metadata.LinkOwn) == nil {
		t.Error("own without frozen")
	}
	must(metadata.LinkFrozen)
	verified := *s.img.Link()
	verified.State = metadata.LinkOwn
	if r := s.shadow(metadata.SourceTopic{Name: "late", ID: newTestID(2), Epochs: []int32{0}}); r.Err == nil {
		t.Error("a shadow was made while the link was frozen")
	}
	must(metadata.LinkClosing, metadata.LinkFrozen)
	if o, _ := metadata.ChangeLink(s.img, verified, nil); !errors.Is(o.Err, kerr.InvalidUpdateVersion) {
		t.Errorf("own by a comparison from before the shadows copied again: %v", o)
	}
	if o, _ := metadata.RemoveLink(s.img, "1", metadata.LinkShadow); o.Err == nil {
		t.Error("removed while it switches")
	}
	cut := metadata.Cut{PartitionID: metadata.PartitionID{Topic: newTestID(1)}, Offset: 77}
	if err := s.moveLink(metadata.LinkOwn, cut); err != nil || s.img.Cut(cut.PartitionID) != 77 || s.img.IsShadow(s.img.Topic("orders")) {
		t.Fatal(err, s.img.Cuts())
	}
	if s.moveLink(metadata.LinkShadow) == nil {
		t.Error("a shadow again")
	}
	if s.unlink(); s.img.Topic("orders").Link != "" || len(s.img.Cuts()) > 0 {
		t.Errorf("%+v, %v", s.img.Topic("orders"), s.img.Cuts())
	}
}

func TestGroupsStayInTheSourcesShards(t *testing.T) {
	s := threeBrokers(t, "1")
	s.link("1", metadata.GroupsByLog)
	if d := metadata.CreateTopics(s.img, s.env, []metadata.NewTopic{{Name: metadata.OffsetsTopic, Partitions: 1, ReplicationFactor: 1}}); d[0].Result.Err == nil {
		t.Error("a coordinator's topic of our own")
	}
	s.shadow(metadata.SourceTopic{Name: metadata.OffsetsTopic, ID: newTestID(1), Epochs: make([]int32, 50)})
	if err := errors.Join(s.moveLink(metadata.LinkClosing), s.moveLink(metadata.LinkFrozen), s.moveLink(metadata.LinkOwn)); err != nil {
		t.Fatal(err)
	}
	s.unlink()
	// The hash of "polygenelubricants" is the least number, which has no absolute value.
	offsets := s.img.Topic(metadata.OffsetsTopic)
	for group, want := range map[string]int32{"a": 47, "polygenelubricants": 0, "here-a": 50, "warehouse-east": metadata.HashShard("warehouse-east", 50, false)} {
		if got := s.img.ShardIn(offsets, group); got != want {
			t.Errorf("%s is in %d, want %d", group, got, want)
		}
	}
}

func TestOnlyCopiedAccessGoes(t *testing.T) {
	s := threeBrokers(t, "1")
	acl := func(user string) metadata.ACL {
		return topicACL("orders", metadata.ACLPatternLiteral, "User:"+user, "*", metadata.ACLRead, metadata.ACLAllow)
	}
	quota := func(user string, rate float64) metadata.QuotaAlteration {
		return metadata.QuotaAlteration{Entity: []metadata.QuotaPart{{Type: metadata.QuotaUser, Name: &user}}, Ops: []metadata.QuotaOp{{Key: metadata.QuotaProducerBytes, Value: rate}}}
	}
	has := func(want string, rates ...float64) {
		t.Helper()
		var users []string
		for _, a := range s.img.ACLs().All() {
			users = append(users, strings.TrimPrefix(a.Principal, "User:"))
		}
		var got []float64
		for _, q := range s.img.Quotas().All() {
			got = append(got, q.Values[metadata.QuotaProducerBytes])
		}
		if slices.Sort(got); strings.Join(users, " ") != want || !slices.Equal(got, rates) {
			t.Fatalf("entries of %v and quotas %v, want %s and %v", users, got, want, rates)
		}
	}
	sync := func(a metadata.SourceAccess) {
		for range 2 { // the second time the list forgets what went
			_, plans := metadata.SyncAccess(s.img, "1", a)
			s.all(plans...)
		}
		if o, plans := metadata.SyncAccess(s.img, "1", a); o.Err != nil || len(plans) > 0 {
			t.Fatal(o, plans)
		}
	}
	_, acls := metadata.CreateACLs(s.img, []metadata.ACL{acl("ours")})
	_, quotas := metadata.AlterQuotas(s.img, []metadata.QuotaAlteration{quota("ours", 1)}, nil)
	s.all(append(acls, quotas...)...)
	s.link("1", metadata.GroupsNone)
	sync(metadata.SourceAccess{ACLs: []metadata.ACL{acl("a"), acl("b"), acl("ours")}, Quotas: []metadata.QuotaAlteration{quota("ours", 2), quota("a", 3), quota("b", 4)}})
	has("a b ours", 1, 3, 4)
	sync(metadata.SourceAccess{})
	has("a b ours", 1, 3, 4)
	sync(metadata.SourceAccess{ACLs: []metadata.ACL{acl("b")}, Quotas: []metadata.QuotaAlteration{quota("b", 5)}})
	has("b ours", 1, 5)
	s.unlink()
	has("ours", 1)
}

func TestPatternOfALinkIsForWholeNames(t *testing.T) {
	l := metadata.Link{Topics: "orders|pay.*", Groups: metadata.GroupsByOffsets}
	follows, err := l.Matcher()
	for topic, want := range map[string]bool{"orders": true, "orders-2": false, "payments": true, "repay": false, metadata.OffsetsTopic: false} {
		if err != nil || follows(topic) != want {
			t.Errorf("%s: %v", topic, err)
		}
	}
	l.Topics = "a)|(b"
	if _, err := l.Matcher(); err == nil {
		t.Error("a pattern that closes the group around it")
	}
}

func TestCutoverSkipsSchemaIDsOnce(t *testing.T) {
	for topic, want := range map[string]int32{metadata.SchemasTopic: metadata.SchemaIDMargin, "orders": 0} {
		s := threeBrokers(t, "1")
		s.link("1", metadata.GroupsByLog)
		s.shadow(metadata.SourceTopic{Name: topic, ID: newTestID(1), Epochs: []int32{0}})
		for _, to := range []metadata.LinkState{metadata.LinkClosing, metadata.LinkFrozen, metadata.LinkSettling, metadata.LinkOwn, metadata.LinkOwn} {
			if err := s.moveLink(to, metadata.Cut{}); err != nil {
				t.Fatal(to, err)
			}
		}
		if got := s.img.SchemaIDs().Floor; got != want {
			t.Errorf("with the topic %s, ids begin above %d", topic, got)
		}
	}
}

func TestAMirrorTopicThatIsCreatedAgainGetsItsOwnFolder(t *testing.T) {
	s := threeBrokers(t, "1")
	orders := metadata.SourceTopic{Name: "orders", ID: newTestID(1), Epochs: []int32{0, 0, 0}, Replicas: 1}
	old := metadata.Tier{Folder: orders.ID, Series: 1, End: 5, Object: metadata.TierObject{Name: "old"}, Tiered: true}
	undeleted := metadata.PartitionID{Topic: newTestID(2), Partition: 1}
	s.commit([]metadata.Change{metadata.PutTier(metadata.PartitionID{Topic: orders.ID}, old, 0), metadata.PutTier(undeleted, old, 0)})
	s.link("1", metadata.GroupsByOffsets)
	s.shadow(orders)
	for n := range int32(2) {
		if key := s.img.Tier(orders.ID, n); key == nil || key.Folder == old.Folder || key.End > 0 || key.Tiered {
			t.Errorf("partition %d begins with %+v", n, key)
		}
	}
	forCleanup := 0
	for id, key := range s.img.Tiers() {
		if id.Partition == 0 && key.Folder == old.Folder && s.img.TopicByID(id.Topic) == nil {
			forCleanup++
		}
	}
	if unused := s.img.Tier(orders.ID, 2); forCleanup != 1 || unused != nil {
		t.Errorf("%d keys name the old folder, and the partition without one has %+v", forCleanup, unused)
	}
}
