package oncluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/internal/tests/clustertest"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metrics"
)

var manyGroups = []string{"a", "b", "billing", "c", "clerks", "night-shift", "warehouse-east"}

// afterACutover has a source that was itself cut over, with groups at offset 1 of orders.
func afterACutover(t *testing.T, c *clustertest.Cluster, how metadata.LinkGroups, groups []string) *following {
	f := newFollowing(t, c)
	f.source.CreateTopic("orders", 1, -1)
	f.source.Produce("orders", "a", "b")
	f.must(f.source.Handler.EnsureCoordinatorTopic(f.ctx, metadata.OffsetsTopic))
	for _, g := range groups {
		f.commit(f.source, g, "orders", 1)
	}
	f.add(follow.AddRequest{Groups: how})
	f.reaches("orders", 2)
	f.mustSwitch()
	f.must(f.here.Follow().Remove(f.ctx, "old", false))
	f.source, f.here = f.here, inMemory(t, c)
	return f
}

func TestAddChoosesAModeThatCanCutOver(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first, want metadata.LinkGroups
		groups      []string
	}{
		"after log":                 {metadata.GroupsByLog, metadata.GroupsByOffsets, manyGroups},
		"after log, with no groups": {metadata.GroupsByLog, metadata.GroupsByOffsets, nil},
		"after offsets":             {metadata.GroupsByOffsets, metadata.GroupsByLog, manyGroups},
	} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
			f := afterACutover(t, cluster, c.first, c.groups)
			fallsBack := c.want == metadata.GroupsByOffsets
			_, err := f.here.Follow().Add(f.ctx, follow.AddRequest{Name: "old", Servers: []string{f.source.Addr("")}, Groups: metadata.GroupsByLog, DryRun: true})
			if strings.Contains(fmt.Sprint(err), "--groups offsets") != fallsBack {
				t.Errorf("an explicit log: %v", err)
			}
			if s := f.add(follow.AddRequest{}); s.Groups != c.want || strings.Contains(fmt.Sprint(s.Warnings), "--groups offsets") != fallsBack {
				t.Fatalf("%+v", s)
			}
			f.reaches("orders", 2)
			f.mustSwitch()
			for _, g := range c.groups {
				if at := f.committedAt(g, "orders"); at != 1 {
					t.Errorf("%s is at %d", g, at)
				}
			}
		})
	}
}

// Release 0.4.0 adds such a link.
func TestFailoverWithMisplacedGroups(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := afterACutover(t, c, metadata.GroupsByLog, manyGroups)
		_, err := f.here.Controller.AddLink(f.ctx, metadata.Link{Name: "old", Servers: []string{f.source.Addr("")}, Cluster: f.source.ClusterID(), Groups: metadata.GroupsByLog})
		f.must(err)
		f.troubled(metadata.OffsetsTopic, "is not where gregor would look for it")
		f.source.Stop()
		time.Sleep(30 * time.Second) // the link's findings are then only about the dead source
		if r := f.switchOver(follow.SwitchRequest{Now: true}); !r.Switched || !strings.Contains(fmt.Sprint(r.Warnings), "committed offsets") {
			t.Fatalf("%+v", r)
		}
		f.here.WantValues("orders", "a", "b")
		for _, g := range manyGroups {
			f.commit(f.here, g, "orders", 2)
		}
		var measured []string
		metrics.AskShards(f.here.Groups, group.ProgressOf(func(string, int) bool { return true }), func(of []group.Progress) {
			for _, p := range of {
				measured = append(measured, p.Group)
			}
		})
		if slices.Sort(measured); !slices.Equal(measured, manyGroups) {
			t.Errorf("the lag metrics have %q", measured)
		}
		// A group that is listed twice would stop the way back.
		f.source, f.here = f.here, inMemory(t, c)
		f.add(follow.AddRequest{})
		f.reaches("orders", 2)
		f.mustSwitch()
		for _, g := range manyGroups {
			if at := f.committedAt(g, "orders"); at != 2 {
				t.Errorf("%s is at %d", g, at)
			}
		}
	})
}

// The group both has moved with the first stage, and has members here. The group early has read the mirror topic here.
func TestMigrationInStages(t *testing.T) {
	for name, cutover := range map[string]follow.SwitchRequest{"exact": {Wait: true}, "failover": {Now: true}} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f := newFollowing(t, c)
			for _, topic := range []string{"a", "b"} {
				f.source.CreateTopic(topic, 1, -1)
				f.source.Produce(topic, "x", "y", "z")
				f.commit(f.source, "readers-of-"+topic, topic, 1)
				f.commit(f.source, "both", topic, 1)
			}
			f.add(follow.AddRequest{Topics: "a"})
			f.mustSwitch()
			f.must(f.here.Follow().Remove(f.ctx, "old", false))
			member := f.client(f.here, kgo.ConsumerGroup("both"), kgo.ConsumeTopics("a"), kgo.DisableAutoCommit())
			f.must(member.CommitRecords(f.ctx, member.PollRecords(f.ctx, 1).Records()...))

			if survey := f.add(follow.AddRequest{Topics: "b"}); survey.Groups != metadata.GroupsNone {
				t.Fatalf("the second stage has --groups %s", survey.Groups)
			}
			f.reaches("b", 3)
			f.commit(f.here, "early", "b", 1)
			f.commit(f.source, "early", "b", 3)
			f.commit(f.source, "readers-of-b", "b", 2)
			want := map[[2]string]int64{{"readers-of-a", "a"}: 1, {"readers-of-b", "b"}: 2, {"both", "a"}: 2, {"both", "b"}: 1, {"early", "b"}: 1}
			if cutover.Now {
				f.commit(f.source, "ahead", "b", 9)
				want[[2]string{"ahead", "b"}] = 3
				time.Sleep(twoCopies)
				f.source.Stop()
			}
			if result := f.switchOver(cutover); !result.Switched {
				t.Fatalf("%+v", result)
			}
			for of, offset := range want {
				if got := f.committedAt(of[0], of[1]); got != offset {
					t.Errorf("%v is at %d, want %d", of, got, offset)
				}
			}
		})
	}
}
