package short

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/cli/internal/schemas"
	"github.com/gregor-broker/gregor/internal/text"
)

// schemaDeletion is what gregor schema delete does to a subject.
type schemaDeletion struct {
	*registryFlag
	version                      int
	permanent, dryRun, confirmed bool
}

func newSchemaDelete(r *registryFlag) *cobra.Command {
	d := &schemaDeletion{registryFlag: r}
	cmd := &cobra.Command{
		Use: "delete SUBJECT", SuggestFor: []string{"remove", "rm"}, Args: cobra.ExactArgs(1),
		Short: "Delete a subject or one of its versions; records stay readable, unless you add --permanent",
		Example: `  gregor schema delete orders-value --version 3
  gregor schema delete orders-value --permanent --dry-run`,
		PreRunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "" || cmd.Flags().Changed("version") && d.version < 1 {
				return errors.New("name a subject, and with --version a number from 1 on")
			}
			return nil
		},
		RunE: r.run(d.run),
	}
	cmd.Flags().IntVar(&d.version, "version", schemas.AllVersions, "delete only this version")
	cmd.Flags().BoolVar(&d.permanent, "permanent", false, "also delete the schemas' ids, so that their records can no longer be decoded")
	cmd.Flags().BoolVar(&d.dryRun, "dry-run", false, "only show the versions")
	addYesFlag(cmd, &d.confirmed)
	return cmd
}

func (d *schemaDeletion) run(ctx context.Context, registry *schemas.Registry, out io.Writer, args []string) error {
	list, verb, confirm := registry.Versions, "Delete", d.confirmOnTerminal
	if d.permanent {
		list, verb, confirm = registry.VersionsWithDeleted, "Permanently delete", d.confirmChange
	}
	versions, err := list(ctx, args[0])
	if err != nil {
		return err
	}
	versions = slices.DeleteFunc(versions, func(s sr.SubjectSchema) bool { return d.version != schemas.AllVersions && s.Version != d.version })
	if len(versions) == 0 {
		return fmt.Errorf("%s has no version %d", args[0], d.version)
	}
	rows, lines := schemaRows(versions...)
	if d.dryRun {
		defer d.noteDryRun()
		return d.print(out, rows, lines)
	}
	if !d.confirmed {
		if err := confirm(ctx, verb, text.Count(len(versions), "version"), lines); err != nil {
			return err
		}
	}
	if err := registry.Delete(ctx, args[0], d.version, d.permanent); err != nil {
		return err
	}
	return d.print(out, rows, lines)
}
