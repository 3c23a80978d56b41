package firstacls

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/metadata"
)

// Read is Parse, and warns of the ACLs that can match no request. If ACLs are enforced, such a Deny is an error, because access would be
// wider than its author intends.
func Read(text string, enforced bool, warn func(string)) ([]metadata.ACL, error) {
	acls, err := Parse(text)
	for _, acl := range acls {
		switch why := whyNothingMatches(acl); {
		case why == "":
		case acl.Permission == metadata.ACLDeny && enforced:
			return nil, fmt.Errorf("the ACL for %q on %q would deny nothing: %s", acl.Principal, acl.Name, why)
		default:
			warn(fmt.Sprintf("the ACL for %q on %q matches no request: %s", acl.Principal, acl.Name, why))
		}
	}
	return acls, err
}

func whyNothingMatches(acl metadata.ACL) string {
	kind, name, _ := strings.Cut(acl.Principal, ":")
	// Parse takes all surplus words for a part of the principal. In a distinguished name, they may be just that.
	var surplus string
	if at := strings.LastIndexByte(name, ' '); at >= 0 && !strings.Contains(name, "=") {
		surplus = strings.TrimSuffix(name[at+1:], ",")
	}
	_, notAnAddress := netip.ParseAddr(surplus)
	switch {
	case kind != "User" && strings.EqualFold(kind, "User"):
		return "a principal begins with User: in just this spelling"
	case strings.Contains(name, ",User:"):
		return "write one ACL for each user"
	case strings.EqualFold(surplus, "Idempotent"):
		return "write the operation as IdempotentWrite"
	case surplus != "" && byName(surplus, new(acl.Operation)):
		return "write one ACL for each operation"
	case surplus == "*" || notAnAddress == nil:
		return "this setting takes no host, so use gregor kafka-acls"
	case auth.MisspeltName(name):
		return "write a certificate's name as the audit log does, without quotes or blanks between its parts"
	case acl.Type == metadata.ACLTopic && !mayNameTopics(acl):
		return "no topic can have this name; write one ACL for each topic, and a prefix as Topic:PREFIXED:orders-"
	}
	return ""
}

func mayNameTopics(acl metadata.ACL) bool {
	// The ACLs of the schema registry's subjects are those of topics with a slash.
	topic, _, _ := strings.Cut(acl.Name, "/")
	if acl.Pattern == metadata.ACLPatternPrefixed {
		return metadata.ValidTopicName(topic) || metadata.ValidTopicName(topic+"x")
	}
	return topic == "*" || metadata.ValidTopicName(topic)
}
