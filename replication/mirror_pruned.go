package replication

import "github.com/gregor-broker/gregor/metadata"

// The share coordinator prunes records because later snapshots replace them. So a mirror of its log has lost nothing once it has these
// snapshots, and lacks the state of some groups if it takes the source's log start before then.

func (p *Partition) isShareState() bool { return p.topic == metadata.ShareStateTopic }

// isPruned says that the log's records may replace others. Such a log is small, and the link's rate does not delay it.
func (p *Partition) isPruned() bool {
	log := p.log.Load()
	return p.isShareState() && log != nil && log.LogStartOffset() > 0
}
