package cluster

import (
	"testing"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// An older controller would reject every change of a group that has a setting which it does not know.
func TestNewGroupSettingsAreCopiedAfterTheUpgrade(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const old, backoff = "share.auto.offset.reset", "share.release.backoff.mode"
		f, queue := newFollowing(t, c), metadata.ConfigResource{Type: metadata.ConfigGroup, Name: "queue"}
		f.source.CreateTopic("orders", 1, -1)
		f.must(f.source.Controller.AlterConfigs(f.ctx, []metadata.ConfigAlteration{{
			Resource: queue, Ops: []metadata.ConfigOp{{Key: old, Value: new("earliest")}, {Key: backoff, Value: new("fixed")}},
		}}, false)[0].Err)
		runStandby := func(release int) {
			_, err := f.here.Controller.RegisterController(f.ctx, metadata.ControllerNode{ID: 9, Release: release})
			f.must(err)
		}
		runStandby(8)
		f.add(follow.AddRequest{})
		f.until("the group's old setting", func(*follow.Status) bool { return f.here.Image().Config(queue)[old] != "" })
		if got := f.here.Image().Config(queue); len(got) != 1 {
			t.Errorf("before the upgrade, the group has %v", got)
		}
		runStandby(metadata.Release)
		f.mustSwitch()
		if got := f.here.Image().Config(queue); got[backoff] != "fixed" {
			t.Errorf("after the upgrade, the group has %v", got)
		}
	})
}
