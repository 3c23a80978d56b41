package doctor

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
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

// messageOf returns what the last error's message adds to the summary, with the limit that the client has exceeded.
func (e *exam) messageOf(s *incidentSum, a advice) string {
	message := strings.TrimPrefix(s.detail, s.Kind+": ")
	if message == "" || a.cure != otherErrors && message == genericMessages()[s.Kind] {
		return ""
	}
	limit := func(setting string) int64 { return e.Config.Duration(setting).Milliseconds() }
	switch {
	case s.Kind == "INVALID_SESSION_TIMEOUT" && e.MayDescribeBrokerConfigs(e.who):
		return fmt.Sprintf("%s, and the brokers allow %d to %d", message, limit("group.min.session.timeout.ms"), limit("group.max.session.timeout.ms"))
	case s.Kind == "INVALID_TRANSACTION_TIMEOUT" && e.MayDescribeBrokerConfigs(e.who):
		return fmt.Sprintf("%s, and the brokers allow up to %d", message, limit("transaction.max.timeout.ms"))
	}
	return message
}

// missingACL returns the cure that creates the ACL. It is nil unless the requests show the resource that the client needs.
func (s *incidentSum) missingACL() []diagnosis.Step {
	var resource, name, operation string
	switch {
	case s.Kind == "TOPIC_AUTHORIZATION_FAILED" && slices.Contains(s.requests, "Produce"):
		resource, name, operation = "topic", s.Topic, "write"
	case s.Kind == "TOPIC_AUTHORIZATION_FAILED" && slices.Contains(s.requests, "Fetch"):
		resource, name, operation = "topic", s.Topic, "read"
	case s.Kind == "TOPIC_AUTHORIZATION_FAILED" && slices.Contains(s.requests, "Metadata"): // producers and consumers both begin with it
		resource, name = "topic", s.Topic
	case s.Kind == "GROUP_AUTHORIZATION_FAILED" && !slices.ContainsFunc(s.requests, isAdminRequest):
		resource, name, operation = "group", s.Group, "read"
	case s.Kind == "TRANSACTIONAL_ID_AUTHORIZATION_FAILED" && !slices.ContainsFunc(s.requests, isAdminRequest):
		resource, name, operation = "transactional-id", s.TransactionalID, "write"
	}
	// The denied client has chosen the name, so the command must not take it for a pattern.
	if name == "" || name == clients.Hidden || s.Principal == "" || strings.Contains(name+s.Principal, "*") {
		return nil
	}
	allow := func(text, operation string) diagnosis.Step {
		return diagnosis.Step{Text: text, Command: new(command("acl create", s.Principal, "--"+resource+"="+quoted(name), "--operation", operation))}
	}
	if operation == "" {
		return []diagnosis.Step{
			allow("If the client is a producer that should have access, and no ACL denies it, run:", "write"),
			allow("If it is a consumer, run:", "read"),
		}
	}
	return []diagnosis.Step{allow("If the client should have access, and no ACL denies it, run:", operation)}
}
