package source

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
)

// ACLs returns all ACLs, sorted. It needs the DESCRIBE permission on the cluster.
func (s *Source) ACLs(ctx context.Context) ([]metadata.ACL, error) {
	return askAny(ctx, s, func(ctx context.Context, c *conn) ([]metadata.ACL, error) { return c.acls(ctx, nil) })
}

// acls asks for the entries of a principal, or of all for nil.
func (c *conn) acls(ctx context.Context, principal *string) (acls []metadata.ACL, _ error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.Principal = principal
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := ask[*kmsg.DescribeACLsResponse](ctx, c, req)
	switch {
	case err != nil:
		return nil, err
	case resp.ErrorCode == kerr.SecurityDisabled.Code:
		return nil, ErrNoAuthorizer
	case resp.ErrorCode != 0:
		return nil, explained(resp.ErrorCode, resp.ErrorMessage)
	}
	for _, r := range resp.Resources {
		if len(acls)+len(r.ACLs) > maxEntries {
			return nil, malformed(resp, "too many ACLs")
		}
		on := metadata.ACLResource{Type: metadata.ACLResourceType(r.ResourceType), Name: r.ResourceName, Pattern: metadata.ACLPattern(r.ResourcePatternType)}
		for _, a := range r.ACLs {
			acls = append(acls, metadata.ACL{ACLResource: on, ACLEntry: metadata.ACLEntry{
				Principal: a.Principal, Host: a.Host,
				Operation: metadata.ACLOperation(a.Operation), Permission: metadata.ACLPermission(a.PermissionType),
			}})
		}
	}
	slices.SortFunc(acls, metadata.ACL.Compare)
	return acls, nil
}

// Credentials returns each SCRAM user with each of its mechanisms, sorted by user. It needs DESCRIBE on the cluster.
func (s *Source) Credentials(ctx context.Context) ([]metadata.ScramID, error) {
	return askAny(ctx, s, func(ctx context.Context, c *conn) (credentials []metadata.ScramID, _ error) {
		// Kafka 4.4 never answers who lacks the right. ACLs need the same one, and there it does.
		if _, err := c.acls(ctx, new("User:")); errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return nil, err
		}
		resp, err := ask[*kmsg.DescribeUserSCRAMCredentialsResponse](ctx, c, kmsg.NewPtrDescribeUserSCRAMCredentialsRequest())
		if err != nil {
			return nil, err
		}
		if err := explained(resp.ErrorCode, resp.ErrorMessage); err != nil {
			return nil, err
		}
		for _, user := range resp.Results {
			if err := explained(user.ErrorCode, user.ErrorMessage); err != nil {
				return nil, err
			}
			if len(credentials)+len(user.CredentialInfos) > maxEntries {
				return nil, malformed(resp, "too many credentials")
			}
			for _, info := range user.CredentialInfos {
				credentials = append(credentials, metadata.ScramID{User: user.User, Mechanism: metadata.ScramMechanism(info.Mechanism)})
			}
		}
		slices.SortStableFunc(credentials, func(a, b metadata.ScramID) int { return cmp.Compare(a.User, b.User) })
		return credentials, nil
	})
}

// Quotas returns what would set all quotas. It needs DESCRIBE_CONFIGS on the cluster.
func (s *Source) Quotas(ctx context.Context) ([]metadata.QuotaAlteration, error) {
	return askAny(ctx, s, func(ctx context.Context, c *conn) (quotas []metadata.QuotaAlteration, _ error) {
		resp, err := ask[*kmsg.DescribeClientQuotasResponse](ctx, c, kmsg.NewPtrDescribeClientQuotasRequest())
		if err != nil {
			return nil, err
		}
		if err := explained(resp.ErrorCode, resp.ErrorMessage); err != nil {
			return nil, err
		}
		for _, entry := range resp.Entries {
			if len(quotas) == maxEntries || len(entry.Entity) > maxKeys || len(entry.Values) > maxKeys {
				return nil, malformed(resp, "too many quotas")
			}
			quotas = append(quotas, quotaOf(entry))
		}
		return quotas, nil
	})
}

func quotaOf(entry kmsg.DescribeClientQuotasResponseEntry) (q metadata.QuotaAlteration) {
	for _, part := range entry.Entity {
		q.Entity = append(q.Entity, metadata.QuotaPart{Type: part.Type, Name: part.Name})
	}
	for _, v := range entry.Values {
		if !math.IsInf(v.Value, 0) && !math.IsNaN(v.Value) { // such a quota limits nothing, and JSON cannot carry it
			q.Ops = append(q.Ops, metadata.QuotaOp{Key: v.Key, Value: v.Value})
		}
	}
	return q
}
