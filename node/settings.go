package node

import (
	"context"
	"strconv"
	"time"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/controller"
)

const (
	minISRKey  = "min.insync.replicas"
	uncleanKey = "unclean.leader.election.enable"
	// settingsTimeout bounds one question for the controller's settings, settingsPause is
	// the time between two.
	settingsTimeout = 5 * time.Second
	settingsPause   = 5 * time.Second
)

// ownSettings are those of this node that decide for the whole cluster, as far as its
// configuration names them.
func ownSettings(v *config.Values) controller.Settings {
	return controller.Settings{
		DefaultPartitions:        int32(v.IntIfSet("num.partitions")),
		DefaultReplicationFactor: int16(v.IntIfSet("default.replication.factor")),
		MinInsyncReplicas:        v.IntIfSet(minISRKey),
	}
}

// fileSettings are those of this node's file of which another node's count, as text.
func fileSettings(v *config.Values) map[string]string {
	set := map[string]string{}
	for _, key := range []string{"num.partitions", "default.replication.factor", minISRKey} {
		if v.IsSet(key) {
			set[key] = strconv.Itoa(v.Int(key))
		}
	}
	if v.IsSet(uncleanKey) {
		set[uncleanKey] = strconv.FormatBool(v.Bool(uncleanKey))
	}
	return set
}

// warnOfUnheeded says which settings of this node's file do not count, since the cluster
// has others.
func (n *Node) warnOfUnheeded(own map[string]string) {
	for len(own) > 0 {
		ctx, cancel := context.WithTimeout(n.ctx, settingsTimeout)
		d, err := n.controller.Deciding(ctx)
		cancel()
		if err == nil {
			for key, count := range counting(d, n.controller.Image()) {
				if text, set := own[key]; set && text != count {
					n.log.Warn().Str("key", key).Str("here", text).Str("counts", count).
						Msg("a setting of this node is ignored: the cluster has another value, from its controller or set dynamically")
				}
			}
			return
		}
		if backoff.Sleep(n.ctx, settingsPause) != nil {
			return
		}
	}
}

// counting are the settings by which the cluster works.
func counting(d controller.Deciding, img *metadata.Image) map[string]string {
	count := map[string]string{
		"num.partitions":             strconv.Itoa(int(d.DefaultPartitions)),
		"default.replication.factor": strconv.Itoa(int(d.DefaultReplicationFactor)),
		minISRKey:                    strconv.Itoa(d.MinInsyncReplicas),
		uncleanKey:                   strconv.FormatBool(d.UncleanLeaderElection),
	}
	all := img.Config(metadata.ConfigResource{Type: metadata.ConfigBroker})
	for _, key := range []string{minISRKey, uncleanKey} {
		if text, set := all[key]; set {
			count[key] = text
		}
	}
	return count
}
