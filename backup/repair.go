package backup

import (
	"context"
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

// serveRepair responds when the keys are marked.
func (s *Service) serveRepair(r *http.Request) (any, error) {
	if err := s.repair(r.Context(), r.URL.Query().Get("topic")); err != nil {
		return nil, rpc.Errorf(kerr.PolicyViolation, "%v", err) // the status is 409, whatever the cause
	}
	return nil, nil
}

// repair has the leaders of a tiered topic look for changed bytes among the records that their disks still have. No listing shows such
// damage, and no consumer meets it before local retention has deleted the intact copy.
func (s *Service) repair(ctx context.Context, name string) error {
	img := s.o.Cluster.Image()
	if err := whyReadOnly(img.Backup()); err != nil {
		return err
	}
	var ids []metadata.PartitionID
	topic := img.Topic(name)
	for id, key := range img.Tiers() {
		if topic != nil && id.Topic == topic.ID && key.Tiered {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return fmt.Errorf("there is no tiered topic %q", name)
	}
	return overlap.UntilError(ctx, readers, ids, func(ctx context.Context, id metadata.PartitionID) error {
		return s.changeKey(ctx, id, func(_ *metadata.Image, key metadata.Tier) (metadata.Tier, bool) {
			key.Damaged, key.ReadBack = true, true
			return key, key.Tiered && key.Start < key.End
		})
	})
}
