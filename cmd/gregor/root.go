package main

import (
	"github.com/spf13/cobra"
)

func newRootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:           "gregor",
		Short:         "A Kafka broker in one binary",
		Long:          "gregor speaks the Kafka protocol: point existing clients at it.",
		Version:       buildVersion(),
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.SetVersionTemplate(versionLine())
	addGroup(root, "run", "Run a broker:", newStartCommand(), newDevCommand())
	addGroup(root, "node", "Prepare and maintain a node:",
		newConfigCommand(), newExportCommand(), newFormatCommand(), newHealthCommand(),
		newImportCommand(), newJournalCommand(), newMetadataCommand(), newRandomUUIDCommand(), newTierCommand())
	root.AddCommand(newDocsCommand(), newVersionCommand(), newChartCheckCommand(), newChartRestoreCommand())
	return root
}

// addGroup adds commands under a heading of the help.
func addGroup(root *cobra.Command, id, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: id, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = id
	}
	root.AddCommand(commands...)
}
