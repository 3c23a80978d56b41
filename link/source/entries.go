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
	"github.com/gregor-broker/gregor/protocol"
)

// ACLs returns all ACLs, sorted. It needs the DESCRIBE permission on the cluster.
func (s *Source) ACLs(ctx context.Context) ([]metadata.ACL, error) {
	return askAny(ctx, s, func(ctx context.Context, c *conn) ([]metadata.ACL, error) { return c.acls(ctx, nil) })
}

// acls asks for the entries of a principal, or of all for nil.
func (c *conn) acls(ctx context.Context, principal *string) (acls []metadata.ACL, rejection error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.Principal = principal
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	err := c.ask(ctx, req, func(w *protocol.WireReader) {
		rejection = explained(w)
		each(w, 5, func() {
			on := metadata.ACLResource{Type: metadata.ACLResourceType(w.Int8()), Name: w.Str(""), Pattern: metadata.ACLPattern(w.Int8())}
			each(w, 5, func() {
				acls = append(acls, metadata.ACL{ACLResource: on, ACLEntry: metadata.ACLEntry{
					Principal: w.Str(""), Host: w.Str(""),
					Operation: metadata.ACLOperation(w.Int8()), Permission: metadata.ACLPermission(w.Int8()),
				}})
				w.Require(len(acls) <= maxEntries)
			})
		})
	})
	if errors.Is(rejection, kerr.SecurityDisabled) {
		rejection = ErrNoAuthorizer
	}
	if err := cmp.Or(err, rejection); err != nil {
		return nil, err
	}
	slices.SortFunc(acls, metadata.ACL.Compare)
	return acls, nil
}

// Credentials returns each SCRAM user with each of its mechanisms, sorted by user. It needs DESCRIBE on the cluster.
func (s *Source) Credentials(ctx context.Context) ([]metadata.ScramID, error) {
	return askAny(ctx, s, func(ctx context.Context, c *conn) (credentials []metadata.ScramID, rejection error) {
		// Kafka 4.4 never answers who lacks the right. ACLs need the same one, and there it does.
		if _, err := c.acls(ctx, new("User:")); errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return nil, err
		}
		err := c.ask(ctx, kmsg.NewPtrDescribeUserSCRAMCredentialsRequest(), func(w *protocol.WireReader) {
			rejection = explained(w)
			each(w, 6, func() {
				name, err := w.Str(""), explained(w)
				each(w, 6, func() {
					credentials = append(credentials, metadata.ScramID{User: name, Mechanism: metadata.ScramMechanism(w.Int8())})
					w.Skip(4) // iterations
					w.Require(len(credentials) <= maxEntries)
				})
				rejection = cmp.Or(rejection, err)
			})
		})
		if err := cmp.Or(err, rejection); err != nil {
			return nil, err
		}
		slices.SortStableFunc(credentials, func(a, b metadata.ScramID) int { return cmp.Compare(a.User, b.User) })
		return credentials, nil
	})
}

// Quotas returns what would set all quotas. It needs DESCRIBE_CONFIGS on the cluster.
func (s *Source) Quotas(ctx context.Context) ([]metadata.QuotaAlteration, error) {
	return askAny(ctx, s, func(ctx context.Context, c *conn) (quotas []metadata.QuotaAlteration, rejection error) {
		err := c.ask(ctx, kmsg.NewPtrDescribeClientQuotasRequest(), func(w *protocol.WireReader) {
			rejection = explained(w)
			each(w, 3, func() {
				quotas = append(quotas, readQuota(w))
				w.Require(len(quotas) <= maxEntries)
			})
		})
		if err := cmp.Or(err, rejection); err != nil {
			return nil, err
		}
		return quotas, nil
	})
}

func readQuota(w *protocol.WireReader) (q metadata.QuotaAlteration) {
	each(w, 3, func() {
		part := metadata.QuotaPart{Type: w.Str("")}
		if name, null := w.NullableStr(""); !null {
			part.Name = &name
		}
		q.Entity = append(q.Entity, part)
		w.Require(len(q.Entity) <= maxKeys)
	})
	each(w, 10, func() {
		op := metadata.QuotaOp{Key: w.Str(""), Value: math.Float64frombits(uint64(w.Int64()))}
		if !math.IsInf(op.Value, 0) && !math.IsNaN(op.Value) { // such a quota limits nothing, and JSON cannot carry it
			q.Ops = append(q.Ops, op)
		}
		w.Require(len(q.Ops) <= maxKeys)
	})
	return q
}
