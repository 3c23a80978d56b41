package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli/internal/schemas"
)

var compatibilityLevels = []string{"NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"}

func newSchemaCompatibility(r *registryFlag) *cobra.Command {
	var level string
	var inherit, global bool
	cmd := &cobra.Command{
		Use: "compatibility SUBJECT|--global", SuggestFor: []string{"compatibility-level", "config"}, Args: cobra.MaximumNArgs(1),
		Short: "Show or set the compatibility level of a subject, or the global level",
		Example: `  gregor schema compatibility orders-value --level FULL
  gregor schema compatibility --global`,
		PreRunE: func(cmd *cobra.Command, args []string) error {
			level = strings.ToUpper(level)
			switch {
			case global == (len(args) == 1) || !global && args[0] == "": // an unset variable must not change all subjects
				return errors.New("name either a subject or --global")
			case cmd.Flags().Changed("level") && !slices.Contains(compatibilityLevels, level):
				return fmt.Errorf("--level %q: the levels are %s", level, strings.Join(compatibilityLevels, ", "))
			}
			return nil
		},
		RunE: r.run(func(ctx context.Context, registry *schemas.Registry, out io.Writer, args []string) (err error) {
			var shown struct {
				Subject   string `json:"subject,omitempty"`
				Level     string `json:"level"`
				Inherited bool   `json:"inherited"`
			}
			shown.Subject = cmp.Or(args...)
			if level != "" {
				err = registry.SetCompatibility(ctx, shown.Subject, level)
			} else if inherit {
				err = registry.InheritCompatibility(ctx, shown.Subject)
			}
			if err != nil {
				return err
			}
			if shown.Level, shown.Inherited, err = registry.Compatibility(ctx, shown.Subject); err != nil {
				return err
			}
			lines := &table{head: []string{"SUBJECT", "LEVEL", "INHERITED"}}
			lines.add(cmp.Or(shown.Subject, "(global)"), shown.Level, fmt.Sprint(shown.Inherited))
			return r.print(out, shown, lines)
		}),
	}
	cmd.Flags().StringVar(&level, "level", "", "the new level: "+strings.Join(compatibilityLevels, ", "))
	cmd.Flags().BoolVar(&inherit, "inherit", false, "delete the subject's own level and its other settings, so that the global ones apply")
	cmd.Flags().BoolVar(&global, "global", false, "the level of all subjects that have none of their own")
	cmd.MarkFlagsMutuallyExclusive("level", "inherit")
	cmd.MarkFlagsMutuallyExclusive("global", "inherit")
	return cmd
}
