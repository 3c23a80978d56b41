package metadata

import "strings"

// Reserves returns a function that says whether a topic may still come from the source. Such a
// topic is not created automatically: it would stand in the way of the source's. A link that forwards reserves
// the names that it does not copy too, because a moved producer expects its records to reach the source. l may be nil.
func (l *Link) Reserves() func(topic string) bool {
	if l == nil || l.State == LinkOwn {
		return func(string) bool { return false }
	}
	matches, err := l.Matcher()
	return func(topic string) bool {
		return err == nil && !strings.HasPrefix(topic, TrialPrefix) && (matches(topic) || l.Forward && IsForwardable(topic))
	}
}

// HoldsLogs says whether the coordinators' topics are the source's, and wait for the switch. l may be nil.
func (l *Link) HoldsLogs() bool { return l.HoldsGroups() && l.Groups == GroupsByLog }
