package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
)

// DeleteAcls (31), versions 1 to 3 (KIP-140, KIP-290). v2 is flexible. Without
// an authorizer every deletion fails.
func deleteACLs(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.DeleteACLsRequest)
	filters := make([]metadata.ACLFilter, 0, len(req.Filters))
	for _, f := range req.Filters {
		filters = append(filters, metadata.ACLFilter{
			Type: metadata.ACLResourceType(f.ResourceType), Name: f.ResourceName, Pattern: metadata.ACLPattern(f.ResourcePatternType),
			Principal: f.Principal, Host: f.Host,
			Operation: metadata.ACLOperation(f.Operation), Permission: metadata.ACLPermission(f.PermissionType),
		})
	}
	deletions := make([]metadata.ACLDeletion, len(filters))
	err := error(kerr.SecurityDisabled)
	text := noAuthorizer + "."
	if b.Access != nil {
		ctx, cancel := r.withTimeout(0)
		defer cancel()
		deletions, err = b.Cluster.DeleteACLs(ctx, filters)
		text = ""
	}
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	for i := range filters {
		result := kmsg.NewDeleteACLsResponseResult()
		if err != nil {
			result.ErrorCode, result.ErrorMessage = failure(err, text)
		} else {
			result.ErrorCode, result.ErrorMessage = failure(deletions[i].Err, deletions[i].Message)
			for _, a := range deletions[i].Deleted {
				result.MatchingACLs = append(result.MatchingACLs, deletedACL(a))
			}
		}
		resp.Results = append(resp.Results, result)
	}
	return resp, nil
}

func deletedACL(a metadata.ACL) kmsg.DeleteACLsResponseResultMatchingACL {
	m := kmsg.NewDeleteACLsResponseResultMatchingACL()
	m.ResourceType, m.ResourceName = kmsg.ACLResourceType(a.Type), a.Name
	m.ResourcePatternType = kmsg.ACLResourcePatternType(a.Pattern)
	m.Principal, m.Host = a.Principal, a.Host
	m.Operation, m.PermissionType = kmsg.ACLOperation(a.Operation), kmsg.ACLPermissionType(a.Permission)
	return m
}
