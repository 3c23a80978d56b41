package main

import (
	"fmt"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/node"
)

func newJournalCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "journal",
		Short: "Replay the journal of a broker that has crashed",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	replay := nodeCommand("replay", "Move the records of a stopped broker's journal into its partitions", replayJournals)
	replay.Long = `After a crash, the newest records may be only in the journal of a log directory.
A start replays the journal by itself. Run this command, as the node's user,
before you start an older release, or copy, move or read a partition's files.
It removes the journal, and the shutdown still counts as unclean.`
	replay.Example = "  gregor journal replay /etc/gregor/server.properties"
	cmd.AddCommand(replay)
	return cmd
}

func replayJournals(cmd *cobra.Command, v *config.Values) error {
	replayed, err := node.ReplayJournals(v, warningsTo(zerolog.SyncWriter(cmd.ErrOrStderr())))
	for _, dir := range replayed {
		if warning := ownerWarning(dir); warning != "" {
			fmt.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
		}
		if err == nil {
			fmt.Fprintln(cmd.OutOrStdout(), "Replayed and removed the journal of", dir)
		}
	}
	if err == nil && len(replayed) == 0 {
		fmt.Fprintln(cmd.OutOrStdout(), "There is no journal to replay.")
	}
	return err
}
