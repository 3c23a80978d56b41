package main

import (
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli/short"
	"github.com/gregor-broker/gregor/internal/timeleft"
)

// These commands of gregor tier need a running cluster.

const (
	takeOverTimeout = time.Minute
	backupTimeout   = 10 * time.Minute
)

func newTierBackup() *cobra.Command {
	var post func(path string, result any) error
	var verify bool
	cmd := &cobra.Command{
		Use: "backup", Short: "Make a running cluster write a restore point now", Args: cobra.NoArgs,
		Annotations: map[string]string{short.AwaitsBackup: "true"},
		Long: `The command returns when the bucket has a restore point with all records that
were committed before the command began. It fails if the restore point lacks the
records, or has an older state of some partitions. With --verify, the records of
the tiered topics are enough.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var written struct {
				Name    string              `json:"name"`
				Time    time.Time           `json:"time"`
				Records bool                `json:"records"`
				Behind  int                 `json:"behind"`
				Uploads *timeleft.Operation `json:"uploads"`
			}
			if err := post(fmt.Sprint("/tier/backup?verify=", verify), &written); err != nil {
				return err
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "Wrote the restore point %s of %s.\n", quotedIfOdd(written.Name), timeOfPoint(written.Time))
			if verify {
				fmt.Fprintln(cmd.OutOrStdout(), "The backup coordinator now verifies the bucket, and logs what is missing.")
			}
			if written.Uploads != nil {
				fmt.Fprintf(cmd.ErrOrStderr(), "The brokers are uploading older records: %v.\n", written.Uploads)
			}
			switch {
			case !written.Records && !verify:
				return errors.New("the restore point has records only of tiered topics; to back up all records, set remote.backup.enable=true")
			case written.Behind > 0:
				return fmt.Errorf("the restore point has an older state of %d partitions; gregor tier ls --point %s says why", written.Behind, quotedIfOdd(written.Name))
			}
			return err
		},
	}
	post = short.Poster(newSession(), cmd, backupTimeout)
	cmd.Flags().BoolVar(&verify, "verify", false, "then clean the bucket up, look for missing objects, and copy their records again")
	return cmd
}

func newTierRepair() *cobra.Command {
	var post func(path string, result any) error
	cmd := &cobra.Command{
		Use: "repair TOPIC", Short: "Make a running cluster replace the damaged objects of a tiered topic", Args: cobra.ExactArgs(1),
		Long: `The leaders download the records that their disks still have, and copy them again
from the first damaged object on. Local retention and the copy of new records
wait meanwhile. The command does not wait for the repair.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := post("/tier/repair?topic="+url.QueryEscape(args[0]), nil); err != nil {
				return err
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "The leaders now verify the records that their disks still have, and log what they copy again.")
			return err
		},
	}
	post = short.Poster(newSession(), cmd, backupTimeout)
	return cmd
}

func newTierPause() *cobra.Command {
	return postingCommand("/tier/pause", "Writes to the bucket are paused. New records have no backup until you run gregor tier resume.", &cobra.Command{
		Use: "pause", Short: "Stop a running cluster's writes to its bucket, in order to move the bucket",
		Long: `The cluster uploads and deletes nothing until gregor tier resume, also after
restarts. Consumers still read tiered records. A copy of the bucket that begins
after this command has all objects that the cluster needs. See "Move to another
bucket" in docs/backup.md.`,
	})
}

func newTierResume() *cobra.Command {
	return postingCommand("/tier/resume", "The cluster writes to the bucket again.", &cobra.Command{
		Use: "resume", Short: "Let a running cluster write to its bucket again",
		Long: `The command ends gregor tier pause. It fails, and the pause continues, if the
bucket lacks an object that the cluster needs, or if the running brokers use
different buckets.`,
	})
}

// postingCommand completes a command without arguments, which calls a route and then prints a line.
func postingCommand(path, done string, cmd *cobra.Command) *cobra.Command {
	var post func(path string, result any) error
	cmd.Args, cmd.RunE = cobra.NoArgs, func(cmd *cobra.Command, _ []string) error {
		if err := post(path, nil); err != nil {
			return err
		}
		_, err := fmt.Fprintln(cmd.OutOrStdout(), done)
		return err
	}
	post = short.Poster(newSession(), cmd, backupTimeout)
	return cmd
}

func newTierTakeOver() *cobra.Command {
	var post func(path string, result any) error
	var newBucket bool
	cmd := &cobra.Command{
		Use: "take-over", Short: "Make a running cluster the one that writes to its bucket", Args: cobra.NoArgs,
		Long: `The cluster continues after the newest restore point in the bucket, whichever
cluster wrote it. Any other cluster then stops writing to the bucket. A drill
becomes an ordinary cluster. The cluster first verifies its objects, and copies
each backed-up partition again of which the bucket lacks one.

The command loads no records, and warns of those that the newest restore point
has and the cluster lacks.

After the loss of the bucket, --new-bucket starts the backup in an empty one. It
rejects a bucket to which a cluster with the same id has written.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			path := "/tier/take-over?warnings=true"
			if newBucket {
				path += "&new-bucket=true"
			}
			var done struct {
				Warnings []string `json:"warnings"`
			}
			if err := post(path, &done); err != nil {
				return err
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "The cluster takes the bucket over with its next restore point.")
			for _, warning := range done.Warnings {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", quotedIfOdd(warning))
			}
			return err
		},
	}
	post = short.Poster(newSession(), cmd, takeOverTimeout)
	cmd.Flags().BoolVar(&newBucket, "new-bucket", false, "accept a bucket that the cluster has never written to, because the former one is lost")
	return cmd
}
