package short

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
)

func newGroupAlter(f *flags) *cobra.Command {
	var set, remove []string
	var dry bool
	cmd := &cobra.Command{
		Use:        "alter GROUP...",
		SuggestFor: []string{"update", "edit", "set", "config"},
		Short:      "Change the settings of groups, also before their first member joins",
		Example: `  gregor group alter workers -c share.auto.offset.reset=earliest -c share.record.lock.duration.ms=1m
  gregor group alter clerks --delete-config consumer.session.timeout.ms`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			configs, err := configChanges(set, remove)
			if err != nil {
				return err
			}
			if len(configs) == 0 {
				return errors.New("name a change with -c key=value or --delete-config key")
			}
			names = slices.Compact(slices.Sorted(slices.Values(names)))
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				steps := make([]alterStep, len(names))
				for i, name := range names {
					if steps[i], err = groupResource.configStep(ctx, admin, name, configs); err != nil {
						return of(name, err)
					}
				}
				if err := f.alter(cmd, groupResource, steps, dry); err != nil {
					return err
				}
				described := admin.DescribeReadingGroups(ctx, names)
				for _, name := range names {
					if errors.Is(described[name].Err, kerr.GroupIDNotFound) {
						fmt.Fprintf(f.session.Err, "there is no group %s yet; it will start with these settings\n", name)
					}
				}
				return nil
			})
		},
	}
	cmd.Flags().StringArrayVarP(&set, "group-config", "c", nil, "a setting of the group, as key=value; may be repeated")
	cmd.Flags().StringSliceVar(&remove, "delete-config", nil, "a setting that returns to the broker's default; may be repeated")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "only validate and show the changes")
	return cmd
}

// ownSettings returns the settings that differ from the broker's defaults, by group. It leaves out the groups whose settings the user may
// not describe, and is empty for a broker that has no group settings.
func ownSettings(ctx context.Context, admin *cli.Admin, groups []*cli.Group) map[string]map[string]string {
	names := make([]string, len(groups))
	for i, g := range groups {
		names[i] = g.ID
	}
	described, _ := requests.SettingsQuery{Kind: groupResource.code}.Describe(ctx, admin, names...) // the members are still worth showing
	own := map[string]map[string]string{}
	for name, settings := range described {
		own[name] = map[string]string{}
		for _, s := range settings.Value {
			if s.Source == kmsg.ConfigSourceGroupConfig {
				own[name][s.Name] = valueOf(s)
			}
		}
	}
	return own
}
