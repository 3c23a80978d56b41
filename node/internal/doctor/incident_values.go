package doctor

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/clients"
)

// genericMessages has the text of each error that stands in for a missing message.
var genericMessages = sync.OnceValue(func() map[string]string {
	const codes = 256
	all := map[string]string{}
	for code := int16(1); code < codes; code++ {
		err := kerr.TypedErrorForCode(code)
		all[err.Message] = err.Description
	}
	return all
})

var rejectedTimestamp = regexp.MustCompile(`^Timestamp (-?\d+) `)

// messageOf returns what the last error's message adds to the summary, with the limit that the client has exceeded.
func (e *exam) messageOf(s *incidentSum, a advice) string {
	message := strings.TrimPrefix(s.detail, s.Kind+": ")
	if message == "" || a.summary != unexplained+s.Kind && message == genericMessages()[s.Kind] {
		return ""
	}
	limit := func(setting string) int64 { return e.Config.Duration(setting).Milliseconds() }
	switch timestamp := rejectedTimestamp.FindStringSubmatch(message); {
	case s.Kind == "INVALID_TIMESTAMP" && timestamp != nil:
		value, _ := strconv.ParseInt(timestamp[1], 10, 64) // the broker has printed it
		return explainTimestamp(value, e.Now().Add(-s.ago))
	case s.Kind == "INVALID_SESSION_TIMEOUT" && e.MayDescribeBrokerConfigs(e.who):
		return fmt.Sprintf("%s, and the brokers allow %d to %d", message, limit("group.min.session.timeout.ms"), limit("group.max.session.timeout.ms"))
	case s.Kind == "INVALID_TRANSACTION_TIMEOUT" && e.MayDescribeBrokerConfigs(e.who):
		return fmt.Sprintf("%s, and the brokers allow up to %d", message, limit("transaction.max.timeout.ms"))
	}
	return message
}

// explainTimestamp names the unit in which a rejected timestamp is a plausible time.
func explainTimestamp(value int64, received time.Time) string {
	const plausible = 10 * 365 * 24 * time.Hour
	for unit, meant := range map[string]time.Time{"seconds": time.Unix(value, 0), "microseconds": time.UnixMicro(value), "nanoseconds": time.Unix(0, value)} {
		if meant.Sub(received).Abs() < plausible {
			return fmt.Sprintf("the timestamp %d looks like %s", value, unit)
		}
	}
	return fmt.Sprintf("the timestamp %d is %s, and arrived at %s", value, time.UnixMilli(value).UTC().Format(time.RFC3339), received.UTC().Format(time.RFC3339))
}

// cureDenial has the command for the missing ACL. It is empty unless the requests show what the client needs.
func (s *incidentSum) cureDenial() string {
	var resource, name, operation string
	switch {
	case s.Kind == "TOPIC_AUTHORIZATION_FAILED" && slices.Contains(s.requests, "Produce"):
		resource, name, operation = "topic", s.Topic, "write"
	case s.Kind == "TOPIC_AUTHORIZATION_FAILED" && slices.Contains(s.requests, "Fetch"):
		resource, name, operation = "topic", s.Topic, "read"
	case s.Kind == "TOPIC_AUTHORIZATION_FAILED" && slices.Contains(s.requests, "Metadata"): // producers and consumers both begin with it
		resource, name, operation = "topic", s.Topic, "READ_OR_WRITE"
	case s.Kind == "GROUP_AUTHORIZATION_FAILED" && !slices.ContainsFunc(s.requests, isAdminRequest):
		resource, name, operation = "group", s.Group, "read"
	case s.Kind == "TRANSACTIONAL_ID_AUTHORIZATION_FAILED" && !slices.ContainsFunc(s.requests, isAdminRequest):
		resource, name, operation = "transactional-id", s.TransactionalID, "write"
	}
	// The denied client has chosen the name, so the command must not take it for a pattern.
	if name == "" || name == clients.Hidden || s.Principal == "" || strings.Contains(name+s.Principal, "*") {
		return ""
	}
	return fmt.Sprintf("If the client should have access, and no ACL denies it, run: gregor acl create --%s=%s --operation %s %s",
		resource, quoted(name), operation, argument(s.Principal))
}
