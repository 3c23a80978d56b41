package cli

import (
	"context"

	"github.com/gregor-broker/gregor/admin/requests"
)

// shareOffsetsPerRequest is lower than groupsPerRequest, because the coordinator asks other brokers about each partition.
const shareOffsetsPerRequest = 50

// DescribeShareGroups has a result for each id.
func (a *Admin) DescribeShareGroups(ctx context.Context, ids []string) requests.Results[*requests.ShareGroup] {
	return askInChunks(ids, groupsPerRequest, func(chunk []string) requests.Results[*requests.ShareGroup] {
		return requests.DescribeShareGroups(ctx, a, chunk...)
	})
}

// OffsetsOfShareGroups has a result for each id.
func (a *Admin) OffsetsOfShareGroups(ctx context.Context, ids []string) requests.Results[[]requests.Committed] {
	return askInChunks(ids, shareOffsetsPerRequest, func(chunk []string) requests.Results[[]requests.Committed] {
		return requests.OffsetsOfShareGroups(ctx, a, nil, chunk...)
	})
}
