package node

import (
	"github.com/gregor-broker/gregor/internal/timeleft"
	"github.com/gregor-broker/gregor/node/internal/progress"
)

// newProgress comes after newBackup, and before other brokers can call.
func (n *Node) newProgress() {
	sources := map[timeleft.Kind]progress.Backlogs{timeleft.CatchUp: progress.OfFollowers(n.image, n.partitions)}
	if n.backup != nil {
		sources[timeleft.Backup] = progress.OfBackup(n.image, n.tier.copier.DueBytes)
		sources[timeleft.Undelete] = n.backup.UndeleteBacklogs
	}
	n.progress = &progress.Tracker{Sources: sources, Image: n.image, Calls: n.calls, Log: n.log}
	n.progress.Handle()
}
