package grouplog

import (
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/broker/lag"
	"github.com/gregor-broker/gregor/coordinator/group"
)

const (
	// manyDeaths at one offset are no accident.
	manyDeaths = 3
	// mostDeathPartitions bounds the partitions that one group's history follows.
	mostDeathPartitions = 1000
	deathsOverhead      = 160
)

// Deaths says how many successive owners of a partition were evicted or have crashed at one committed offset.
type Deaths struct {
	lag.Position
	Count int
	// Latest has the times of the last deaths, the oldest first.
	Latest [manyDeaths]time.Time
}

type partition struct {
	topic string
	index int32
}

// noteDeath takes the committed offsets of the partitions that a dead member owned.
func (h *history) noteDeath(now time.Time, at *group.Progress) {
	if h.deaths == nil {
		h.deaths = map[partition]Deaths{}
	}
	for position := range lag.Positions(at.Committed) {
		key := partition{position.Topic, position.Partition}
		d, known := h.deaths[key]
		if !known {
			if len(h.deaths) == mostDeathPartitions {
				continue
			}
			h.deathBytes += deathsOverhead + len(key.topic)
		}
		if d.Position != position {
			d = Deaths{Position: position}
		}
		d.Count++
		copy(d.Latest[:], d.Latest[1:])
		d.Latest[manyDeaths-1] = now
		h.deaths[key] = d
	}
}

// RepeatedDeaths returns the offsets of a group at which several owners in a row have died, in no order.
func (l *Log) RepeatedDeaths(id string) []Deaths {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.groups[id] == nil {
		return nil
	}
	all := slices.Collect(maps.Values(l.groups[id].Value.(*history).deaths))
	return slices.DeleteFunc(all, func(d Deaths) bool { return d.Count < manyDeaths })
}
