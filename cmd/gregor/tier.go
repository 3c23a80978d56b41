package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cmd/cli"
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
	cmd.AddCommand(newTierList(), newTierCheck(), newTierTakeOver())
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
		if !p.Records {
			fmt.Fprintln(cmd.ErrOrStderr(), withoutRecords)
		}
		switch {
		case err != nil:
			return err
		case len(findings) > 0:
			return errors.New("the bucket lacks records; after gregor tier take-over, a running cluster copies the missing records of backed-up topics again")
		}
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "Nothing is missing or damaged in %d partitions.\n", len(p.Contents(topic)))
		return err
	})
	cmd.Flags().BoolVar(&records, "records", false, "also download all records and verify their checksums")
	return cmd
}

const takeOverTimeout = time.Minute

func newTierTakeOver() *cobra.Command {
	var address, properties string
	var newBucket bool
	cmd := &cobra.Command{
		Use: "take-over", Short: "Make a running cluster the one that writes to its bucket", Args: cobra.NoArgs,
		Long: `The cluster continues after the newest restore point in the bucket, whichever
cluster wrote it. Any other cluster then stops writing to the bucket. A drill
becomes an ordinary cluster. The cluster first verifies its objects, and copies
each backed-up partition again of which the bucket lacks one.

After the loss of the bucket, --new-bucket starts the backup in an empty one.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			props, err := newSession().LoadWithLogin(properties)
			if err != nil {
				return fmt.Errorf("--config: %w", err)
			}
			web, err := cli.NewWeb(address, props)
			if err != nil {
				return fmt.Errorf("--http or --config: %w", err)
			}
			if web.LogsIn() && web.Exposed() {
				fmt.Fprintf(cmd.ErrOrStderr(), "warning: your password goes to %s without TLS\n", web.Host())
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), takeOverTimeout)
			defer cancel()
			path := "/tier/take-over"
			if newBucket {
				path += "?new-bucket=true"
			}
			if err := web.Do(ctx, http.MethodPost, path, nil, nil); err != nil {
				return fmt.Errorf("the broker at %s (--http): %s", web.Host(), quotedIfOdd(err.Error()))
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), "The cluster takes the bucket over with its next restore point.")
			return err
		},
	}
	cmd.Flags().StringVar(&address, "http", "localhost:9644", "the http.address of a broker, as host:port or URL")
	cmd.Flags().BoolVar(&newBucket, "new-bucket", false, "accept a bucket that the cluster has never written to, because the former one is lost")
	cmd.Flags().StringVar(&properties, "config", "", "a file with Kafka client properties, whose sasl.jaas.config has your credentials")
	return cmd
}
