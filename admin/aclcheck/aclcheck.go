// Package aclcheck finds ACLs that brokers store, as Kafka does, but that match no request. A Deny of that kind leaves its resource open.
// The console, kafka-acls and create.acls all use Check.
package aclcheck

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/usergroup"
)

// Problem says why an ACL matches nothing. It is zero for a sound ACL.
type Problem struct {
	Text string
	// Certain is false if the ACL is probably a mistake, but could be intended.
	Certain bool
}

// Check returns the worst problem of an ACL. misspelt is auth.MisspeltName, which is in a higher layer.
// readsGroups says that the brokers are known to read groups from tokens.
func Check(acl kmsg.CreateACLsRequestCreation, misspelt func(string) bool, readsGroups bool) Problem {
	all := []Problem{Principal(acl.Principal, misspelt, readsGroups), Host(acl.Host), resource(acl), operation(acl)}
	if i := slices.IndexFunc(all, func(p Problem) bool { return p.Certain }); i >= 0 {
		return all[i]
	}
	return cmp.Or(all...)
}

// Principal is the part of Check for the principal.
func Principal(principal string, misspelt func(string) bool, readsGroups bool) Problem {
	certain := func(why string) Problem {
		return Problem{fmt.Sprintf("%q matches no client: %s", principal, why), true}
	}
	likely := func(why string) Problem {
		return Problem{Text: fmt.Sprintf("%q probably matches no client: %s", principal, why)}
	}
	switch kind, name, _ := strings.Cut(principal, ":"); {
	case kind != "User" && kind != "Group":
		return certain("a principal begins with User: in just this spelling, or with Group:")
	case name == "" || name[0] == ' ':
		return certain("the name must follow " + kind + ": directly")
	case kind == "Group" && !readsGroups:
		return Problem{fmt.Sprintf("%q matches no client unless the brokers set %s", principal, usergroup.ClaimSetting), true}
	case kind == "Group" && name == "*":
		return certain("only User:* is a wildcard")
	case strings.Contains(name, ",Group:"):
		return certain("write one ACL for each group")
	case strings.Contains(name, ",User:"):
		return certain("write one ACL for each user")
	case kind == "User" && misspelt(name):
		return certain("write a certificate's name as the audit log does, without quotes or blanks between its parts")
	case strings.Contains(name, "User:"), strings.ContainsAny(name, ",;") && !strings.Contains(name, "="):
		return likely("write one ACL for each user")
	case name[0] == '"' || name[0] == '\'':
		return likely("the quotes are part of the name")
	case name != "ANONYMOUS" && strings.EqualFold(name, "ANONYMOUS"):
		return likely("a client that has not authenticated is User:ANONYMOUS")
	case name != "*" && strings.HasSuffix(name, "*"):
		return likely("only User:* is a wildcard")
	}
	return Problem{}
}

// Host is the part of Check for the host. Brokers check ranges themselves.
func Host(host string) Problem {
	switch address, err := netip.ParseAddr(host); {
	case address.IsUnspecified():
		return Problem{fmt.Sprintf("the host %q matches no client: * stands for all hosts", host), true}
	case err != nil && host != "*" && !strings.Contains(host, "/"):
		return Problem{fmt.Sprintf("the host %q matches no client: it has to be an IP address, a range or *", host), true}
	}
	return Problem{}
}

// topicOrSubject also matches the names by which ACLs refer to the schema registry's subjects.
var topicOrSubject = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^([a-zA-Z0-9._-]{1,249}$|_schemas/)`) })

func resource(acl kmsg.CreateACLsRequestCreation) Problem {
	const wildcards = "only the LITERAL name * is a wildcard, and a prefix is PREFIXED without a *"
	switch name := acl.ResourceName; {
	case name == "": // brokers reject it
	case name == "*" && acl.ResourcePatternType == kmsg.ACLResourcePatternTypeLiteral:
	case name == "*":
		return Problem{"the prefix * matches no resource: " + wildcards, true}
	case acl.ResourceType == kmsg.ACLResourceTypeTopic && !topicOrSubject().MatchString(name):
		return Problem{fmt.Sprintf("no topic can have the name %q: write one ACL for each topic; %s", name, wildcards), true}
	case strings.Contains(name, ",") && acl.ResourceType != kmsg.ACLResourceTypeUser: // a certificate's name has commas
		return Problem{Text: fmt.Sprintf("%q probably matches no resource: write one ACL for each name", name)}
	case strings.HasSuffix(name, "*"):
		return Problem{Text: fmt.Sprintf("%q probably matches no resource: %s", name, wildcards)}
	}
	return Problem{}
}

// operation is never certain: an Allow can imply Describe, and brokers check a few operations that Kafka's tool does not offer.
func operation(acl kmsg.CreateACLsRequestCreation) Problem {
	if acl.Operation == kmsg.ACLOperationAll || slices.Contains(Operations[acl.ResourceType], acl.Operation) {
		return Problem{}
	}
	return Problem{Text: fmt.Sprintf("%s is not among the operations of the resource type %s", OperationName(acl.Operation), acl.ResourceType)}
}

// Operations are the operations that there are on a resource, besides all.
var Operations = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
	kmsg.ACLResourceTypeTopic: {
		kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter,
		kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeGroup: {
		kmsg.ACLOperationRead, kmsg.ACLOperationDelete, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeCluster: {
		kmsg.ACLOperationCreate, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe, kmsg.ACLOperationClusterAction,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationIdempotentWrite,
	},
	kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe, TwoPhaseCommit},
	kmsg.ACLResourceTypeDelegationToken: {kmsg.ACLOperationDescribe},
	kmsg.ACLResourceTypeUser:            {kmsg.ACLOperationCreateTokens, kmsg.ACLOperationDescribeTokens},
}

// TwoPhaseCommit has no name in kmsg yet.
const TwoPhaseCommit kmsg.ACLOperation = 15

// OperationName is the operation's String, and also knows TwoPhaseCommit.
func OperationName(o kmsg.ACLOperation) string {
	if o == TwoPhaseCommit {
		return "TWO_PHASE_COMMIT"
	}
	return o.String()
}
