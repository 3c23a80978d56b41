package compaction

import (
	"fmt"
	"slices"
)

// This file has the breadth-first search, and what it checks in each state.

// finding is a broken promise.
type finding string

const (
	none                 finding = ""
	extraKey             finding = "a replica shows a key that is deleted, aborted or was never committed"
	missingKey           finding = "a replica lacks a key"
	otherValue           finding = "a replica shows another value"
	openTransaction      finding = "a transaction is open on one replica only"
	undetectedDivergence finding = "a follower keeps a record that the leader never had"
	invalidState         finding = "a state is not valid"
	needlessStartOver    finding = "a replica starts over, although nothing was lost"
	memberStartsOver     finding = "a replica that may be in the ISR has to start over"
	endlessCopy          finding = "a new copy does not end"
)

func compareViews(got, want view) finding {
	switch {
	case got == want:
		return none
	case got.isOpen != want.isOpen:
		return openTransaction
	}
	for key, value := range got.ifAborted {
		switch wanted := want.ifAborted[key]; {
		case value != 0 && wanted == 0:
			return extraKey
		case value == 0 && wanted != 0:
			return missingKey
		}
	}
	return otherValue
}

// check is the promise: each replica that may become the leader shows what was written.
func (c *cluster) check() finding {
	for i := range c.replicas {
		r := &c.replicas[i]
		if !r.state.unpack().Valid() {
			return invalidState
		}
		if !c.mayBeInISR(r) {
			continue
		}
		if found := compareViews(r.view(c.agreed(r)), c.history.view(c.agreed(r))); found != none {
			return found
		}
	}
	return none
}

// model is a search in progress.
type model struct {
	rules
	scenario

	current *cluster
	next    cluster
	visit   func(event, *cluster, finding)

	// The rules take these two functions. They read the fields below, because a new closure for each call would be allocated.
	leaderHas      func(Position) bool
	hasGap         func(from, to int64) bool
	leaderLog      log
	gapFrom, gapTo int64
}

func newModel(r rules, s scenario) *model {
	m := &model{rules: r, scenario: s}
	m.leaderHas = m.leaderLog.has
	m.hasGap = func(from, to int64) bool { return max(from, m.gapFrom) < min(to, m.gapTo) }
	return m
}

func (m *model) initial() cluster {
	c := cluster{partition: partition{epoch: m.initialEpoch()}}
	c.replicas[0].leads, c.replicas[0].accepted = true, true
	for i := range m.replicas {
		r := &c.replicas[i]
		if r.legacy = m.allows(mayBeginLegacy); i > 0 && !m.allows(mayEndHold) {
			r.noted = unassigned
		}
	}
	return c
}

// result has the first finding of a search, and a shortest way to it.
type result struct {
	finding finding
	states  int
	trace   string
}

// search visits all states. It compares them by 64-bit hashes.
func (m *model) search() (res result) {
	first := m.initial()
	parents := map[uint64]uint64{first.hash(): 0}
	var (
		next   []cluster
		parent uint64
		last   string
	)
	visit := func(e event, c *cluster, found finding) {
		if hash := c.hash(); found == none {
			if _, seen := parents[hash]; seen {
				return
			}
			parents[hash], next, found = parent, append(next, *c), c.check()
		}
		if found != none && res.finding == none {
			res.finding, last = found, m.line(e, c)
		}
	}
	for level := []cluster{first}; len(level) > 0; level, next = next, level[:0] {
		for i := range level {
			parent = level[i].hash()
			if m.successors(&level[i], visit); res.finding != none {
				res.states, res.trace = len(parents), m.traceTo(parent, parents)+last
				return res
			}
		}
	}
	return result{states: len(parents)}
}

// traceTo replays the way to a state. The search has kept the first successor with each hash, so the replicas have the same names.
func (m *model) traceTo(hash uint64, parents map[uint64]uint64) (trace string) {
	var path []uint64
	for ; parents[hash] != 0; hash = parents[hash] {
		path = append(path, hash)
	}
	at := m.initial()
	for _, hash := range slices.Backward(path) {
		from, taken := at, false
		m.successors(&from, func(e event, c *cluster, _ finding) {
			if !taken && c.hash() == hash {
				at, taken = *c, true
				trace += m.line(e, c)
			}
		})
	}
	return trace
}

// line shows each log with the clean offset, removal offset, basis, origin and foreign offset of its state.
func (m *model) line(e event, c *cluster) string {
	return fmt.Sprintf("\n%-56s%s", fmt.Sprintf(e.format, 'A'+e.replica, e.offset), c.describe(m.replicas))
}
