package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metrics"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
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
	for name, c := range quickCases(map[string]struct {
		first, want metadata.LinkGroups
		groups      []string
	}{
		"after log":                 {metadata.GroupsByLog, metadata.GroupsByOffsets, manyGroups},
		"after log, with no groups": {metadata.GroupsByLog, metadata.GroupsByOffsets, nil},
		"after offsets":             {metadata.GroupsByOffsets, metadata.GroupsByLog, manyGroups},
	}, "after log, with no groups") {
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
