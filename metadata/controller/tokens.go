package controller

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
)

// ChangeTokens makes, renews and ends delegation tokens. See metadata.ChangeTokens.
func (c *Controller) ChangeTokens(ctx context.Context, changes []metadata.TokenChange) ([]metadata.TokenResult, error) {
	return do(ctx, c, c.changeTokens(changes))
}

func (c *Controller) changeTokens(changes []metadata.TokenChange) operation[metadata.TokenResult] {
	op := operation[metadata.TokenResult]{
		name: opChangeTokens, args: changes, fault: func(r *metadata.TokenResult) *error { return &r.Err },
		decide: func(img *metadata.Image, _ bool) ([]metadata.TokenResult, []metadata.Plan) {
			return metadata.ChangeTokens(img, changes)
		},
	}
	if slices.ContainsFunc(changes, func(c metadata.TokenChange) bool { return c.Period > 0 }) {
		return op // a renewal that finds no token has failed
	}
	return op.removing(kerr.DelegationTokenNotFound, kerr.DelegationTokenExpired)
}
