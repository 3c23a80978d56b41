package topicrule

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// A rule can limit these two values besides the topic settings.
const (
	Partitions        = "partitions"
	ReplicationFactor = "replication.factor"
)

// Empty is how a rule writes an empty value, such as a cleanup.policy without elements.
const Empty = `""`

// limit has the allowed values of one key.
type limit struct {
	key string
	// allowed has the choices for messages, such as "at most 12".
	allowed []string
	// words are the choices that are no numbers, in lower case. A single number is a range.
	words  []string
	ranges []numberRange
}

type numberRange struct{ low, high float64 }

func (l *limit) allows(value string) bool {
	for _, element := range elements(value) {
		n := number(l.key, element)
		inRange := slices.ContainsFunc(l.ranges, func(r numberRange) bool { return r.low <= n && n <= r.high })
		if !inRange && !slices.Contains(l.words, element) {
			return false
		}
	}
	return true
}

// elements splits a value so that the spelling and the order of a list do not matter.
func elements(value string) []string {
	all := strings.Split(strings.ToLower(value), ",")
	for i := range all {
		all[i] = cmp.Or(strings.TrimSpace(all[i]), Empty)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func isRetention(key string) bool {
	return strings.HasPrefix(strings.TrimPrefix(key, "local."), "retention.")
}

// number returns NaN for a text that is no number, and infinity for a retention without a limit.
func number(key, text string) float64 {
	n, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	switch {
	case err != nil:
		return math.NaN()
	case n < 0 && isRetention(key):
		return math.Inf(1)
	}
	return n
}

func equalValues(key, a, b string) bool {
	return number(key, a) == number(key, b) || slices.Equal(elements(a), elements(b))
}

// Values returns a topic's own or default value of a key. A key without a value is not checked.
type Values func(key string) (value string, found bool)

// effective resolves a local retention of -2, which stands for the topic's total retention.
func (v Values) effective(key string) (string, bool) {
	value, found := v(key)
	if total, isLocal := strings.CutPrefix(key, "local."); isLocal && strings.TrimSpace(value) == "-2" {
		return v(total)
	}
	return value, found
}

// Violation is a value that a rule does not allow.
type Violation struct {
	Rule, Key, Value, Allowed string
}

// String completes a sentence such as "The topic orders has".
func (v Violation) String() string {
	return fmt.Sprintf("%s=%s, and the rule %s allows %s", v.Key, v.Value, v.Rule, v.Allowed)
}

// Violations applies the limits of a topic's rules to the values that differ between old and next, so that a topic which is older than a
// rule stays manageable. If old is nil, all values are checked.
func (s Set) Violations(old, next Values) (violations []Violation) {
	for _, r := range s {
		for _, l := range r.limits {
			value, found := next.effective(l.key)
			if !found || l.allows(value) {
				continue
			}
			if old != nil {
				if before, _ := old.effective(l.key); equalValues(l.key, before, value) {
					continue
				}
			}
			violations = append(violations, Violation{r.Key, l.key, value, strings.Join(l.allowed, " or ")})
		}
	}
	return violations
}

// CapsOnlyRetention reports whether the rule has a maximum for the retention and says nothing of the cleanup policy. A topic without
// the policy delete then keeps its records beyond that maximum.
func (r *Rule) CapsOnlyRetention() bool {
	caps := func(l limit) bool { return (l.key == retentionMs || l.key == retentionBytes) && !l.allows("-1") }
	limitsPolicy := func(l limit) bool { return l.key == cleanupPolicy }
	return slices.ContainsFunc(r.limits, caps) && !slices.ContainsFunc(r.limits, limitsPolicy)
}
