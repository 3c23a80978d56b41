package main

import (
	"bytes"
	"slices"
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
		m.judgeStartOver(line)
	}
	for _, dir := range s.LogDirs {
		if m.life != nil && says(`"dir":"`+dir+`","message":"log directory is offline"`) {
			m.life.offlineDirs = append(m.life.offlineDirs, dir)
		}
	}
	sound := !m.hadDiskErrors && len(m.damages) == 0
	if s.bucket != nil && s.bucket.hadFaults && says("bucket", "restore point") {
		return size, nil
	}
	if (m.cluster.disaster != nil || m.lostPower) && says("has a -stray directory of the partition") {
		return size, nil // a power cut has come before the first flush of a new replica, which is created again when the partition has a leader
	}
	m.cluster.electedUnproven = m.cluster.electedUnproven || says("elected leaders after an unclean shutdown")
	if s.OldFeatures && m.cluster.electedUnproven && says("has lost its newest records") {
		return size, nil // transaction.version 0 stores no positions of markers, so such a leader aborts what it cannot place
	}
	unharmed := s.Link == nil && s.era == 0 && formerRelease == nil
	if (says(`"stack":`) || says("cannot prune") && says("INVALID_", "POLICY_")) && m.release == today ||
		unharmed && sound && says(`"level":"error"`) && !says(`"message":"metadata store"`, "too small for the keys of one batch") ||
		unharmed && m.cluster.disaster == nil && says("no coordinator would have ended", "has lost its newest records") {
		s.failf("P16 service: %v has logged %.300s", m, line)
	}
	return size, nil
}
