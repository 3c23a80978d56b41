package group

import (
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/coordinator/group/streams"
	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// taskRole is what a member does with a task: it runs it, or follows its state.
type taskRole int8

const (
	taskNone taskRole = iota
	taskActive
	taskStandby
	taskWarmup // a standby that is to run the task when it has caught up
)

// taskRoles are the tasks of a member. It has each in one role.
type taskRoles map[streams.TaskID]taskRole

func rolesOf(a streams.Assignment) taskRoles {
	out := make(taskRoles)
	for role, tasks := range map[taskRole]streams.Tasks{taskWarmup: a.Warmup, taskStandby: a.Standby, taskActive: a.Active} {
		for subtopology, partitions := range tasks {
			for _, p := range partitions {
				id := streams.TaskID{Subtopology: subtopology, Partition: p}
				if had, twice := out[id]; !twice || role < had {
					out[id] = role
				}
			}
		}
	}
	return out
}

// assignment is the same as lists, in order.
func (r taskRoles) assignment() streams.Assignment {
	a := streams.Assignment{Active: make(streams.Tasks), Standby: make(streams.Tasks), Warmup: make(streams.Tasks)}
	for id, role := range r {
		tasks := a.Active
		switch role {
		case taskStandby:
			tasks = a.Standby
		case taskWarmup:
			tasks = a.Warmup
		}
		tasks[id.Subtopology] = append(tasks[id.Subtopology], id.Partition)
	}
	for _, tasks := range []streams.Tasks{a.Active, a.Standby, a.Warmup} {
		for _, partitions := range tasks {
			slices.Sort(partitions)
		}
	}
	return a
}

// streamsMember is a thread of a Kafka Streams application.
type streamsMember struct {
	id                 string
	instanceID, rackID *string
	client             Client
	rebalanceTimeoutMs int32
	topologyEpoch      int32
	// processID names the instance of the application, whose threads share a directory.
	processID string
	endpoint  *streams.Endpoint // where it answers interactive queries
	tags      map[string]string

	epoch, previousEpoch int32
	state                memberState
	// assigned are the tasks that it has; revoking those that it has to give back first.
	assigned, revoking taskRoles
	// since is the epoch at which the member was given each of the tasks that it runs.
	since map[streams.TaskID]int32

	// What follows is soft. offsets and ends are how far the state of its tasks has come, and could.
	offsets, ends map[streams.TaskID]int64
	// stop is who asked the application to stop while this member was one, "" if nobody did.
	stop string
	// spoke is when it last sent a heartbeat, due until when it is not late with the next one.
	spoke, due time.Time
	presence   presence
}

// runs tells whether the member runs a task, or has yet to say that it stopped.
func (m *streamsMember) runs(t streams.TaskID) bool {
	return m.assigned[t] == taskActive || m.revoking[t] == taskActive
}

// streamsGroup is the instances of a Kafka Streams application (KIP-1071).
type streamsGroup struct {
	id string
	// epoch grows when the members, the topics or the settings of the assignment change;
	// targetEpoch is the one that target was computed for.
	epoch, targetEpoch int32
	// assignedAt is when target was computed, in ms; 0 if the next may follow at once. In a
	// group without members it is when the last one left.
	assignedAt int64
	// hash of the topology's topics, as they were at epoch.
	hash     int64
	topology *streams.Topology // as the first member brought it
	// readyTopology is the epoch of the topology for which all topics are there, or -1.
	readyTopology int32
	// settings are those that target was computed with.
	settings map[string]string
	// described and undescribed are what Apache Kafka notes for its plugins.
	described, undescribed int32

	members map[string]*streamsMember
	static  map[string]string // instance id -> member id
	target  map[string]taskRoles
	// holders are the members that have a task, or have yet to give it back.
	holders map[streams.TaskID][]string

	// What follows is soft. configured is what topology comes to with the topics of the
	// metadata's revision checked.
	configured    *streams.Configured
	checked, seen int64 // seen is the hash of those topics
	// delayed is until when a new group waits for more members.
	delayed time.Time
	// successor is when a member with another topology came first, while members of the
	// present one may run.
	successor time.Time
	// endpoints counts changes of where tasks can be queried.
	endpoints int32
	heard     runtime.Heard
}

func newStreamsGroup(id string) *streamsGroup {
	return &streamsGroup{
		id: id, epoch: firstEpoch, targetEpoch: firstEpoch, readyTopology: -1, described: -1, undescribed: -1,
		members: make(map[string]*streamsMember), static: make(map[string]string),
		target: make(map[string]taskRoles), holders: make(map[streams.TaskID][]string),
	}
}

// streams returns a group if it exists and is a Streams group.
func (s *Shard) streams(id string) *streamsGroup {
	g, _ := s.groups[id].(*streamsGroup)
	return g
}

func (g *streamsGroup) kind() string         { return "streams" }
func (g *streamsGroup) protocolName() string { return "streams" }
func (g *streamsGroup) isEmpty() bool        { return len(g.members) == 0 }
func (g *streamsGroup) isExpected() bool     { return false }
func (g *streamsGroup) keeps() bool          { return false }

func (g *streamsGroup) stateName() string {
	switch {
	case len(g.members) == 0:
		return "Empty"
	case g.topology == nil || g.topology.Epoch != g.readyTopology:
		return "NotReady"
	case g.epoch > g.targetEpoch:
		return "Assigning"
	}
	for _, m := range g.members {
		if m.epoch != g.targetEpoch || m.state != memberStable {
			return "Reconciling"
		}
	}
	return "Stable"
}

func (g *streamsGroup) clone() anyGroup {
	c := *g
	c.members = make(map[string]*streamsMember, len(g.members))
	for id, m := range g.members {
		copied := *m // of what it points to nothing is changed in place
		c.members[id] = &copied
	}
	c.static, c.target, c.holders = maps.Clone(g.static), maps.Clone(g.target), maps.Clone(g.holders)
	return &c
}

// loaded gives each member a whole session to find the new coordinator.
func (g *streamsGroup) loaded(s *Shard, st *step) {
	// Members may know any number that the last coordinator counted to.
	g.endpoints = int32(st.now.Unix())
	for _, m := range g.members {
		m.heard(st.now, s.cfg.Streams.Heartbeat(s.groupConfig(g.id)))
		s.watchStreams(st, g, m)
		s.watchStreamsRevocation(st, g, m)
	}
}

// timeout removes a member that was silent for a session or did not give tasks back in time.
func (g *streamsGroup) timeout(s *Shard, st *step, what byte, memberID string) {
	if m := g.members[memberID]; m != nil && (what == timerStreamsSession || what == timerStreamsRevoke) {
		if what == timerStreamsSession {
			s.report(st, MemberEvicted, g.id, m.id, m.client, reasonSilent(s.cfg.Streams.Session(s.groupConfig(g.id))))
		} else {
			s.reportSlow(st, g.id, m.id, m.client, m.rebalanceTimeoutMs)
		}
		s.removeStreamsMember(st, g, m)
	}
}

func (g *streamsGroup) end(*step) {}

func (g *streamsGroup) sortedMembers() []*streamsMember {
	out := make([]*streamsMember, 0, len(g.members))
	for _, id := range sortedKeys(g.members) {
		out = append(out, g.members[id])
	}
	return out
}

// hold notes that the member has its assigned and revoking tasks, and no others.
func (g *streamsGroup) hold(m, was *streamsMember) {
	for _, tasks := range []taskRoles{was.assigned, was.revoking} {
		for t := range tasks {
			others := slices.DeleteFunc(slices.Clone(g.holders[t]), func(id string) bool { return id == m.id })
			if g.holders[t] = others; len(others) == 0 {
				delete(g.holders, t)
			}
		}
	}
	for _, tasks := range []taskRoles{m.assigned, m.revoking} {
		for t := range tasks {
			if !slices.Contains(g.holders[t], m.id) {
				g.holders[t] = append(slices.Clip(g.holders[t]), m.id)
			}
		}
	}
}
