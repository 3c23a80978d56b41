package short

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/backup"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/internal/timeleft"
)

func newTopicUndelete(f *flags) *cobra.Command {
	var as, at, point string
	var skipMissing bool
	cmd := &cobra.Command{
		Use:   "undelete TOPIC",
		Short: "Bring a deleted topic back from the backup",
		Long: "Creates a topic with the settings, records and offsets of the last restore point that has the deleted topic.\n" +
			"The command waits until the brokers have loaded the records, and shows the time left.",
		Example:           "  gregor topic undelete orders\n  gregor topic undelete orders --at 2026-12-24T17:30:00Z --as orders-before",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			req := map[string]any{"topic": args[0], "as": as}
			if at != "" {
				if _, ok := text.ParseTimeWithZone(at); !ok {
					return fmt.Errorf("--at %q is not a time with a zone, such as 2026-12-24T17:30:00Z", at)
				}
				req["at"] = text.NormalizeTime(at)
			}
			if point != "" {
				req["point"] = point
			}
			if skipMissing {
				req["skipMissing"] = true
			}
			return f.undelete(cmd, cmp.Or(as, args[0]), req)
		},
	}
	f.addHTTPFlag(cmd)
	cmd.Flags().StringVar(&as, "as", "", "give the new topic this name")
	cmd.Flags().StringVar(&at, "at", "", "use the last restore point up to this time, also of a topic that still exists")
	cmd.Flags().StringVar(&point, "point", "", "use the restore point with this name")
	cmd.Flags().BoolVar(&skipMissing, "skip-missing", false, "bring the topic back without the records that the bucket lacks")
	cmd.MarkFlagsMutuallyExclusive("at", "point")
	return cmd
}

func (f *flags) undelete(cmd *cobra.Command, newTopic string, req map[string]any) error {
	w := &webClient{flags: f, afterSilence: "gregor topic list shows whether the topic was created"}
	if err := w.open(cmd.Context()); err != nil {
		return err
	}
	limit := 365 * 24 * time.Hour // a large topic takes long
	if f.given("timeout") {
		limit = f.timeout
	}
	var done backup.Undeleted
	stop := w.showOperation(cmd.Context(), timeleft.Name{Kind: timeleft.Undelete, Subject: newTopic}, "Downloading the replicas")
	err := w.askWithin(cmd.Context(), limit, http.MethodPost, "/tier/undelete", req, &done)
	stop()
	if err != nil {
		return err
	}
	if f.output == "json" {
		return json.NewEncoder(cmd.OutOrStdout()).Encode(done)
	}
	return printUndeleted(cmd.OutOrStdout(), f.session.Err, &done)
}

func printUndeleted(out, warnings io.Writer, done *backup.Undeleted) error {
	for _, line := range slices.Concat(done.Behind, done.Missing) {
		fmt.Fprintln(warnings, "warning:", text.OneLine(line))
	}
	if done.FormerReplicationFactor > 0 {
		fmt.Fprintf(warnings, "warning: %s has fewer replicas than its former replication factor of %d, because too few brokers are registered; "+
			"check its min.insync.replicas, and raise the factor when you have added brokers\n", text.OneLine(done.Topic), done.FormerReplicationFactor)
	}
	if done.OtherACLs {
		fmt.Fprintf(warnings, "warning: %s has other ACLs than its records had; check who may read it with gregor acl list\n", text.OneLine(done.Topic))
	}
	_, err := fmt.Fprintf(out, "Created %s from the restore point of %s.\n", text.OneLine(done.Topic), done.Time.UTC().Format(time.RFC3339))
	fmt.Fprintf(out, "The topic has %s and up to %s.\n", text.Count(done.Partitions, "partition"), text.Count(done.Records, "record"))
	if done.Groups > 0 {
		fmt.Fprintf(out, "It has brought the offsets of %s.\n", text.Count(done.Groups, "group"))
	}
	for _, line := range done.PassedOver {
		fmt.Fprintln(out, "Passed over:", text.OneLine(line))
	}
	if err == nil && done.RetentionMs != nil {
		_, err = fmt.Fprintf(out, "The topic has retention.ms=-1, so that its old records do not expire at once. To resume retention, run:\n"+
			"  gregor topic alter %s -c retention.ms=%d\n", text.OneLine(done.Topic), *done.RetentionMs)
	}
	return err
}
