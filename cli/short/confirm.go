package short

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli"
)

// confirmChange shows a change that cannot be undone, and asks whether to make it, as in "Remove 3 replicas?". It asks only a person,
// because a script's standard input may stay open or be meant for another command.
func (f *flags) confirmChange(ctx context.Context, verb, objects string, details *table) error {
	if !f.session.Interactive() {
		return fmt.Errorf("this would %s %s, and nothing was changed; add --yes to %[1]s them", strings.ToLower(verb), objects)
	}
	if err := details.write(f.session.Err); err != nil {
		return err
	}
	fmt.Fprintf(f.session.Err, "%s %s? [y/N] ", verb, objects)
	var line string
	err := cli.Until(ctx, func() (err error) {
		line, err = bufio.NewReader(f.session.In).ReadString('\n')
		return err
	})
	if err != nil || !slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(line))) {
		return errors.New("nothing was changed")
	}
	return nil
}

// confirmOnTerminal is confirmChange for the commands that scripts run without --yes.
func (f *flags) confirmOnTerminal(ctx context.Context, verb, objects string, details *table) error {
	if !f.session.Interactive() {
		return nil
	}
	return f.confirmChange(ctx, verb, objects, details)
}

func addYesFlag(cmd *cobra.Command, confirmed *bool) {
	cmd.Flags().BoolVarP(confirmed, "yes", "y", false, "do not ask for confirmation")
}

func (f *flags) noteDryRun() { fmt.Fprintln(f.session.Err, "dry run: nothing was changed") }
