// Package grouplog logs what happens to the groups that a broker coordinates, and keeps their recent history in bounded memory.
// It has no goroutine: the coordinator's shards call Record, and the sampler of the lag calls Sample.
package grouplog

import (
	"container/list"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/internal/loglimit"
	"github.com/gregor-broker/gregor/internal/text"
)

const (
	// eventsPerGroup and mostBytes bound the history. The groups that have been quiet for longest are forgotten first.
	eventsPerGroup = 50
	mostBytes      = 8 << 20
	// A group logs linesPerWindow events in a window, and one more line counts the rest.
	linesPerWindow = 20
	window         = time.Minute
)

const (
	// RecordsLost is the event that records were deleted before a group had read them.
	RecordsLost group.ChangeKind = "records lost"
	// Resumed is the first commit after such a loss. A broker cannot tell whether the consumer has read up to there or has skipped.
	Resumed group.ChangeKind = "resumed"
)

var messages = map[group.ChangeKind]string{
	group.MemberJoined:   "a member joined a group",
	group.MemberRejoined: "a member asked for a rebalance",
	group.MemberLeft:     "a member left a group",
	group.MemberEvicted:  "evicted a member from a group",
	group.MemberAway:     "a static member left a group for a restart",
	group.MemberReplaced: "a static member replaced its predecessor",
	group.MemberCrashed:  "a member was replaced after a crash",
	group.TopicsChanged:  "the topics of a group changed",
	group.Settled:        "a group rebalanced",
	group.OffsetsExpired: "the committed offsets of a group expired",
	RecordsLost:          "records were deleted before a group had read them",
	Resumed:              "a group resumed after records were lost",
}

// Log is safe for concurrent use.
type Log struct {
	now func() time.Time
	log zerolog.Logger

	mu     sync.Mutex
	groups map[string]*list.Element
	byAge  list.List // of *history, the most recent last
	bytes  int
	// trends are replaced by each sample. A Trend is never changed.
	trends map[string]*Trend
}

type history struct {
	group  string
	events []diagnosis.GroupEvent
	bytes  int
	// cause began the rebalance that is under way, if any.
	cause *diagnosis.GroupEvent
	// deathBytes is the part of bytes that deaths takes.
	deaths     map[partition]Deaths
	deathBytes int

	windowStart     time.Time
	lines           int
	unloggedByEvent map[string]int
}

// New returns a Log without history.
func New(now func() time.Time, log zerolog.Logger) *Log {
	return &Log{now: now, log: loglimit.WithInfo(log), groups: map[string]*list.Element{}, trends: map[string]*Trend{}}
}

// Record takes a change that the coordinator has committed.
func (l *Log) Record(c group.Change) {
	e := diagnosis.GroupEvent{
		Time: l.now(), Event: string(c.Kind), Member: text.Clip(c.Member), Client: text.Clip(c.Client.ID),
		Host: strings.TrimPrefix(c.Client.Host, "/"), Reason: text.Clip(c.Reason), Topic: c.Topic, Members: c.Members,
		InstanceID: text.Clip(c.InstanceID), PollInterval: c.PollInterval,
	}
	if !l.keep(c, &e) {
		return
	}
	line := l.log.Info().Str("group", text.Clip(c.Group))
	for _, field := range [][2]string{{"topic", e.Topic}, {"member", e.Member}, {"client_id", e.Client}, {"from", e.Host}, {"reason", e.Reason}} {
		if field[1] != "" {
			line.Str(field[0], field[1])
		}
	}
	if c.Kind == group.Settled {
		line.Int("members", e.Members).Int64("took", e.DurationMs)
	}
	line.Msg(messages[c.Kind])
}

// keep completes an event, adds it to the history, and says whether to log it.
func (l *Log) keep(c group.Change, e *diagnosis.GroupEvent) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.groups[c.Group] == nil {
		if c.Kind == group.Settled {
			return false
		}
		l.groups[c.Group] = l.byAge.PushBack(&history{group: c.Group})
	}
	h := l.groups[c.Group].Value.(*history)
	if !h.followRebalance(c.Kind, e) {
		return false
	}
	l.byAge.MoveToBack(l.groups[c.Group])
	l.bytes -= h.bytes
	if c.Progress != nil {
		h.noteDeath(e.Time, c.Progress)
	}
	h.add(*e)
	for l.bytes += h.bytes; l.bytes > mostBytes; {
		oldest := l.byAge.Remove(l.byAge.Front()).(*history)
		l.bytes -= oldest.bytes
		delete(l.groups, oldest.group)
	}
	return h.mayLog(e)
}

// followRebalance gives the end of a rebalance its cause and duration. It returns false for an event that tells nothing new.
func (h *history) followRebalance(kind group.ChangeKind, e *diagnosis.GroupEvent) bool {
	switch kind {
	case group.MemberJoined, group.MemberRejoined, group.MemberLeft, group.MemberEvicted, group.TopicsChanged:
		if h.cause == nil {
			h.cause = new(*e)
		}
	case group.Settled:
		cause := h.cause
		if h.cause = nil; cause == nil || e.Members == 0 {
			return false
		}
		e.Member, e.Client, e.Host, e.DurationMs = cause.Member, cause.Client, cause.Host, e.Time.Sub(cause.Time).Milliseconds()
		e.Reason = cause.Cause()
	}
	return true
}

func (h *history) add(e diagnosis.GroupEvent) {
	const groupOverhead, eventOverhead = 512, 256
	if len(h.events) == eventsPerGroup {
		h.events = slices.Delete(h.events, 0, 1)
	}
	h.events, h.bytes = append(h.events, e), groupOverhead+len(h.group)+h.deathBytes
	for _, e := range h.events {
		h.bytes += eventOverhead + len(e.Member) + len(e.Client) + len(e.Reason) + len(e.Topic) + len(e.InstanceID)
	}
}

func (h *history) mayLog(e *diagnosis.GroupEvent) bool {
	if e.Time.Sub(h.windowStart) >= window && h.unloggedByEvent == nil {
		h.windowStart, h.lines = e.Time, 0
	}
	if h.lines++; h.lines <= linesPerWindow {
		return true
	}
	if h.unloggedByEvent == nil {
		h.unloggedByEvent = map[string]int{}
	}
	h.unloggedByEvent[e.Event]++
	return false
}

// sweep sums up the storms whose window is over, and forgets the rebalances that another coordinator has taken over.
func (l *Log) sweep(now time.Time, coordinated map[string]*Trend) {
	var storms []history
	l.mu.Lock()
	for at := l.byAge.Front(); at != nil; at = at.Next() {
		h := at.Value.(*history)
		if h.cause != nil && coordinated[h.group] == nil && now.Sub(h.cause.Time) >= window {
			h.cause = nil
		}
		if h.unloggedByEvent != nil && now.Sub(h.windowStart) >= window {
			storms = append(storms, *h)
			h.unloggedByEvent = nil
		}
	}
	l.mu.Unlock()
	for _, h := range storms {
		l.log.Info().Str("group", text.Clip(h.group)).Interface("events", h.unloggedByEvent).
			Msg("a group had more events in the last minute; gregor group describe shows the newest")
	}
}

// Events returns what this broker remembers of a group, the oldest first, and when the rebalance under way began, if there is one.
func (l *Log) Events(id string) (events []diagnosis.GroupEvent, rebalancingSince time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.groups[id] == nil {
		return nil, time.Time{}
	}
	h := l.groups[id].Value.(*history)
	if h.cause != nil {
		rebalancingSince = h.cause.Time
	}
	return slices.Clone(h.events), rebalancingSince
}
