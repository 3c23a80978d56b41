package short

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/aclcheck"
	"github.com/gregor-broker/gregor/admin/requests"
)

// aclFlags describe the ACLs to create, or select existing ACLs.
type aclFlags struct {
	topics, groups, transactionalIDs []string
	onCluster, deny, literal         bool
	operationNames, hosts            []string
	role                             requests.Role

	// parse sets these fields.
	principals []string
	resources  []aclResource
	operations []kmsg.ACLOperation
}

type aclResource struct {
	kind    kmsg.ACLResourceType
	name    string
	pattern kmsg.ACLResourcePatternType
}

func resourceOf(acl requests.ACL) aclResource {
	return aclResource{acl.ResourceType, acl.ResourceName, acl.ResourcePatternType}
}

func (r aclResource) covers(other aclResource) bool {
	if r.pattern == kmsg.ACLResourcePatternTypePrefixed {
		return r.kind == other.kind && strings.HasPrefix(other.name, r.name)
	}
	return r == other || r.kind == other.kind && r.name == "*"
}

// checkWildcards rejects regular expressions and lists, with which a DENY would protect nothing.
func (r aclResource) checkWildcards() error {
	isPrefix := r.pattern == kmsg.ACLResourcePatternTypePrefixed
	switch {
	case isPrefix && r.name == ".":
		return errors.New("'.*' is no regular expression here, but the names that begin with a dot; write '*' for all names")
	case strings.Contains(r.name, "*") && (isPrefix || r.name != "*"):
		return fmt.Errorf("the name of a %s may have only one *, alone or at the end of a prefix", strings.ToLower(r.kind.String()))
	case r.kind == kmsg.ACLResourceTypeTopic && strings.Contains(r.name, ","):
		return fmt.Errorf("--topic %s: repeat the option for each topic", r.name)
	}
	return nil
}

func (a *aclFlags) addResourceFlags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVarP(&a.topics, "topic", "t", nil, "a topic, a prefix such as 'orders-*', or '*' for all; may be repeated")
	cmd.Flags().StringArrayVarP(&a.groups, "group", "g", nil, "a consumer group, in any form of --topic")
	cmd.Flags().StringArrayVar(&a.transactionalIDs, "transactional-id", nil, "a transactional id, in any form of --topic")
	cmd.Flags().BoolVar(&a.onCluster, "on-cluster", false, "the cluster as a resource")
	cmd.ValidArgsFunction = cobra.NoFileCompletions
}

func (a *aclFlags) addAllFlags(cmd *cobra.Command) {
	a.addResourceFlags(cmd)
	cmd.Flags().StringSliceVar(&a.operationNames, "operation", nil, "operations, such as read,describe or all")
	cmd.Flags().BoolVar(&a.role.Producer, "producer", false, "write, describe and create on topics, and write and describe on transactional ids")
	cmd.Flags().BoolVar(&a.role.Consumer, "consumer", false, "read and describe on topics, and read on groups")
	cmd.Flags().BoolVar(&a.deny, "deny", false, "ACLs that deny, instead of ACLs that allow")
	cmd.Flags().StringSliceVar(&a.hosts, "host", nil, "the IP addresses of the clients; by default all")
	for _, role := range []string{"producer", "consumer"} {
		cmd.MarkFlagsMutuallyExclusive(role, "operation")
		cmd.MarkFlagsMutuallyExclusive(role, "deny") // a denied describe would stop the other role too
	}
}

func (a *aclFlags) parse(cmd *cobra.Command, principals []string) error {
	// An empty variable in a script must not widen a command.
	if cmd.Flags().Changed("host") && len(a.hosts) == 0 || cmd.Flags().Changed("operation") && len(a.operationNames) == 0 ||
		slices.Contains(slices.Concat(principals, a.topics, a.groups, a.transactionalIDs), "") {
		return errors.New("a principal, a resource, a host or an operation is empty")
	}
	for _, name := range principals {
		if !strings.Contains(name, ":") {
			name = userPrefix + name
		}
		a.principals = append(a.principals, name)
	}
	a.addResources(kmsg.ACLResourceTypeTopic, a.topics...)
	a.addResources(kmsg.ACLResourceTypeGroup, a.groups...)
	a.addResources(kmsg.ACLResourceTypeTransactionalId, a.transactionalIDs...)
	if a.onCluster {
		a.addResources(kmsg.ACLResourceTypeCluster, "kafka-cluster")
	}
	for _, name := range a.operationNames {
		operation, err := requests.ParseOperation(strings.TrimSpace(name))
		if err != nil || operation == kmsg.ACLOperationAny {
			return fmt.Errorf("there is no operation %q; a topic, for example, has %s", name, operationsOn(kmsg.ACLResourceTypeTopic))
		}
		a.operations = append(a.operations, operation)
	}
	return nil
}

