package requests

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/aclcheck"
	"github.com/gregor-broker/gregor/admin/outcome"
)

const aclVersion = 3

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
func FindACLs(ctx context.Context, c Client, kind kmsg.ACLResourceType, name string, pattern kmsg.ACLResourcePatternType) ([]kmsg.DescribeACLsResponseResource, error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.Version, req.ResourceType, req.ResourcePatternType = aclVersion, kind, pattern
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	if kind != kmsg.ACLResourceTypeAny {
		req.ResourceName = &name
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	return resp.Resources, result(c, resp.ErrorCode, resp.ErrorMessage)
}

// AllACLs returns the ACLs of all resources.
func AllACLs(ctx context.Context, c Client) (acls []ACL, _ error) {
	resources, err := FindACLs(ctx, c, kmsg.ACLResourceTypeAny, "", kmsg.ACLResourcePatternTypeAny)
	for _, r := range resources {
		for _, a := range r.ACLs {
			acls = append(acls, ACL{
				ResourceType: r.ResourceType, ResourceName: r.ResourceName, ResourcePatternType: r.ResourcePatternType,
				Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.PermissionType,
			})
		}
	}
	return acls, err
}

// AddACLs returns the result of each ACL, and the first error. There are no results if the whole request has failed.
func AddACLs(ctx context.Context, c Client, acls []ACL) (results []error, _ error) {
	req := kmsg.NewPtrCreateACLsRequest()
	req.Version, req.Creations = aclVersion, acls
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	if len(resp.Results) != len(acls) {
		return nil, outcome.ErrNoResponse
	}
	for _, r := range resp.Results {
		results = append(results, result(c, r.ErrorCode, r.ErrorMessage))
	}
	return results, cmp.Or(results...)
}

// RemoveACLs returns the filters that have deleted something, and the first error. A filter with the permission "any" matches all
// principals and hosts.
func RemoveACLs(ctx context.Context, c Client, filters []ACL) (matched []ACL, _ error) {
	req := kmsg.NewPtrDeleteACLsRequest()
	req.Version = aclVersion
	for _, acl := range filters {
		f := kmsg.NewDeleteACLsRequestFilter()
		f.ResourceType, f.ResourceName, f.ResourcePatternType = acl.ResourceType, &acl.ResourceName, acl.ResourcePatternType
		f.Operation, f.PermissionType = acl.Operation, acl.PermissionType
		if acl.PermissionType != kmsg.ACLPermissionTypeAny {
			f.Principal, f.Host = &acl.Principal, &acl.Host
		}
		req.Filters = append(req.Filters, f)
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	if len(resp.Results) != len(filters) {
		return nil, outcome.ErrNoResponse
	}
	for i, r := range resp.Results {
		if r.ErrorCode == 0 && len(r.MatchingACLs) > 0 {
			matched = append(matched, filters[i])
		}
		err = cmp.Or(err, result(c, r.ErrorCode, r.ErrorMessage))
	}
	return matched, err
}
