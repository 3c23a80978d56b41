package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const toGregor, toSource = false, true

// twoCopies is long enough for the link to copy the offsets twice.
const twoCopies = 11 * time.Second

func (f *following) move(group string, back bool) (*follow.GroupMove, error) {
	return f.here.Follow().MoveGroup(f.ctx, "old", follow.MoveGroupRequest{Group: group, Back: back})
}

func (f *following) mustMove(group string, back bool) *follow.GroupMove {
	f.t.Helper()
	move, err := f.move(group, back)
	f.must(err)
	return move
}

// billingReads joins the group billing, and commits one record. The caller closes the client.
func (f *following) billingReads(n *clustertest.Node, want string) *kgo.Client {
	f.t.Helper()
	member := f.client(n, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	records := member.PollRecords(f.ctx, 1).Records()
	if len(records) != 1 || string(records[0].Value) != want {
		f.t.Fatalf("the group read %+v, want %s", records, want)
	}
	f.must(member.CommitRecords(f.ctx, records...))
	return member
}

func withOffsetsLink(t *testing.T, c *clustertest.Cluster, ofSource ...string) *following {
	f := newFollowing(t, c, ofSource...)
	f.source.CreateTopic("orders", 1, 1)
	f.source.Produce("orders", "a", "b", "c", "d", "e")
	f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
	f.reaches("orders", 5)
	return f
}

func TestGroupMovesAndReturns(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := withOffsetsLink(t, c)
		f.commit(f.source, "stays", "orders", 2)
		member := f.billingReads(f.source, "a")
		_, err := f.move("billing", toGregor)
		f.rejected(err, "has members at the source")
		member.Close()
		if move := f.mustMove("billing", toGregor); !slices.Equal(move.Offsets, []follow.MovedOffset{{Topic: "orders", Offset: 1}}) {
			t.Errorf("%+v", move)
		}

		member = f.billingReads(f.here, "b")
		time.Sleep(twoCopies)
		if m := f.migration(); fmt.Sprint(m.MovedGroups, m.IdleGroupsAtSource) != "[billing] [stays]" || !f.mustMove("billing", toGregor).AlreadyThere {
			t.Errorf("%+v", m)
		}
		f.rejected(f.here.Follow().Remove(f.ctx, "old", false), "moved groups billing")
		_, err = f.move("billing", toSource)
		f.rejected(err, "has members in this cluster")
		member.Close()
		f.mustMove("billing", toSource)
		f.billingReads(f.source, "c").Close()
		f.mustMove("billing", toSource) // a repetition must not commit the old offsets again

		f.mustMove("billing", toGregor)
		f.billingReads(f.here, "d").Close()
		f.mustSwitch()
		if moved, stayed := f.committedAt("billing", "orders"), f.committedAt("stays", "orders"); moved != 4 || stayed != 2 {
			t.Errorf("after the cutover, the groups are at %d and %d", moved, stayed)
		}
	})
}

func TestMovedGroupIgnoresTheSource(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := withOffsetsLink(t, c)
		if move := f.mustMove("billing", toGregor); !mentions(move.Warnings, "Check the name") {
			t.Errorf("%+v", move)
		}
		f.commit(f.here, "billing", "orders", 4)
		member := f.billingReads(f.source, "a")
		f.troubled("", "has members at the source")
		member.Close()
		f.troubled("", "has committed at the source")
		f.mustMove("billing", toGregor)
		f.until("the warning ends", func(st *follow.Status) bool { return len(st.Troubles) == 0 })

		_, err := f.admin(f.source).DeleteGroup(f.ctx, "billing")
		f.must(err)
		time.Sleep(twoCopies)
		f.until("no warning", func(st *follow.Status) bool { return len(st.Troubles) == 0 })
		if at := f.committedAt("billing", "orders"); at != 4 || !f.here.Image().Link().HoldsTransaction("billing") {
			t.Errorf("the group is at %d, or a transactional id with its name has moved too", at)
		}
	})
}

// The group was last used at offset 3, in the cluster that it leaves. A broker that is killed during a move leaves the group frozen.
func TestInterruptedMoveIsRepeatedOrUndone(t *testing.T) {
	for _, frozen := range testutil.Size([]metadata.GroupPlace{metadata.GroupArriving}, []metadata.GroupPlace{metadata.GroupArriving, metadata.GroupReturning}) {
		for _, back := range []bool{toGregor, toSource} {
			clustertest.RunCase(t, fmt.Sprint(frozen, " back=", back), clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				f := withOffsetsLink(t, c)
				f.commit(f.source, "billing", "orders", 1)
				if frozen == metadata.GroupReturning {
					f.mustMove("billing", toGregor)
					f.commit(f.here, "billing", "orders", 3)
				} else {
					f.commit(f.source, "billing", "orders", 3)
				}
				link := *f.here.Image().Link()
				link.SetGroup(metadata.MovedGroup{Name: "billing", Place: frozen})
				_, err := f.here.Controller.ChangeLink(f.ctx, link, nil)
				f.must(err)
				time.Sleep(twoCopies)
				f.troubled("", "has not finished moving")
				if r := f.switchOver(follow.SwitchRequest{Wait: true}); r.Switched || !strings.Contains(r.Refusal, "has not finished moving") {
					t.Fatalf("%+v", r)
				}
				f.mustMove("billing", back)
				f.billingReads(map[bool]*clustertest.Node{toGregor: f.here, toSource: f.source}[back], "d").Close()
			})
		}
	}
}

func TestGroupStaysIfItMayNotCommitAtTheSource(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := withOffsetsLink(t, c, openByDefault...)
		f.commit(f.source, "billing", "orders", 1)
		f.addACLs(f.source, allowing("User:ANONYMOUS", kadm.OpDescribe).Groups("billing"))
		f.mustMove("billing", toGregor)
		_, err := f.move("billing", toSource)
		f.rejected(err, "--source-config")
		f.billingReads(f.here, "b").Close()
	})
}

// A team has returned to the source without the command, because this cluster was down.
func TestGroupThatHasFledKeepsItsProgress(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := withOffsetsLink(t, c)
		f.commit(f.source, "billing", "orders", 1)
		f.mustMove("billing", toGregor)
		f.commit(f.here, "billing", "orders", 2)
		f.commit(f.source, "billing", "orders", 4)
		f.blocked("has committed at the source")
		f.mustMove("billing", toSource)
		f.mustSwitch()
		f.billingReads(f.here, "e").Close()
	})
}

func TestCommitAtTheSourceJustBeforeTheCutover(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := withOffsetsLink(t, c)
		f.commit(f.source, "billing", "orders", 1)
		f.mustMove("billing", toGregor)
		time.Sleep(2 * time.Second) // between two looks at the source
		f.commit(f.source, "billing", "orders", 4)
		f.switchExpires("has committed at the source")
	})
}

func TestGroupThatHasFledAfterItsOffsetsExpired(t *testing.T) {
	testutil.OnlyInFull(t, "moves a group over a link and back")
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := withOffsetsLink(t, c)
		f.source.CreateTopic("retired", 1, 1)
		f.reaches("retired", 0)
		f.commit(f.source, "billing", "retired", 80)
		f.commit(f.source, "billing", "orders", 1)
		f.mustMove("billing", toGregor)
		_, err := f.admin(f.source).DeleteGroup(f.ctx, "billing")
		f.must(err)
		f.commit(f.source, "billing", "orders", 4)
		f.mustMove("billing", toSource)
		f.billingReads(f.source, "e").Close()
	})
}
