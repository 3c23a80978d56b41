package main

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/sim/internal/world"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// medium is where a step of a protocol can be seen.
type medium int

const (
	onNetwork medium = iota
	inMetadata
	onDisk
)

// stepKind is what steps have in common that count as the same: "response" and "EndTxn", or "rename" and "swap".
type stepKind struct {
	medium       medium
	verb, object string
}

// step is a request or a response that was just sent, a metadata change that was just committed, or a file operation that is
// about to happen.
type step struct {
	stepKind
	// at is where it happens, and peer the other end of a connection between nodes. Each may be nil.
	at, peer *machine
	// partition is nil unless the step changed one.
	partition *metadata.Partition
}

// triggers let faults begin at steps. No list says which steps matter. The chance of a step falls with the number of steps of its
// kind so far, so each kind gets a similar share of the faults, whether it happens once in a run or all the time.
type triggers struct {
	seen map[stepKind]int
	// armed is nil while no fault waits for a step.
	armed *trigger
}

type trigger struct {
	medium medium
	// chance is that of the first step of a kind.
	chance float64
	fire   func(step)
}

// stepPatience is how long a fault waits for a step.
const stepPatience = 15 * time.Second

// awaitStep returns at the moment of some step, with a machine that has a part in it. That machine has done nothing since.
// If no step comes, or the step's victim is to be any machine, awaitStep returns the fallback.
func (c *cluster) awaitStep(fallback *machine) *machine {
	victim, resume, fired := fallback, func() {}, make(chan struct{})
	t := &trigger{medium: pick(onNetwork, inMetadata, onDisk), chance: pick(1, 0.3, 0.1), fire: func(st step) {
		if victim = c.victimOf(st); victim == nil {
			victim = fallback
		}
		c.sim.tracef("FAULT at the step %q of %v, which strikes %v", st.verb+" "+st.object, st.at, victim)
		resume = pause(victim)
		close(fired)
	}}
	c.armed = t
	c.sim.stirOperators()
	select {
	case <-fired:
	case <-time.After(stepPatience):
	}
	if c.armed == t {
		c.armed = nil
	}
	resume()
	return victim
}

func (c *cluster) observe(st step) {
	if c.seen == nil {
		c.seen = map[stepKind]int{}
	}
	c.seen[st.stepKind]++
	if t := c.armed; t != nil && t.medium == st.medium && rand.Float64() < t.chance/float64(c.seen[st.stepKind]) {
		c.armed = nil
		t.fire(st)
	}
}

// victimOf picks a machine by its role. It returns nil for a role that nobody has.
func (c *cluster) victimOf(st step) *machine {
	img := c.image()
	roles := []*machine{st.at, st.at, st.at, st.at, c.machine(img.ControllerID())}
	if st.peer != nil {
		roles = append(roles, st.peer, st.peer)
	}
	if p := st.partition; p != nil {
		leader := c.machine(p.Leader)
		roles = []*machine{st.at, leader, leader, c.machine(pick(p.Replicas...)), c.machine(pick(p.Replicas...))}
	}
	if t := img.Topic(pick(metadata.OffsetsTopic, metadata.TransactionsTopic, metadata.ShareStateTopic)); t != nil {
		roles = append(roles, c.machine(pick(t.Partitions...).Leader))
	}
	return pick(roles...)
}

// machine is nil for the id -1.
func (c *cluster) machine(id int32) *machine {
	if id < 1 {
		return nil
	}
	return c.machines[id-1]
}

// watchSteps makes steps of the machine's requests, responses and file operations.
func (m *machine) watchSteps() {
	m.s.machineAt[m.host] = m
	m.disk.Inject(func(op vfs.Op) *vfs.Fault {
		suffix := strings.TrimRight(op.Name[strings.LastIndexAny(op.Name, "./-")+1:], "0123456789")
		m.cluster.observe(step{stepKind: stepKind{onDisk, string(op.Kind), suffix}, at: m})
		return nil
	})
}

func (s *simulation) tapConnection(client, server *world.Host) (fromClient, fromServer func([]byte)) {
	at, peer := s.machineAt[server], s.machineAt[client]
	request, response := "request", "response"
	if peer != nil {
		request, response = "node's request", "response to a node's"
	}
	var unanswered []string
	fromClient = splitFrames(func(key int16) {
		unanswered = append(unanswered, kmsg.NameForKey(key))
		at.cluster.observe(step{stepKind: stepKind{onNetwork, request, kmsg.NameForKey(key)}, at: at, peer: peer})
	})
	return fromClient, splitFrames(func(int16) {
		if len(unanswered) > 0 {
			at.cluster.observe(step{stepKind: stepKind{onNetwork, response, unanswered[0]}, at: at, peer: peer})
			unanswered = slices.Delete(unanswered, 0, 1)
		}
	})
}

// splitFrames returns a function that takes a stream in pieces. At the end of each frame it calls sent with the frame's first
// two bytes, which in a request are the API key.
func splitFrames(sent func(key int16)) func([]byte) {
	var head [6]byte
	var taken int
	return func(data []byte) {
		for len(data) > 0 {
			if taken < len(head) {
				n := copy(head[taken:], data)
				if taken, data = taken+n, data[n:]; taken < len(head) {
					return
				}
			}
			size := 4 + int(binary.BigEndian.Uint32(head[:]))
			n := min(len(data), size-taken)
			if taken, data = taken+n, data[n:]; taken == size {
				taken = 0
				sent(int16(binary.BigEndian.Uint16(head[4:])))
			}
		}
	}
}

// observeChange makes steps of a metadata change. by is nil if a lease ended.
func (c *cluster) observeChange(by *machine, events []metadata.Event, delta *metadata.Delta) {
	for _, d := range delta.Topics {
		for _, n := range d.Partitions {
			if d.Old != nil && int(n) < len(d.Old.Partitions) {
				next := d.New.Partitions[n]
				c.observe(step{stepKind: stepKind{inMetadata, "partition", describeChange(d.Old.Partitions[n], next)}, at: by, partition: next})
			}
		}
	}
	for _, e := range events {
		kind := stepKind{inMetadata, "put", e.Key[:strings.LastIndexByte(e.Key, '/')+1]}
		if e.Deleted {
			kind.verb = "delete"
		}
		if kind.object == "" {
			kind.object = e.Key
		}
		if strings.HasPrefix(e.Key, "parts/") {
			continue
		}
		st := step{stepKind: kind, at: by}
		if len(delta.Brokers) > 0 {
			st.peer = c.machine(pick(delta.Brokers...))
		}
		c.observe(st)
	}
}

// describeChange names the parts of a partition's state that have changed.
func describeChange(old, next *metadata.Partition) (text string) {
	note := func(name string, before, after int) {
		if after > before {
			text += " +" + name
		} else if after < before {
			text += " -" + name
		}
	}
	note("epoch", int(old.LeaderEpoch), int(next.LeaderEpoch))
	note("leader", int(min(old.Leader, 0)), int(min(next.Leader, 0)))
	note("replicas", len(old.Replicas), len(next.Replicas))
	note("ISR", len(old.ISR), len(next.ISR))
	note("ELR", len(old.ELR), len(next.ELR))
	note("lastKnownELR", len(old.LastKnownELR), len(next.LastKnownELR))
	return strings.TrimSpace(text)
}
