// Package faults decides which requests are affected by faults that a test injects.
//
// A test adds rules, over HTTP or in Go, and the broker checks each request against the
// Set of rules. The Set knows only names and numbers: the broker decides how a fault
// appears on the wire. A Set is safe for concurrent use.
package faults

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/apiname"
)

// Rule says which requests a fault affects, and how. Empty fields match every request.
type Rule struct {
	// ID is assigned by Set.Add.
	ID int `json:"id"`

	// API is the name of an API, such as "OffsetCommit". Case does not matter.
	API             string `json:"api,omitempty"`
	ClientID        string `json:"client_id,omitempty"`
	Group           string `json:"group,omitempty"`
	TransactionalID string `json:"transactional_id,omitempty"`
	// Topic and Partition limit the fault to parts of a request. The other parts are served normally.
	Topic     string `json:"topic,omitempty"`
	Partition *int32 `json:"partition,omitempty"`

	// Error is the name or the number of the error that the client gets.
	Error string `json:"error,omitempty"`
	// Delay delays the request before the broker processes it.
	Delay time.Duration `json:"-"` // "delay" in JSON
	// BytesPerSecond delays the response by the time that its bytes would take at this rate.
	BytesPerSecond int `json:"bytes_per_second,omitempty"`
	// Close closes the connection instead of sending a response. With Late, the request is
	// processed first, and the client does not learn the result.
	Close bool `json:"close,omitempty"`
	// Silent leaves the connection open, but the broker never sends another response on it.
	Silent bool `json:"silent,omitempty"`
	// Late applies Error, Close and Silent after the broker has processed the request.
	Late bool `json:"late,omitempty"`

	// After is the number of matching requests that are served normally first. Times is the number of requests
	// that are affected after that, or 0 for all. Chance is the probability that the fault affects a request, or 0
	// for always. Seed seeds the random numbers for Chance.
	After  int     `json:"after,omitempty"`
	Times  int     `json:"times,omitempty"`
	Chance float64 `json:"chance,omitempty"`
	Seed   uint64  `json:"seed,omitempty"`

	// Warning is assigned by Set.Add. It says why the rule probably does not do what was meant, for example because it can never match.
	Warning string `json:"warning,omitempty"`

	// Matched counts the requests that matched the rule, and Hit counts the requests that the fault affected.
	Matched int `json:"matched"`
	Hit     int `json:"hit"`

	code int16
	rng  *rand.Rand
	over chan struct{} // closed when the rule is removed
}

// ruleJSON is a Rule as JSON has it: with times as people write them.
type ruleJSON struct {
	*plainRule
	Error errorName `json:"error,omitempty"`
	Delay duration  `json:"delay,omitempty"`
}

type plainRule Rule

// MarshalJSON implements json.Marshaler.
func (r Rule) MarshalJSON() ([]byte, error) {
	return json.Marshal(ruleJSON{(*plainRule)(&r), errorName(r.Error), duration(r.Delay)})
}

// UnmarshalJSON implements json.Unmarshaler. An unknown field is an error, because a rule with a mistyped
// field would match more requests than intended.
func (r *Rule) UnmarshalJSON(text []byte) error {
	var in ruleJSON
	in.plainRule = (*plainRule)(r)
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	err := d.Decode(&in)
	r.Error, r.Delay = string(in.Error), time.Duration(in.Delay)
	return err
}

// errorName is text in JSON, or the error's number.
type errorName string

func (e *errorName) UnmarshalJSON(text []byte) error {
	if _, err := strconv.Atoi(string(text)); err == nil {
		*e = errorName(text)
		return nil
	}
	return json.Unmarshal(text, (*string)(e))
}

// duration is text in JSON, as "250ms", or a number of milliseconds.
type duration time.Duration

func (d duration) MarshalJSON() ([]byte, error) {
	return strconv.AppendQuote(nil, time.Duration(d).String()), nil
}

