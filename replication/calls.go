package replication

import "sync/atomic"

// callGroups is how many looks can be told apart. Beyond that, calls join the newest group.
const callGroups = 32

// calls finds the age of the oldest call in flight. A call reads no clock, takes no lock and allocates
// nothing: it only counts itself in the present group, and each look of the one observer begins a new
// group. Age is counted in looks, so a process that was stopped for a while does not blame its disk.
type calls struct {
	current atomic.Uint32
	groups  [callGroups]atomic.Int32

	// The observer's: how many looks it has made, and at which look each group was closed.
	looks    int64
	closedAt [callGroups]int64
}

// call is one call in flight. The zero value is a call that nobody counts.
type call struct{ group *atomic.Int32 }

func (c *calls) begin() call {
	group := &c.groups[c.current.Load()]
	group.Add(1)
	return call{group}
}

func (c call) end() {
	if c.group != nil {
		c.group.Add(-1)
	}
}

// look returns for how many whole intervals between looks the oldest call has been in flight.
func (c *calls) look() (age int64) {
	c.looks++
	current := c.current.Load()
	if next := (current + 1) % callGroups; c.groups[next].Load() == 0 {
		c.closedAt[current] = c.looks
		current = next
		c.current.Store(current)
	}
	for i := range c.groups {
		if uint32(i) != current && c.groups[i].Load() > 0 {
			age = max(age, c.looks-c.closedAt[i])
		}
	}
	return age
}

// idle says that no call is in flight.
func (c *calls) idle() bool {
	for i := range c.groups {
		if c.groups[i].Load() > 0 {
			return false
		}
	}
	return true
}
