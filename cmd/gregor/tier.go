package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/remote"
)

func newTierCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "tier",
		Short: "Inspect and check the bucket of backups and tiered topics",
		Long: `ls and check read a restore point in the bucket, and need no running cluster. The
bucket is --from, or remote.storage.url of a node's configuration. See
docs/backup.md.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newTierTest(), newTierList(), newTierCheck(), newTierBackup(), newTierRepair(), newTierTakeOver())
	cmd.AddCommand(newTierPause(), newTierResume())
	return cmd
}

// pointCommand makes a command that works on the partitions of a restore point. The topic is empty for all topics.
func pointCommand(use, short string, run func(cmd *cobra.Command, p *node.RestorePoint, bucket remote.Store, topic string) error) *cobra.Command {
	var from, topic string
	var flags pointFlags
	cmd := nodeCommand(use, short, func(cmd *cobra.Command, v *config.Values) error {
		url := cmp.Or(from, v.String("remote.storage.url"))
		if url == "" {
			return errors.New("name the bucket with --from, or a configuration that has remote.storage.url")
		}
		point, bucket, err := flags.choose(cmd, url)
		if err != nil {
			return err
		}
		if topic != "" && point.Image().Topic(topic) == nil {
			return fmt.Errorf("the restore point of %s has no topic %q", timeOfPoint(point.Time), topic)
		}
		fmt.Fprintf(cmd.OutOrStdout(), "Restore point of %s\n", timeOfPoint(point.Time))
		for _, line := range point.PassedOver() {
			fmt.Fprintln(cmd.ErrOrStderr(), "passed over:", line)
		}
		return run(cmd, point, bucket, topic)
	})
	cmd.Flags().StringVar(&from, "from", "", "the URL of the bucket")
	cmd.Flags().StringVar(&topic, "topic", "", "only this topic")
	flags.register(cmd)
	return cmd
}

func newTierList() *cobra.Command {
	return pointCommand("ls", "List the offsets that the bucket has of each partition", func(cmd *cobra.Command, p *node.RestorePoint, _ remote.Store, topic string) error {
		w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 0, 2, ' ', 0)
		fmt.Fprintln(w, "TOPIC\tPARTITION\tKIND\tSTART\tCOPIED\tEND\tCOPIED BYTES\tBEHIND")
		leftOut := p.LeftOut()
		for _, c := range p.Contents(topic) {
			kind := "backed up"
			switch out := slices.Contains(leftOut, c.Topic); {
			case c.Tiered && out:
				kind = "tiered, new records left out"
			case c.Tiered:
				kind = "tiered"
			case out:
				kind = "left out"
			}
			fmt.Fprintf(w, "%s\t%d\t%s\t%d\t%d\t%d\t%d\t%s\n", quotedIfOdd(c.Topic), c.Partition, kind, c.Start, c.Copied, c.End, c.Bytes, quotedIfOdd(cmp.Or(c.Behind, "-")))
		}
		return w.Flush()
	})
}

func newTierCheck() *cobra.Command {
	var records bool
	cmd := pointCommand("check", "Look for missing and damaged objects", func(cmd *cobra.Command, p *node.RestorePoint, bucket remote.Store, topic string) error {
		findings, err := p.Check(cmd.Context(), bucket, topic, records)
		for _, line := range findings {
			fmt.Fprintln(cmd.OutOrStdout(), quotedIfOdd(line))
		}
		for _, c := range p.Contents(topic) {
			if c.Behind != "" {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", quotedIfOdd(fmt.Sprintf("%s-%d ends at offset %d: %s", c.Topic, c.Partition, c.End, c.Behind)))
			}
		}
		if err == nil && topic == "" {
			err = printUsage(cmd, p, bucket)
		}
		if !p.Records {
			fmt.Fprintln(cmd.ErrOrStderr(), withoutRecords)
		}
		switch {
		case err != nil:
			return err
		case len(findings) > 0:
			return errors.New("the bucket lacks records; after gregor tier backup --verify, a running cluster copies the missing records of backed-up topics again; " +
				"run gregor tier repair for a tiered topic now, while the disks may still have its records; " +
				"a restore or an undelete with --skip-missing brings back the intact records")
		}
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "Nothing is missing or damaged in %d partitions.\n", len(p.Contents(topic)))
		return err
	})
	cmd.Flags().BoolVar(&records, "records", false, "also download all records and verify their checksums")
	return cmd
}

// printUsage accounts for all bytes that the cluster has in the bucket.
func printUsage(cmd *cobra.Command, p *node.RestorePoint, bucket remote.Store) error {
	u, err := p.Usage(cmd.Context(), bucket)
	if err != nil {
		return err
	}
	for _, folder := range slices.Sorted(maps.Keys(u.UnknownIn)) {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: the restore point does not know %d bytes in %s\n", u.UnknownIn[folder], quotedIfOdd(folder))
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "The cluster has %d bytes in the bucket: %d are needed, %d expire with older restore points, and %d are unknown.\n",
		u.Needed+u.Expiring+u.Unknown, u.Needed, u.Expiring, u.Unknown)
	return err
}