func (d *duration) UnmarshalJSON(text []byte) error {
	if ms, err := strconv.ParseInt(string(text), 10, 32); err == nil {
		*d = duration(time.Duration(ms) * time.Millisecond)
		return nil
	}
	s, err := strconv.Unquote(string(text))
	if err != nil {
		return fmt.Errorf("a time is text as \"250ms\", or a number of milliseconds, not %s", text)
	}
	parsed, err := time.ParseDuration(strings.TrimSpace(s))
	if err != nil {
		return fmt.Errorf("a delay is text with a unit, such as \"250ms\": %w", err)
	}
	*d = duration(parsed)
	return nil
}

// Code returns the rule's error code, or 0 if the rule has no error.
func (r *Rule) Code() int16 { return r.code }

// Request has the properties of a request that rules are matched against.
type Request struct {
	Key                    int16
	ClientID, Group, TxnID string
	// Body, if set, is searched for groups and transactional ids, in addition to Group and TxnID.
	Body kmsg.Request
}

// Set has the rules of one broker, or of all brokers in a process.
type Set struct {
	mu    sync.Mutex
	rules []*Rule
	last  int
}

// Most is the maximum number of rules in a Set.
const Most = 10_000

// Add validates a rule and applies it to all later requests.
func (s *Set) Add(r Rule) (Rule, error) {
	if err := r.prepare(); err != nil {
		return Rule{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.rules) >= Most {
		return Rule{}, fmt.Errorf("there are %d rules already", Most)
	}
	s.last++
	r.ID, r.Matched, r.Hit = s.last, 0, 0
	s.rules = append(s.rules, &r)
	return r, nil
}

func (r *Rule) prepare() error {
	if r.API = strings.TrimSpace(r.API); r.API != "" {
		key, ok := apiname.Key(r.API)
		if !ok {
			return fmt.Errorf("no API is called %q; use a name of the Kafka protocol, such as OffsetCommit", r.API)
		}
		r.API = apiname.Of(key)
	}
	if r.Error = strings.TrimSpace(r.Error); r.Error != "" {
		e := errorOf(r.Error)
		if e == nil {
			return fmt.Errorf("no error is called %q; names are those of Kafka's protocol, as NOT_COORDINATOR", r.Error)
		}
		r.Error, r.code = e.Message, e.Code
	}
	does := 0
	for _, b := range []bool{r.code != 0, r.Close, r.Silent} {
		if b {
			does++
		}
	}
	switch {
	case does > 1:
		return errors.New("a rule has one of error, close and silent")
	case does == 0 && r.Delay <= 0 && r.BytesPerSecond <= 0:
		return errors.New("the rule does nothing: it needs error, delay, bytes_per_second, close or silent")
	case r.Partition != nil && r.Topic == "":
		return errors.New("a partition needs its topic")
	case r.Delay < 0 || r.BytesPerSecond < 0 || r.After < 0 || r.Times < 0 || r.Chance < 0 || r.Chance > 1:
		return errors.New("numbers are not negative, and a chance is at most 1")
	}
	if r.API == apiname.Of(int16(kmsg.Produce)) && (r.code == kerr.NotEnoughReplicasAfterAppend.Code || r.code == kerr.DuplicateSequenceNumber.Code) {
		r.Late = true // these errors say that the leader has the records
	}
	r.rng, r.over = rand.New(rand.NewPCG(r.Seed, 0)), make(chan struct{})
	r.Warning = r.warning()
	return nil
}

// otherNames are names that Kafka has, or once had, for errors that franz-go calls otherwise.
var otherNames = map[string]*kerr.Error{
	"NOT_LEADER_OR_FOLLOWER":          kerr.NotLeaderForPartition,
	"GROUP_LOAD_IN_PROGRESS":          kerr.CoordinatorLoadInProgress,
	"GROUP_COORDINATOR_NOT_AVAILABLE": kerr.CoordinatorNotAvailable,
	"NOT_COORDINATOR_FOR_GROUP":       kerr.NotCoordinator,
}

// errorOf finds an error by its number, or by its name in any case and with any sign
// between the words.
func errorOf(text string) *kerr.Error {
	if n, err := strconv.ParseInt(text, 10, 16); err == nil {
		if e := kerr.TypedErrorForCode(int16(n)); e != nil && e.Code == int16(n) { // unknown numbers give UNKNOWN_SERVER_ERROR
			return e
		}
		return nil
	}
	plain := func(s string) string {
		return strings.NewReplacer("_", "", "-", "", " ", "").Replace(strings.ToUpper(s))
	}
	for name, e := range otherNames {
		if plain(name) == plain(text) {
			return e
		}
	}
	for code := range int16(1000) {
		if e := kerr.TypedErrorForCode(code - 1); e != nil && plain(e.Message) == plain(text) {
			return e
		}
	}
	return nil
}

// Over is closed when the rule is removed. Requests that the rule delays then continue.
func (r *Rule) Over() <-chan struct{} { return r.over }

// Remove removes a rule. It returns false if no rule has that id.
func (s *Set) Remove(id int) bool {
	return s.remove(func(r *Rule) bool { return r.ID == id })
}

// Clear removes all rules.
func (s *Set) Clear() { s.remove(func(*Rule) bool { return true }) }

func (s *Set) remove(which func(*Rule) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	var kept []*Rule
	for _, r := range s.rules {
		if which(r) {
			close(r.over)
		} else {
			kept = append(kept, r)
		}
	}
	removed := len(kept) < len(s.rules)
	s.rules = kept
	return removed
}

// Rules returns all rules with their counters, in the order in which they were added.
func (s *Set) Rules() []Rule {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]Rule, 0, len(s.rules))
	for _, r := range s.rules {
		out = append(out, *r)
	}
	return out
}

