package main

import (
	"time"

	"github.com/gregor-broker/gregor/sim/internal/excuse"
)

// keptStart is the log start of a replica that has confirmed a purge. The counts are those of that moment.
type keptStart struct {
	offset                                          int64
	fileLosses, checkpointRemovals, losses, dropped int
}

// notePurge is called when a purge is acknowledged. Only the replicas that were in the ISR throughout have certainly confirmed it.
func (c *cluster) notePurge(h *history, below int64, sent time.Time) {
	state := c.stateOf(h)
	if state == nil || !h.changedAt.Before(sent) || formerRelease != nil {
		return
	}
	for _, id := range state.ISR {
		if m := c.machine(id); m.wellSince(sent) {
			h.keptStarts[id] = keptStart{below, m.fileLosses, m.checkpointRemovals, h.losses, h.dropped}
		}
	}
}

// judgeKeptStart wants a leader not to serve the records of a purge that it has confirmed.
func (m *machine) judgeKeptStart(h *history, start int64) {
	kept, confirmed := h.keptStarts[m.id]
	if confirmed && excuse.Check("P17 purges stay").Unless("write caching", m.s.WriteCaching && m.lostPower).
		Unless("lost files", m.fileLosses != kept.fileLosses).Unless("loss", h.losses != kept.losses).
		Unless("removed checkpoint", m.checkpointRemovals != kept.checkpointRemovals).
		Unless("removed replica", h.dropped != kept.dropped).Fails(start < kept.offset) {
		m.s.failf("P17 purges stay: %v has confirmed a purge of %v below offset %d, and leads it from %d on%s", m, h, kept.offset, start, m.lastDamage())
	}
}
