package followhttp

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/link/follow"
)

// LinkStatus returns what a user may see of the link, or nil if there is none.
func (f Follow) LinkStatus(ctx context.Context, who auth.Requester) (*follow.Status, error) {
	if !f.MayWatch(who) {
		return nil, kerr.ClusterAuthorizationFailed
	}
	status, err := f.Service.Status(ctx)
	if status == nil || err != nil {
		return nil, err
	}
	return new(statusSeen(*status, f.Seen(who))), nil
}

// Strays returns the late writes that a user may read, and the reasons why some may be missing.
func (f Follow) Strays(ctx context.Context, who auth.Requester, link string) ([]follow.Stray, []follow.Trouble, error) {
	if !f.MayWatch(who) {
		return nil, nil, kerr.ClusterAuthorizationFailed
	}
	lateWrites, err := f.Service.Strays(ctx, link, follow.StraysRequest{Allowed: f.mayAccessLateWrites(who, false)})
	if err != nil {
		return nil, nil, err
	}
	return lateWrites.Records, problemsSeen(lateWrites.Troubles, f.Seen(who)), nil
}
