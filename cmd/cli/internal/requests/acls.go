package requests

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/aclcheck"
	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/internal/usergroup"
)

// ACL has one principal, host, operation and resource.
type ACL = kmsg.CreateACLsRequestCreation

// Role is what the options --producer and --consumer ask for.
type Role struct{ Producer, Idempotent, Consumer bool }

// Operations are those that the role needs on a type of resource.
func (r Role) Operations(kind kmsg.ACLResourceType) (out []kmsg.ACLOperation) {
	if r.Producer {
		switch kind {
		case kmsg.ACLResourceTypeTopic:
			out = append(out, kmsg.ACLOperationCreate, kmsg.ACLOperationDescribe, kmsg.ACLOperationWrite)
		case kmsg.ACLResourceTypeTransactionalId:
			out = append(out, kmsg.ACLOperationDescribe, kmsg.ACLOperationWrite)
		case kmsg.ACLResourceTypeCluster:
			if r.Idempotent {
				out = append(out, kmsg.ACLOperationIdempotentWrite)
			}
		}
	}
	if r.Consumer {
		switch kind {
		case kmsg.ACLResourceTypeTopic:
			out = append(out, kmsg.ACLOperationDescribe, kmsg.ACLOperationRead)
		case kmsg.ACLResourceTypeGroup:
			out = append(out, kmsg.ACLOperationRead)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// ParseOperation ignores case and underscores.
func ParseOperation(name string) (kmsg.ACLOperation, error) {
	if strings.EqualFold(strings.ReplaceAll(name, "_", ""), "TwoPhaseCommit") {
		return aclcheck.TwoPhaseCommit, nil
	}
	return kmsg.ParseACLOperation(name)
}

// FindACLs returns the ACLs of a resource. The type "any" stands for all resources.
func FindACLs(ctx context.Context, admin *cli.Admin, kind kmsg.ACLResourceType, name string, pattern kmsg.ACLResourcePatternType) ([]kmsg.DescribeACLsResponseResource, error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kind, pattern
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	if kind != kmsg.ACLResourceTypeAny {
		req.ResourceName = &name
	}
	resp, err := req.RequestWith(ctx, admin)
	if err != nil {
		return nil, err
	}
	return resp.Resources, cli.Refusal(resp.ErrorCode, resp.ErrorMessage)
}

// AddACLs returns the ACLs that the broker has accepted, and the first error.
func AddACLs(ctx context.Context, admin *cli.Admin, acls []ACL) (created []ACL, _ error) {
	req := kmsg.NewPtrCreateACLsRequest()
	req.Creations = acls
	resp, err := req.RequestWith(ctx, admin)
	if err != nil {
		return nil, err
	}
	if len(resp.Results) != len(acls) {
		return nil, cli.ErrUnanswered
	}
	for i, result := range resp.Results {
		if result.ErrorCode == 0 {
			created = append(created, acls[i])
		} else if err == nil {
			err = cli.Refusal(result.ErrorCode, result.ErrorMessage)
		}
	}
	return created, err
}

// RemoveACLs returns the filters that have deleted something, and the first error. A filter without a principal matches all principals
// and hosts.
func RemoveACLs(ctx context.Context, admin *cli.Admin, filters []ACL) (matched []ACL, _ error) {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, acl := range filters {
		f := kmsg.NewDeleteACLsRequestFilter()
		f.ResourceType, f.ResourceName, f.ResourcePatternType = acl.ResourceType, &acl.ResourceName, acl.ResourcePatternType
		f.Operation, f.PermissionType = acl.Operation, acl.PermissionType
		if acl.Principal != "" {
			f.Principal, f.Host = &acl.Principal, &acl.Host
		}
		req.Filters = append(req.Filters, f)
	}
	resp, err := req.RequestWith(ctx, admin)
	if err != nil {
		return nil, err
	}
	if len(resp.Results) != len(filters) {
		return nil, cli.ErrUnanswered
	}
	for i, result := range resp.Results {
		if result.ErrorCode == 0 && len(result.MatchingACLs) > 0 {
			matched = append(matched, filters[i])
		} else if err == nil {
			err = cli.Refusal(result.ErrorCode, result.ErrorMessage)
		}
	}
	return matched, err
}

// ACLProblems says why some of the ACLs may match no request. Each problem appears once.
func ACLProblems(ctx context.Context, admin *cli.Admin, acls []ACL) (problems []aclcheck.Problem) {
	namesGroup := slices.ContainsFunc(acls, func(acl ACL) bool { return strings.HasPrefix(acl.Principal, usergroup.Prefix) })
	groupsApply := namesGroup && readsGroups(ctx, admin)
	for _, acl := range acls {
		if p := aclcheck.Check(acl, auth.MisspeltName, groupsApply); p.Text != "" && !slices.Contains(problems, p) {
			problems = append(problems, p)
		}
	}
	return problems
}

// readsGroups asks a broker whether it reads groups from tokens. The result only decides on a warning, so an error counts as no.
func readsGroups(ctx context.Context, admin *cli.Admin) bool {
	cluster, err := admin.BrokerMetadata(ctx)
	if err != nil || len(cluster.Brokers) == 0 {
		return false
	}
	id := cluster.Brokers[0].NodeID
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(id))}}
	resp, err := req.RequestWith(ctx, admin.Broker(id))
	if err != nil || len(resp.Resources) == 0 {
		return false
	}
	return slices.ContainsFunc(resp.Resources[0].Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
		return strings.HasSuffix(c.Name, usergroup.ClaimSetting) && c.Value != nil && *c.Value != ""
	})
}
