package short

import (
	"context"
	"errors"
	"io"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

// topicDeletion is what gregor topic delete does.
type topicDeletion struct {
	*flags
	dryRun, confirmed bool
}

func newTopicDelete(f *flags) *cobra.Command {
	d := &topicDeletion{flags: f}
	cmd := &cobra.Command{
		Use:        "delete TOPIC...",
		SuggestFor: []string{"remove", "rm"},
		Short:      "Delete topics with all their records",
		Args:       cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				if d.dryRun || !d.confirmed && f.session.Interactive() {
					if err := d.preview(ctx, admin, names, cmd.OutOrStdout()); err != nil || d.dryRun {
						return err
					}
				}
				changes, err := requests.DeleteTopics(ctx, admin, f.timeout, names...)
				failed := []error{err}
				for _, t := range changes {
					if t.Err != nil {
						failed = append(failed, of(t.Name, t.Err))
					}
				}
				return errors.Join(failed...)
			})
		},
	}
	cmd.Flags().BoolVar(&d.dryRun, "dry-run", false, "only show the topics; permissions and topic rules are not checked")
	addYesFlag(cmd, &d.confirmed)
	return cmd
}

// preview prints the topics in a dry run, and otherwise asks for confirmation.
func (d *topicDeletion) preview(ctx context.Context, admin *cli.Admin, names []string, out io.Writer) error {
	found, err := admin.ListTopicsWithInternal(ctx, names...)
	if err != nil {
		return err
	}
	for _, t := range found.Sorted() {
		if t.Err != nil {
			return of(t.Topic, t.Err)
		}
	}
	// The count has a client of its own, so that a partition without a leader does not fail the deletion of its topic.
	counting := cli.NewAdmin(admin.Wire())
	counting.SetRequestTimeout(d.timeout)
	rows, lines, err := topicRows(ctx, counting, found.Sorted())
	if err != nil {
		return err
	}
	if d.dryRun {
		defer d.noteDryRun()
		return d.print(out, rows, lines)
	}
	return d.confirmChange(ctx, "Delete", text.Count(len(rows), "topic"), lines)
}
