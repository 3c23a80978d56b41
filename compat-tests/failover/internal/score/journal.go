// Package score counts what a fault has cost a client, judges the counts by gregor's promises, and prints the scoreboard.
// It has no clock and no connection: its inputs are the clients' events and the topics' records.
package score

import (
	"fmt"
	"strings"
	"time"
)

// The kinds of events. harness.FailoverProbe describes them.
const (
	Sent     = "sent"
	Acked    = "acked"
	Failed   = "failed"
	Read     = "read"
	Assigned = "assigned"
	Error    = "error"
	Fatal    = "fatal"
	Logged   = "logged"
	Exited   = "exited"
	Stopped  = "stopped"
)

// Event is something that a client has done or seen.
type Event struct {
	At        time.Time
	Kind      string
	Partition int
	// Number counts the records that a producer sends to a partition. For a consumer, it is the offset.
	Number int64
	// Text is the value of a record that was sent or read, or the message of an error.
	Text string
}

// ParseEvent reads the fields of a line that a probe has printed.
func ParseEvent(fields []string) (e Event, err error) {
	const beforeText = 4
	if len(fields) <= beforeText {
		return e, fmt.Errorf("the event %q is too short", fields)
	}
	var millis int64
	if _, err := fmt.Sscan(strings.Join(fields[:beforeText], " "), &millis, &e.Kind, &e.Partition, &e.Number); err != nil {
		return e, fmt.Errorf("the event %q: %w", fields, err)
	}
	e.At, e.Text = time.UnixMilli(millis), strings.Join(fields[beforeText:], " ")
	return e, nil
}

// Journal is what one client has reported.
type Journal struct {
	Partitions map[int]*Progress
	// Errors counts the errors that reached the application, by their messages.
	Errors map[string]int
	// Notices counts those of the Errors that are no failed sends.
	Notices    int
	Rebalances int
	Stopped    bool
}

// Progress is what one client has done on one partition.
type Progress struct {
	// Records counts the records that have a result, or were read.
	Records int
	// Failures counts a producer's records that failed, or a consumer's records whose offset was not the next.
	Failures int

	sent, read []Event
	acked      map[int64]bool
	// awaited says since when each record is awaited, by its number. A consumer awaits one record, the next offset.
	awaited map[int64]time.Time
	longest time.Duration
	// worked is when the client sent its latest acknowledged record, or read its latest record.
	worked time.Time
}

// NewJournal returns the empty journal of a client that uses these partitions.
func NewJournal(partitions ...int) *Journal {
	j := &Journal{Partitions: map[int]*Progress{}, Errors: map[string]int{}}
	for _, p := range partitions {
		j.Partitions[p] = &Progress{acked: map[int64]bool{}, awaited: map[int64]time.Time{}}
	}
	return j
}

// Add takes the client's next event.
func (j *Journal) Add(e Event) {
	switch e.Kind {
	case Assigned:
		j.Rebalances++
	case Stopped:
		j.Stopped = true
	case Error, Fatal, Exited:
		j.Errors[e.Text]++
		j.Notices++
	case Failed:
		j.Errors[e.Text]++
	}
	if p := j.Partitions[e.Partition]; p != nil {
		p.add(e)
	}
}

func (p *Progress) add(e Event) {
	switch e.Kind {
	case Sent:
		p.sent, p.awaited[e.Number] = append(p.sent, e), e.At
	case Acked:
		if sent := p.awaited[e.Number]; sent.After(p.worked) {
			p.worked = sent
		}
		p.acked[e.Number] = true
		p.endWait(e.Number, e.At, true)
	case Failed:
		p.endWait(e.Number, e.At, false)
	case Read:
		for next := range p.awaited {
			p.endWait(next, e.At, next == e.Number)
		}
		p.read, p.awaited[e.Number+1], p.worked = append(p.read, e), e.At, e.At
	}
}

func (p *Progress) endWait(number int64, at time.Time, ok bool) {
	p.longest = max(p.longest, at.Sub(p.awaited[number]))
	delete(p.awaited, number)
	p.Records++
	if !ok {
		p.Failures++
	}
}

// Pauses returns the longest pause, and the pause that has not ended yet. A producer's pause is the time that a record waits
// for its result. A consumer's pause is the time between two records.
func (p *Progress) Pauses(now time.Time) (longest, current time.Duration) {
	for _, since := range p.awaited {
		current = max(current, now.Sub(since))
	}
	return max(p.longest, current), current
}

// Reset forgets the pauses, errors and rebalances of the client's start. The records still count.
func (j *Journal) Reset() {
	j.Errors, j.Notices, j.Rebalances = map[string]int{}, 0, 0
	for _, p := range j.Partitions {
		p.longest = 0
	}
}

// WorksSince reports whether the client has written or read a record on each partition after a time, and awaits no older record.
func (j *Journal) WorksSince(t time.Time) bool {
	for _, p := range j.Partitions {
		if _, older := p.Pauses(t); older > 0 || !p.worked.After(t) {
			return false
		}
	}
	return true
}

// LongestPause is the longest pause on any partition.
func (j *Journal) LongestPause(now time.Time) (pause time.Duration) {
	for _, p := range j.Partitions {
		longest, _ := p.Pauses(now)
		pause = max(pause, longest)
	}
	return pause
}
