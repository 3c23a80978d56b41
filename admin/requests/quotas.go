package requests

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
)

var (
	// ClientQuotas are the quotas of users and client ids.
	ClientQuotas = []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate"}
	// IPQuotas are the quotas of addresses.
	IPQuotas = []string{"connection_creation_rate"}
)

type (
	// Entity is whom a quota is for.
	Entity = []EntityPart
	// EntityPart is a user, a client id or an address. Without a name it is the default of its type.
	EntityPart = kmsg.AlterClientQuotasRequestEntryEntity
	// QuotaChange sets or removes one quota.
	QuotaChange = kmsg.AlterClientQuotasRequestEntryOp
)

// Quota is one limit of an entity.
type Quota struct {
	Entity Entity
	Key    string
	Value  float64
}

// FindQuotas returns the quotas of an entity. Unless strict is set, it includes those of entities with further parts.
func FindQuotas(ctx context.Context, c Client, of Entity, strict bool) (quotas []Quota, _ error) {
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	req.Version, req.Strict = 1, strict
	for _, part := range of {
		component := kmsg.DescribeClientQuotasRequestComponent{EntityType: part.Type, MatchType: kmsg.QuotasMatchTypeExact, Match: part.Name}
		if part.Name == nil {
			component.MatchType = kmsg.QuotasMatchTypeDefault
		}
		req.Components = append(req.Components, component)
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, entry := range resp.Entries {
		var entity Entity
		for _, part := range entry.Entity {
			entity = append(entity, EntityPart{Type: part.Type, Name: part.Name})
		}
		for _, limit := range entry.Values {
			quotas = append(quotas, Quota{entity, limit.Key, limit.Value})
		}
	}
	return quotas, result(c, resp.ErrorCode, resp.ErrorMessage)
}

// AlterQuotas changes the quotas of one entity.
func AlterQuotas(ctx context.Context, c Client, of Entity, changes ...QuotaChange) error {
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Version, req.Entries = 1, []kmsg.AlterClientQuotasRequestEntry{{Entity: of, Ops: changes}}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return worded(c, err)
	}
	if len(resp.Entries) != 1 {
		return outcome.ErrNoResponse
	}
	return result(c, resp.Entries[0].ErrorCode, resp.Entries[0].ErrorMessage)
}
