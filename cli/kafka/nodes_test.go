package kafka

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// oldController serves only version 0 of UpdateFeatures, which has no field for a dry run.
type oldController struct{}

func (oldController) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() != kmsg.ApiVersions.Int16() {
		return nil, errors.New("the change was sent")
	}
	return &kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.UpdateFeatures.Int16()}}}, nil
}

func TestDryRunIsNotSentToAnOldCluster(t *testing.T) {
	c := &call{command: "upgrade", options: &options{values: map[string][]string{"feature": {"group.version=1"}, "dry-run": nil}}}
	if err := updateFeatures(t.Context(), c, oldController{}); !errors.Is(err, kerr.UnsupportedVersion) {
		t.Error(err)
	}
}
