package short

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
)

func newGroupDelete(f *flags) *cobra.Command {
	return &cobra.Command{
		Use:        "delete GROUP...",
		SuggestFor: []string{"remove", "rm"},
		Short:      "Delete inactive groups with their offsets",
		Args:       cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			names = slices.Compact(slices.Sorted(slices.Values(names)))
			var failed []error
			err := f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				admin.AwaitCoordinators(ctx, names)
				results := requests.DeleteGroups(ctx, admin, names...)
				for _, name := range names {
					switch result := results[name]; {
					case !result.Value:
						failed = append(failed, fmt.Errorf("%s: the deletion was not confirmed: %w", name, result.Err))
					case errors.Is(result.Err, kerr.GroupIDNotFound):
						failed = append(failed, fmt.Errorf("there is no group %s", name))
					case errors.Is(result.Err, kerr.NonEmptyGroup):
						failed = append(failed, fmt.Errorf("%s has members: stop them first", name))
					case result.Err != nil:
						failed = append(failed, fmt.Errorf("%s: %w", name, result.Err))
					}
				}
				return nil
			})
			return errors.Join(append(failed, err)...)
		},
	}
}
