package main

import (
	"slices"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// wrongLine is a topic default that no other broker has. No client depends on it, so the broker may lead after an election.
// The setting could reject records, here those that are a century old, so it also blocks drains and healing.
const wrongLine = "log.message.timestamp.before.max.ms=3153600000000"

// drawRacks returns the rack of each broker: none, two or three racks, or racks on only some brokers.
func drawRacks(brokers int) []string {
	names := pick([]string{""}, []string{""}, []string{"a", "b"}, []string{"a", "b", "c"}, []string{"a", "", "", "b"})
	racks := make([]string, brokers)
	for i := range racks {
		racks[i] = names[i%len(names)]
	}
	return racks
}

// racksArePartial tells whether only some brokers have a rack.
func (sc *scenario) racksArePartial() bool {
	return slices.Contains(sc.Racks, "") && slices.Max(sc.Racks) != ""
}

// minISRsDiffer tells whether each broker has its own min.insync.replicas, which ELR does not permit. The operator then lets drains and
// healing ignore the differences.
func (sc *scenario) minISRsDiffer() bool { return sc.WithoutELR }

// ownSettings are the lines in which a broker's file differs from the files of the other brokers.
func (m *machine) ownSettings() (lines []string) {
	if rack := m.s.Racks[m.id-1]; rack != "" {
		lines = append(lines, setting("broker.rack", rack))
	}
	if m.hasWrongFile {
		lines = append(lines, wrongLine)
	}
	return lines
}

// correctFile leaves the balancer enough time to fill a broker with a wrong file, and then restarts the broker with the right file.
func (m *machine) correctFile() {
	world.Sleep(restTime)
	m.s.tracef("CHORE correcting the file of %v", m)
	restart, _ := m.stop()
	m.hasWrongFile = false
	restart()
	m.s.count("machines that joined with a wrong file")
}

// brokenPlacement says how a new move of the balancer ignores the files or the racks of the brokers. It is empty for a right move.
func (c *cluster) brokenPlacement(reason balance.Reason, from, to []int32) string {
	isUnlike := func(id int32) bool { return c.machine(id).hasWrongFile }
	racksOf := func(brokers []int32) int {
		racks := map[string]bool{}
		for _, id := range brokers {
			racks[c.sim.Racks[id-1]] = true
		}
		return len(racks)
	}
	staysWithoutRack := func(m *machine) bool {
		return c.sim.Racks[m.id-1] == "" && serving(c.image(), m.id) && c.image().BrokerMode(m.id) == metadata.ModeNormal
	}
	overridden := c.sim.minISRsDiffer() && (reason == balance.ForDrain || reason == balance.ForHealing)
	switch {
	case slices.ContainsFunc(except(to, from), isUnlike) && !overridden:
		return "has given a replica to a broker with other topic defaults"
	case reason == balance.ForRacks && slices.ContainsFunc(c.brokers(), staysWithoutRack):
		return "has moved a replica for the sake of racks, which not all brokers have"
	case reason.Optional() && reason != balance.ForReturn && !c.sim.racksArePartial() && racksOf(to) < racksOf(from):
		return "has taken a partition out of a rack without need"
	}
	return ""
}
