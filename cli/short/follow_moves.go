package short

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
)

// This file has the parts of gregor follow with which applications move one at a time.

func addForwardFlags(cmd *cobra.Command, forward *bool, risks *[]string) {
	cmd.Flags().BoolVar(forward, "forward", false, "write producers' batches for mirror topics to the source, so that producers can move before the cutover")
	cmd.Flags().StringSliceVar(risks, "accept-risks", nil, "forward despite these risks, which --dry-run names, such as no-authentication,no-authorizer")
}

func (f *following) setForwarding(cmd *cobra.Command, name string, req follow.ForwardingRequest) error {
	var result follow.ForwardingResult
	if err := f.ask(cmd.Context(), http.MethodPost, linkPath(name)+"/forwarding", req, &result); err != nil {
		return err
	}
	w := bufio.NewWriter(cmd.OutOrStdout())
	printWarnings(w, result.Warnings)
	switch {
	case req.DryRun:
		fmt.Fprintln(w, "Nothing was changed. Leave --dry-run out to change the link.")
	case req.Forward:
		fmt.Fprintln(w, name, "forwards writes to the source")
	default:
		fmt.Fprintln(w, name, "does not forward writes; producers that still use this cluster get a retriable error")
	}
	return w.Flush()
}

func printWarnings(w io.Writer, warnings []string) {
	for _, warning := range warnings {
		fmt.Fprintln(w, "warning:", text.OneLine(warning))
	}
}

func (f *following) newMoveGroup() *cobra.Command {
	var from sourceFlags
	var req follow.MoveGroupRequest
	cmd := &cobra.Command{
		Use: "move-group NAME GROUP", Args: linkName(1),
		Short:   "Move a stopped consumer group from the source to this cluster, or back",
		Example: "  gregor follow move-group old billing\n  gregor follow move-group old billing --back --source-config billing.properties",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if from.config != "" && !req.Back {
				return errors.New("--source-config is only for --back")
			}
			req.Group = args[1]
			if _, req.Properties, err = f.readSource(from); err != nil {
				return err
			}
			return f.moveGroup(cmd, args[0], req)
		},
	}
	cmd.Flags().BoolVar(&req.Back, "back", false, "move the group back to the source")
	cmd.Flags().StringVar(&from.config, "source-config", "", "for --back: the client properties of a user with READ on the group at the source (default: the link's)")
	cmd.Flags().BoolVar(&req.DryRun, "dry-run", false, "only show what would be done")
	return cmd
}

// moveGroup prints the plan before it changes anything.
func (f *following) moveGroup(cmd *cobra.Command, link string, req follow.MoveGroupRequest) error {
	out, path := cmd.OutOrStdout(), linkPath(link)+"/move-group"
	origin, destination := "the source", "gregor"
	if req.Back {
		origin, destination = destination, origin
	}
	preview := req
	preview.DryRun = true
	var plan, done follow.GroupMove
	if err := f.ask(cmd.Context(), http.MethodPost, path, preview, &plan); err != nil {
		return err
	}
	if plan.AlreadyThere {
		fmt.Fprintf(out, "The group %s keeps the offsets that it has at %s.\n", text.OneLine(req.Group), destination)
	} else {
		fmt.Fprintf(out, "The group %s moves from %s to %s with %s.\n", text.OneLine(req.Group), origin, destination, text.Count(len(plan.Offsets), "offset"))
	}
	if err := printMovedOffsets(out, plan.Offsets); err != nil {
		return err
	}
	printWarnings(out, plan.Warnings)
	if req.DryRun {
		_, err := fmt.Fprintln(out, "Nothing was changed. Leave --dry-run out to move the group.")
		return err
	}
	if err := f.ask(cmd.Context(), http.MethodPost, path, req, &done); err != nil {
		return err
	}
	if !done.AlreadyThere && !slices.Equal(plan.Offsets, done.Offsets) {
		fmt.Fprintf(out, "warning: The group has committed at %s meanwhile, and has moved with these newer offsets. Stop the consumers that assign partitions themselves.\n", origin)
	}
	_, err := fmt.Fprintf(out, "Done. Start the group's consumers with the address of %s.\n", destination)
	return err
}

func printMovedOffsets(out io.Writer, offsets []follow.MovedOffset) error {
	if len(offsets) == 0 {
		return nil
	}
	lines := &table{head: []string{"TOPIC", "PARTITION", "OFFSET"}}
	for _, o := range offsets {
		lines.add(text.OneLine(o.Topic), int64(o.Partition), o.Offset)
	}
	return lines.write(out)
}

func printMigration(w io.Writer, s *follow.Status) {
	m := s.Migration
	switch {
	case m == nil:
		return
	case !m.Forward:
		fmt.Fprintln(w, "forwarding: off")
	case len(m.AcceptedRisks) > 0:
		fmt.Fprintf(w, "forwarding: on (accepted risks: %s)\n", nameList(m.AcceptedRisks))
	default:
		fmt.Fprintln(w, "forwarding: on")
	}
	var producers []string
	for _, p := range m.ForwardedProducers {
		producers = append(producers, fmt.Sprintf("%s (%s)", p.ClientID, p.Principal))
	}
	listsGroups := s.Groups == metadata.GroupsByOffsets
	fmt.Fprintln(w, "still at the source:")
	fmt.Fprintln(w, "  topics written in the last minute:", nameList(m.TopicsWrittenAtSource))
	if listsGroups {
		fmt.Fprintln(w, "  groups with members:", nameList(m.ActiveGroupsAtSource))
		fmt.Fprintln(w, "  groups without members:", nameList(m.IdleGroupsAtSource))
	}
	fmt.Fprintln(w, "moved to gregor:")
	fmt.Fprintln(w, "  producers in the last minute:", nameList(slices.Compact(producers)))
	if listsGroups {
		fmt.Fprintln(w, "  groups:", nameList(m.MovedGroups))
	}
	if len(m.TopicsOnlyHere) > 0 {
		fmt.Fprintln(w, "topics whose records the source does not get:", nameList(m.TopicsOnlyHere))
	}
	if m.Forward && s.Switch.Failure != "" {
		fmt.Fprintf(w, "moved applications keep working; to stop sending other clients back, repeat gregor follow update %s --forward\n", text.OneLine(s.Name))
	}
}

func nameList(names []string) string {
	const most = 20
	switch {
	case len(names) == 0:
		return "-"
	case len(names) > most:
		return text.OneLine(text.List(names, most)) + ", which --json lists"
	}
	return text.OneLine(strings.Join(names, ", "))
}
