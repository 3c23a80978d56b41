package node

import (
	"github.com/gregor-broker/gregor/doctor/progress"
	"github.com/gregor-broker/gregor/internal/timeleft"
)

// newProgress comes after newBackup, and before other brokers can call.
func (n *Node) newProgress(o Options) {
	sources := map[timeleft.Kind]progress.Backlogs{timeleft.CatchUp: progress.OfFollowers(n.image, n.partitions)}
	if n.backup != nil {
		sources[timeleft.Undelete] = n.backup.UndeleteBacklogs
		sources[timeleft.Backup] = progress.Uploads{
			Image: n.image, Enabled: o.Config.Bool("remote.backup.enable"), Uncopied: n.tier.copier.UncopiedBytes, Bundled: n.backup.Bundled,
		}.Backlogs
	}
	n.progress = &progress.Tracker{Sources: sources, Image: n.image, Calls: n.calls, Log: n.log}
	n.progress.Handle()
}
