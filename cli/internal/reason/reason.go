// Package reason recognizes the refusals that share their error code with other refusals. Clients depend on these codes,
// and the commands also talk to Apache Kafka, so only the message tells the refusals apart.
// Add nothing here that a code can express.
package reason

import "strings"

// Reason is a part of a broker's error message.
type Reason string

// The reasons, with the code that they share with others.
const (
	// BrokerIsUp is an INVALID_REQUEST of UnregisterBroker that ends when the broker stops.
	BrokerIsUp Reason = " is up."
	// NotShareGroup is a GROUP_ID_NOT_FOUND for a group that exists with another type.
	NotShareGroup Reason = " is not a share group."
	// SourceUnreachable is a status 400 of POST /follow.
	SourceUnreachable Reason = " cannot reach the source"
)

// In reports whether a broker's error message gives this reason.
func (r Reason) In(message string) bool { return strings.Contains(message, string(r)) }
