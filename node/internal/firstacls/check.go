package firstacls

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/aclcheck"
	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/metadata"
)

// Read is Parse, and warns of the ACLs that can match no request. If ACLs are enforced, such a Deny is an error, because access would be
// wider than its author intends.
func Read(text string, enforced, readsGroups bool, warn func(string)) ([]metadata.ACL, error) {
	acls, err := Parse(text)
	for _, acl := range acls {
		p := aclcheck.Check(kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceType(acl.Type), ResourceName: acl.Name, ResourcePatternType: kmsg.ACLResourcePatternType(acl.Pattern),
			Principal: acl.Principal, Host: acl.Host, Operation: kmsg.ACLOperation(acl.Operation),
		}, auth.MisspeltName, readsGroups)
		if advice := adviceOnSurplusWords(acl.Principal); advice != "" {
			p = aclcheck.Problem{Text: advice, Certain: true}
		}
		switch {
		case p.Text == "":
		case p.Certain && acl.Permission == metadata.ACLDeny && enforced:
			return nil, fmt.Errorf("the ACL for %q on %q would deny nothing: %s", acl.Principal, acl.Name, p.Text)
		case p.Certain:
			warn(fmt.Sprintf("the ACL for %q on %q matches no request: %s", acl.Principal, acl.Name, p.Text))
		default:
			warn(fmt.Sprintf("check the ACL for %q on %q: %s", acl.Principal, acl.Name, p.Text))
		}
	}
	return acls, err
}

// adviceOnSurplusWords finds the operations and hosts that Parse has taken for the end of the principal.
func adviceOnSurplusWords(principal string) string {
	_, surplus, _ := strings.Cut(principal[strings.LastIndexByte(principal, '=')+1:], " ")
	for word := range strings.FieldsSeq(strings.ReplaceAll(surplus, ",", " ")) {
		address, _, _ := strings.Cut(word, "/")
		switch _, notAnAddress := netip.ParseAddr(address); {
		case strings.EqualFold(word, "Idempotent"):
			return "write the operation as IdempotentWrite"
		case byName(word, new(metadata.ACLOperation)):
			return "write one ACL for each operation, or use gregor kafka-acls if " + word + " is part of the user's name"
		case word == "*" || notAnAddress == nil:
			return "this setting takes no host, so use gregor kafka-acls"
		}
	}
	return ""
}