func (a *aclFlags) addResources(kind kmsg.ACLResourceType, names ...string) {
	for _, name := range names {
		resource := aclResource{kind, name, kmsg.ACLResourcePatternTypeLiteral}
		if prefix, ok := strings.CutSuffix(name, "*"); ok && prefix != "" && !a.literal {
			resource = aclResource{kind, prefix, kmsg.ACLResourcePatternTypePrefixed}
		}
		a.resources = append(a.resources, resource)
	}
}

func operationsOn(kind kmsg.ACLResourceType) string {
	var names []string
	for _, operation := range aclcheck.Operations[kind] {
		names = append(names, strings.ToLower(aclcheck.OperationName(operation)))
	}
	return strings.Join(names, ", ") + " and all"
}

func (a *aclFlags) namesOperations() bool { return len(a.operations) > 0 || a.role != requests.Role{} }

// operationsFor returns the chosen operations that exist for a type of resource.
func (a *aclFlags) operationsFor(kind kmsg.ACLResourceType) []kmsg.ACLOperation {
	return slices.DeleteFunc(slices.Concat(a.operations, a.role.Operations(kind)), func(o kmsg.ACLOperation) bool {
		return o != kmsg.ACLOperationAll && !slices.Contains(aclcheck.Operations[kind], o)
	})
}

func (a *aclFlags) permission() kmsg.ACLPermissionType {
	if a.deny {
		return kmsg.ACLPermissionTypeDeny
	}
	return kmsg.ACLPermissionTypeAllow
}

// checkCreation rejects flags of which a part would have no effect.
func (a *aclFlags) checkCreation() error {
	if len(a.resources) == 0 {
		return errors.New("name a resource with --topic, --group, --transactional-id or --on-cluster")
	}
	if !a.namesOperations() {
		return errors.New("name the operations with --producer, --consumer or --operation")
	}
	var used []kmsg.ACLOperation
	for _, r := range a.resources {
		if err := r.checkWildcards(); err != nil {
			return err
		}
		operations := a.operationsFor(r.kind)
		if len(operations) == 0 {
			return fmt.Errorf("none of these operations applies to the %s %s, which has %s", strings.ToLower(r.kind.String()), r.name, operationsOn(r.kind))
		}
		used = append(used, operations...)
	}
	for i, operation := range a.operations {
		if !slices.Contains(used, operation) {
			return fmt.Errorf("the operation %s applies to none of these resources", a.operationNames[i])
		}
	}
	return nil
}

// creations has an ACL for each combination.
func (a *aclFlags) creations() (acls []requests.ACL) {
	hosts := a.hosts
	if len(hosts) == 0 {
		hosts = []string{"*"}
	}
	for _, r := range a.resources {
		acl := requests.ACL{ResourceType: r.kind, ResourceName: r.name, ResourcePatternType: r.pattern, PermissionType: a.permission()}
		for _, acl.Operation = range a.operationsFor(r.kind) {
			for _, acl.Principal = range a.principals {
				for _, acl.Host = range hosts {
					acls = append(acls, acl)
				}
			}
		}
	}
	return acls
}

// concerns says that an ACL applies to the principals and resources, also through a wildcard or a prefix.
func (a *aclFlags) concerns(acl requests.ACL) bool {
	own := resourceOf(acl)
	overlaps := func(r aclResource) bool { return own.covers(r) || r.covers(own) }
	return (len(a.principals) == 0 || acl.Principal == userPrefix+"*" || slices.Contains(a.principals, acl.Principal)) &&
		(len(a.resources) == 0 || slices.ContainsFunc(a.resources, overlaps))
}

// names says that an ACL has exactly the given values. Its permission is not compared.
func (a *aclFlags) names(acl requests.ACL) bool {
	return (len(a.principals) == 0 || slices.Contains(a.principals, acl.Principal)) &&
		(len(a.resources) == 0 || slices.Contains(a.resources, resourceOf(acl))) &&
		(len(a.hosts) == 0 || slices.Contains(a.hosts, acl.Host)) &&
		(!a.namesOperations() || slices.Contains(slices.Concat(a.operations, a.role.Operations(acl.ResourceType)), acl.Operation))
}