// For returns the rules that match a request, regardless of the request's topics. Take decides whether such a
// rule affects the request. Rules that only delay the request come first, because a failure ends the request.
func (s *Set) For(r Request) []*Rule {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var slow, failing []*Rule
	for _, rule := range s.rules {
		switch {
		case !rule.meets(r):
		case rule.fails():
			failing = append(failing, rule)
		default:
			slow = append(slow, rule)
		}
	}
	return append(slow, failing...)
}

func (r *Rule) fails() bool { return r.code != 0 || r.Close || r.Silent }

// Excludes reports whether a client would notice only one of two rules that hit the same request.
func (r *Rule) Excludes(other *Rule) bool {
	switch {
	case !r.fails() || !other.fails():
		return false
	case r.code == 0 || other.code == 0:
		return true // no answer arrives
	case !r.Late && !other.Late:
		return false // the second error gets the partitions that the first one left
	case r.Topic == "" || other.Topic == "":
		return true
	}
	return r.Topic == other.Topic && (r.Partition == nil || other.Partition == nil || *r.Partition == *other.Partition)
}

func (r *Rule) meets(q Request) bool {
	is := func(asked, has string) bool { return asked == "" || asked == has }
	// A rule without an API is about a group's members, and leaves alone an admin client that describes the group.
	names := func(s subject, asked, has string) bool {
		return is(asked, has) || slices.Contains(s.in(q.Body, r.API != ""), asked)
	}
	return is(r.API, apiname.Of(q.Key)) && is(r.ClientID, q.ClientID) && names(groups, r.Group, q.Group) && names(transactionalIDs, r.TransactionalID, q.TxnID)
}

// Take counts a request that matches a rule, and reports whether the fault affects that request.
func (s *Set) Take(r *Rule) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.Matched++
	if r.Matched <= r.After || r.Times > 0 && r.Hit >= r.Times || r.Chance > 0 && r.rng.Float64() >= r.Chance {
		return false
	}
	r.Hit++
	return true
}

// MeetsPartition reports whether the rule applies to a partition. Partition -1 stands for the whole topic.
func (r *Rule) MeetsPartition(topic string, partition int32) bool {
	return r.Topic == "" || r.Topic == topic && (r.Partition == nil || partition < 0 || *r.Partition == partition)
}
