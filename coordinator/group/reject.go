package group

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
)

// timeoutAgain is when a timer goes off again whose records could not be written.
const timeoutAgain = 500 * time.Millisecond

// wholly runs what a request does to a group so that all of it happens or nothing;
// see [runtime.Wholly]. One whose records the log would not take is refused, too.
func (s *Shard) wholly(group string, handle func() runtime.Result) runtime.Result {
	was, existed := s.groups[group]
	s.changes.noting = true
	r := runtime.Wholly(s.writable, func() func() { return s.remember(group) }, handle)
	s.changes.noting = false
	if !s.tooLarge(r.Records...) {
		s.changes.forget()
		s.reportRebalanceEnd(&r, group)
		if g := s.consumer(group); g != nil {
			g.shrinkIfEmpty()
		}
		return r
	}
	s.changes.undo()
	restore(s.groups, group, was, existed)
	return runtime.Result{Refused: reject(kerr.UnknownServerError,
		"Group %s would need a record that is larger than max.message.bytes of %s.", group, metadata.OffsetsTopic)}
}

// changes are what the records of the present request have changed of its group, as what puts
// it back. A copy of the group would cost each request as much as the group is large.
type changes struct {
	noting bool
	undos  []func()
}

func (c *changes) note(undo func()) { c.undos = append(c.undos, undo) }

func (c *changes) forget() {
	clear(c.undos)
	c.undos = c.undos[:0]
}

func (c *changes) undo() {
	for _, undo := range slices.Backward(c.undos) {
		undo()
	}
	c.forget()
}

// restore puts an entry of a map back.
func restore[K comparable, V any](m map[K]V, k K, was V, existed bool) {
	if existed {
		m[k] = was
	} else {
		delete(m, k)
	}
}

// before notes the part of the group that a record is about to change, and returns what puts
// it back. The key is the group's, with that of a member or a regular expression.
func (g *consumerGroup) before(key []string) (undo func()) {
	own, id := *g, ""
	if len(key) > 1 {
		id = key[1]
	}
	m, target, regex := g.members[id], g.target[id], g.regexes[id]
	var was consumerMember
	if m != nil {
		was = *m
	}
	return func() {
		*g = own // its maps are still the same
		g.checked = 0
		restore(g.target, id, target, target != nil)
		restore(g.regexes, id, regex, regex != nil)
		none := &consumerMember{id: id}
		if now := g.members[id]; now != nil {
			g.freeInstance(now)
			g.own(none, now)
			delete(g.members, id)
		}
		if m != nil {
			*m = was
			g.members[id] = m
			g.holdInstance(m)
			g.own(m, none)
		}
	}
}

func (g *shareGroup) before(key []string) (undo func()) {
	own, id := *g, ""
	if len(key) > 1 {
		id = key[1]
	}
	m, target := g.members[id], g.target[id]
	var was shareMember
	if m != nil {
		was = *m
	}
	return func() {
		*g = own
		g.checked, g.fullyAssigned = 0, 0
		restore(g.target, id, target, target != nil)
		restore(g.members, id, m, m != nil)
		if m != nil {
			*m = was
		}
	}
}

func (g *streamsGroup) before(id string) (undo func()) {
	own, m, target := *g, g.members[id], g.target[id]
	var was streamsMember
	if m != nil {
		was = *m
	}
	return func() {
		*g = own
		restore(g.target, id, target, target != nil)
		none := &streamsMember{id: id}
		if now := g.members[id]; now != nil {
			g.freeInstance(now)
			g.hold(none, now)
			delete(g.members, id)
		}
		if m != nil {
			*m = was
			g.members[id] = m
			g.holdInstance(m)
			g.hold(m, none)
		}
	}
}

// remember copies a group and returns what puts the copy in its place.
func (s *Shard) remember(id string) (undo func()) {
	g := s.groups[id]
	if g == nil {
		return func() { delete(s.groups, id) }
	}
	was := g.clone()
	return func() { s.groups[id] = was }
}

func (g *classicGroup) clone() anyGroup {
	c := *g
	c.members = make(map[string]*member, len(g.members))
	for id, m := range g.members {
		copied := *m // of what it points to nothing is changed in place
		c.members[id] = &copied
	}
	c.order, c.static = slices.Clone(g.order), maps.Clone(g.static)
	c.pending, c.pendingSync = maps.Clone(g.pending), maps.Clone(g.pendingSync)
	return &c
}

func (g *consumerGroup) clone() anyGroup {
	c := *g
	c.members = make(map[string]*consumerMember, len(g.members))
	for id, m := range g.members {
		copied := *m
		c.members[id] = &copied
	}
	c.static, c.target, c.regexes = maps.Clone(g.static), maps.Clone(g.target), maps.Clone(g.regexes)
	c.owners, c.pending = maps.Clone(g.owners), maps.Clone(g.pending)
	return &c
}

// rejection is a Kafka error with a message of its own.
type rejection struct {
	code    *kerr.Error
	message string
}

func (r *rejection) Error() string { return r.code.Message + ": " + r.message }

func (r *rejection) Unwrap() error { return r.code }

// message is what to tell the client beside the code, "" for nothing.
func message(err error) string {
	if r := (*rejection)(nil); errors.As(err, &r) {
		return r.message
	}
	return ""
}

// Message is what to tell the client beside the code of an error, "" for nothing.
func Message(err error) string { return message(err) }

func reject(e *kerr.Error, format string, args ...any) error {
	return &rejection{e, fmt.Sprintf(format, args...)}
}

// errNoGroup is the error for an id that names no group of a kind, such as "share".
func (s *Shard) errNoGroup(kind, id string) error {
	if s.groups[id] != nil {
		return reject(kerr.GroupIDNotFound, "Group %s is not a %s group.", id, kind)
	}
	return reject(kerr.GroupIDNotFound, "Group %s not found.", id)
}

// codeAndMessage returns the two fields of a response for an error.
func codeAndMessage(err error) (int16, *string) {
	if m := message(err); m != "" {
		return code(err), &m
	}
	return code(err), nil
}

// checkNames refuses a heartbeat, of any kind of group, that has a blank name. Nil is no name.
func checkNames(member, group, instance, rack *string) error {
	for i, name := range []*string{member, group, instance, rack} {
		if name != nil && strings.TrimSpace(*name) == "" {
			return reject(kerr.InvalidRequest, "%s can't be empty.", []string{"MemberId", "GroupId", "InstanceId", "RackId"}[i])
		}
	}
	return nil
}
