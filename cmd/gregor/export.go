package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/config/image"
	"github.com/gregor-broker/gregor/migrate/export"
)

// exportFlags are shared by gregor export and its two steps.
type exportFlags struct {
	configFlags
	options export.Options
	release string
	dryRun  bool
}

func newExportCommand() *cobra.Command {
	cmd := newExportStep(export.Single, (*exportFlags).registerOutput)
	cmd.Use = "export [server.properties] [--to DIR] [--dry-run]"
	cmd.Short = "Export the data and metadata of a stopped node for Apache Kafka"
	cmd.Long = `Builds the directories of Apache Kafka beside those of a stopped or killed node:
topics, records, groups, transactions, users, ACLs, quotas and settings, with a
server.properties. gregor's files stay unchanged, but gregor does not start again
until you discard the export. In a cluster of several nodes, run prepare on
every node, and then finish. docs/export.md has the steps.`
	cmd.Example = "  gregor export /etc/gregor/server.properties --dry-run"

	prepare := newExportStep(export.Prepare, (*exportFlags).registerOutput, (*exportFlags).registerReports)
	prepare.Use = "prepare [server.properties] --reports DIR"
	prepare.Short = "Clone the logs of a cluster's node, and write its report"
	prepare.Example = "  gregor export prepare /etc/gregor/server.properties --reports reports"

	finish := newExportStep(export.Finish, (*exportFlags).registerReports)
	finish.Use = "finish [server.properties] --reports DIR"
	finish.Short = "Complete the export of a cluster's node from the reports of all nodes"
	finish.Example = "  gregor export finish /etc/gregor/server.properties --reports reports --kafka 4.4"

	cmd.AddCommand(prepare, finish, newExportDiscard())
	return cmd
}

func newExportDiscard() *cobra.Command {
	var markerOnly bool
	cmd := nodeCommand("discard", "Remove a node's export, so that gregor can start again", func(cmd *cobra.Command, v *config.Values) error {
		o := export.Options{Config: v, Out: cmd.OutOrStdout()}
		if markerOnly {
			return export.RemoveMarker(o)
		}
		return export.Discard(o)
	})
	cmd.Long = `Removes the directories that gregor export has built, and the marker that keeps
gregor from starting. It rejects an export on which Kafka has run, because that
may be the live cluster: gregor import takes it over with all its records.
It cannot see copies of the export, so check that Kafka has not run on one.`
	cmd.Example = "  gregor export discard /etc/gregor/server.properties"
	cmd.Flags().BoolVar(&markerOnly, "marker-only", false, "remove only the marker, also if Kafka has run; gregor then lacks all that Kafka has written")
	return cmd
}

func newExportStep(step func(context.Context, export.Options) error, more ...func(*exportFlags, *cobra.Command)) *cobra.Command {
	var f exportFlags
	cmd := &cobra.Command{
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.resolve(file(args)); err != nil {
				return err
			}
			f.options.Out = cmd.OutOrStdout()
			if f.dryRun {
				return export.DryRun(cmd.Context(), f.options)
			}
			return step(cmd.Context(), f.options) // a signal may end the process at any point
		},
	}
	f.register(cmd)
	cmd.Flags().StringVar(&f.release, "kafka", export.NewestRelease, "the release of Apache Kafka that will run, from 3.9 on")
	cmd.Flags().Int32SliceVar(&f.options.Without, "without", nil, "the ids of lost nodes, which are left out")
	cmd.Flags().BoolVar(&f.options.Force, "force", false, "accept the risks that the export has named")
	for _, register := range more {
		register(&f, cmd)
	}
	return cmd
}

func (f *exportFlags) registerOutput(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&f.options.To, "to", nil, "the directory for Kafka; may be repeated, once for each of gregor's (default: beside gregor's, with the suffix -kafka)")
	cmd.Flags().BoolVar(&f.options.Copy, "copy", false, "copy all segments, and create no hard links")
	cmd.Flags().StringVar(&f.options.Metadata, "metadata", "", "a backup of the metadata or an etcd snapshot, in place of the node's own metadata")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only list obstacles and lost features; gregor may be running")
}

func (f *exportFlags) registerReports(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.options.Reports, "reports", "", "the directory with the reports of the nodes")
	_ = cmd.MarkFlagRequired("reports") // the flag exists
}

func (f *exportFlags) resolve(file string) (err error) {
	if f.options.Release, err = export.FindRelease(f.release); err != nil {
		return fmt.Errorf("--kafka: %w", err)
	}
	if f.options.Config, _, err = image.ReadConfig(file, f.overrides, os.Environ()); err != nil {
		return err
	}
	f.options.Written, err = writtenSettings(file, f.overrides, os.Environ())
	return err
}

// writtenSettings returns the settings with their placeholders. It leaves out unknown variables, which may be meant for other programs.
func writtenSettings(file string, overrides, environ []string) (written map[string]string, err error) {
	written = map[string]string{}
	if file != "" {
		if written, err = image.LoadProperties(file); err != nil {
			return nil, err
		}
	}
	for _, p := range image.Variables(environ) {
		if config.BrokerKeyFor(p.Key) != nil || strings.HasPrefix(p.Key, "config.providers.") {
			written[p.Key] = p.Value
		}
	}
	for _, o := range overrides {
		key, value, _ := strings.Cut(o, "=")
		written[strings.TrimSpace(key)] = value
	}
	return written, nil
}
