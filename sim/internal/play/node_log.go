package main

import (
	"bytes"
	"slices"

	"github.com/gregor-broker/gregor/sim/internal/excuse"
)

// Write puts a line of the node's log into the trace, and judges it. A node survives a panic of a request handler, a task that
// fails, and a transaction that nobody has ended. Its clients retry, so only the log shows these.
func (m *machine) Write(line []byte) (int, error) {
	s := m.s
	line, size := bytes.TrimSpace(line), len(line)
	s.tracef("  %v %s", m, line)
	says := func(texts ...string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return bytes.Contains(line, []byte(text)) })
	}
	if says("the replica copies the partition again") {
		for h := range m.cluster.eachPartition {
			if says(`"log":"` + h.name + `"`) {
				m.judgeCatchingUp(h, true)
			}
		}
	}
	for _, dir := range s.LogDirs {
		if m.life != nil && says(`"dir":"`+dir+`","message":"log directory is offline"`) {
			m.life.offlineDirs = append(m.life.offlineDirs, dir)
		}
	}
	c := m.cluster
	c.electedUnproven = c.electedUnproven || says("elected leaders after an unclean shutdown")
	crashed := says(`"stack":`) || says("cannot prune") && says("INVALID_", "POLICY_")
	failed := excuse.Check("no error in a node's log").Unless("former release", formerRelease != nil).
		Unless("metadata store", says(`"message":"metadata store"`)).Unless("tiny buffer", says("too small for the keys of one batch")).
		Unless("bucket fault", s.bucket != nil && s.bucket.hadFaults && says("bucket", "restore point")).
		Unless("unflushed replica", (c.disaster != nil || m.lostPower) && says("has a -stray directory of the partition")).
		Unless("disk errors", m.hadDiskErrors).Unless("damaged disk", m.hasLostFiles() || s.commitsUnsynced() && len(m.damages) > m.settledDamages).
		Unless("loss", s.era > 0 && (c.disaster != nil || says("bucket", "tier"))).Fails(says(`"level":"error"`))
	repaired := excuse.Check("no transaction needs a repair").Unless("link or upgrade", !s.keepsLedger()).
		Unless("no receipts", s.OldFeatures && c.electedUnproven && says("has lost its newest records")).
		Unless("disaster", s.era > 0 || c.disaster != nil).Fails(says("no coordinator would have ended", "has lost its newest records"))
	if crashed && m.release == today || failed || repaired {
		s.failf("P16 service: %v has logged %.300s", m, line)
	}
	return size, nil
}
