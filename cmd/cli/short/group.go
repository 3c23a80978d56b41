package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/grouplag"
	"github.com/gregor-broker/gregor/admin/offsetreset"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/cmd/cli/internal/reset"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
)

func newGroup(f *flags) *cobra.Command {
	cmd := &cobra.Command{Use: "group", Short: "List, describe and delete consumer groups, show their lag, and reset their offsets", Args: oneOf, RunE: help}
	cmd.AddCommand(newGroupList(f), newGroupDescribe(f), newGroupLag(f), newGroupReset(f), newGroupDelete(f))
	return cmd
}

// lagRow is how far a group is in a partition.
type lagRow struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Offset is the next record that the group reads, nil where it has none.
	Offset *int64 `json:"offset"`
	End    int64  `json:"end"`
	Lag    int64  `json:"lag"`
	Member string `json:"member,omitempty"`
	Host   string `json:"host,omitempty"`
	// LagSeconds is the age of the first unread record, nil where it is not known.
	LagSeconds *float64 `json:"lagSeconds"`
	// Incomplete says that End and Lag are not known.
	Incomplete bool `json:"incomplete,omitempty"`
	// AtMost says that the group has no offset, so that Lag and LagSeconds count from the log's start.
	AtMost bool `json:"atMost,omitempty"`
}

// upperBound marks a cell that counts records which the group may have read or skipped. In a pipe, the cell stays a plain number,
// because scripts compare it.
func upperBound(cmd *cobra.Command, atMost bool, cell any) any {
	_, onTerminal := cmd.OutOrStdout().(styledTerminal)
	if atMost && onTerminal && cell != "-" {
		return fmt.Sprint("at most ", cell)
	}
	return cell
}

// lags has a row for each partition that a group has an offset for, is assigned, or subscribes to.
func lags(ctx context.Context, admin *cli.Admin, g *cli.Group, fetched requests.Result[map[cli.TopicPartition]requests.Committed]) ([]lagRow, error) {
	committed := fetched.Value
	if fetched.Err != nil {
		return nil, fetched.Err
	}
	owners := map[cli.TopicPartition]requests.Member{}
	for _, m := range g.Members {
		for _, p := range m.Assigned {
			owners[p] = m
		}
	}
	all := slices.AppendSeq(slices.Collect(maps.Keys(committed)), maps.Keys(owners))
	var withOffsets []string
	for p := range committed {
		withOffsets = append(withOffsets, p.Topic)
	}
	if topics := g.WholeTopics(withOffsets); len(topics) > 0 { // also the partitions that no member reads
		subscribed, err := admin.Topics(ctx, topics...)
		if _, denied := errors.AsType[*kadm.AuthError](err); err != nil && !denied {
			return nil, err
		}
		subscribed.EachPartition(func(p kadm.PartitionDetail) {
			all = append(all, cli.TopicPartition{Topic: p.Topic, Partition: p.Partition})
		})
	}
	slices.SortFunc(all, cli.TopicPartition.Compare)
	all = slices.Compact(all)
	starts, err := admin.OffsetsAt(ctx, all, cli.Earliest)
	if err != nil {
		return nil, err
	}
	ends, err := admin.OffsetsAt(ctx, all, cli.Latest)
	if err != nil {
		return nil, err
	}
	rows := []lagRow{}
	for _, p := range all {
		row := lagRow{Group: g.ID, Topic: p.Topic, Partition: p.Partition, End: ends[p], Member: owners[p].ID, Host: owners[p].Host}
		offset := int64(grouplag.NoOffset)
		if o, ok := committed[p]; ok {
			row.Offset, offset = &o.At, o.At
		}
		lag := grouplag.Of(offset, starts[p], row.End)
		row.Lag, row.AtMost, row.Incomplete = lag.Records, lag.AtMost, admin.Missed(p)
		rows = append(rows, row)
	}
	return rows, nil
}

// groups describes those that are named, or all.
func groups(ctx context.Context, admin *cli.Admin, names []string) ([]*cli.Group, error) {
	admin.AwaitCoordinators(ctx, names)
	if len(names) == 0 {
		listed, err := admin.ReadingGroups(ctx)
		if len(listed) == 0 {
			return nil, err
		}
		admin.Skip(err)
		for _, g := range listed {
			names = append(names, g.Group)
		}
	}
	var out []*cli.Group
	described := admin.DescribeReadingGroups(ctx, names)
	for _, name := range names {
		g, err := described[name].Value, explainShareGroup(ctx, admin, name, described[name].Err)
		switch {
		case err == nil:
			out = append(out, g)
		case len(names) == 1:
			return nil, err
		default:
			admin.Skip(fmt.Errorf("%s: %w", name, err))
		}
	}
	return out, nil
}

var errShareGroup = errors.New("a share group: use gregor kafka-share-groups")

// explainShareGroup replaces the error that a group was not found if the name belongs to a share group.
func explainShareGroup(ctx context.Context, admin *cli.Admin, name string, err error) error {
	if rejection, ok := errors.AsType[*cli.Error](err); !ok || rejection.Code != kerr.GroupIDNotFound.Code {
		return err
	}
	shareGroups, _ := admin.Groups(ctx, []string{"Share"}, nil) // without the list, the original error stands
	if slices.ContainsFunc(shareGroups, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == name }) {
		return fmt.Errorf("%s is %w", name, errShareGroup)
	}
	return err
}

func newGroupList(f *flags) *cobra.Command {
	return &cobra.Command{
		Use:        "list",
		SuggestFor: []string{"ls"},
		Short:      "List groups with their consumer lag",
		Args:       cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				all, err := groups(ctx, admin, nil)
				if err != nil {
					return err
				}
				type row struct {
					Group      string `json:"group"`
					State      string `json:"state"`
					Members    int    `json:"members"`
					Lag        int64  `json:"lag"`
					Incomplete bool   `json:"incomplete,omitempty"`
					AtMost     bool   `json:"atMost,omitempty"`
				}
				rows, lines := []row{}, &table{head: []string{"GROUP", "STATE", "MEMBERS", "LAG"}, empty: "no groups"}
				committed := admin.PrepareLag(ctx, all)
				for _, g := range all {
					behind, err := lags(ctx, admin, g, committed[g.ID])
					if err != nil {
						return err
					}
					r := row{Group: g.ID, State: g.State, Members: len(g.Members)}
					for _, l := range behind {
						r.Lag += l.Lag
						r.AtMost = r.AtMost || l.AtMost
						r.Incomplete = r.Incomplete || l.Incomplete
					}
					rows = append(rows, r)
					lines.add(r.Group, r.State, int64(r.Members), unless(r.Incomplete, upperBound(cmd, r.AtMost, r.Lag)))
				}
				return f.print(cmd.OutOrStdout(), rows, lines)
			})
		},
	}
}

func newGroupDescribe(f *flags) *cobra.Command {
	return &cobra.Command{
		Use:   "describe GROUP...",
		Short: "Show the members of groups, their partitions, and who joined or left recently",
		Args:  cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				all, err := groups(ctx, admin, names)
				if err != nil {
					return err
				}
				type member struct {
					ID         string   `json:"id"`
					Instance   string   `json:"instance,omitempty"`
					Client     string   `json:"client"`
					Host       string   `json:"host"`
					Partitions []string `json:"partitions"`
				}
				type description struct {
					Group       string                 `json:"group"`
					State       string                 `json:"state"`
					Coordinator int32                  `json:"coordinator"`
					Assignor    string                 `json:"assignor"`
					Members     []member               `json:"members"`
					History     []diagnosis.GroupEvent `json:"history,omitempty"`
				}
				out := []description{}
				for i, g := range all {
					d := description{g.ID, g.State, g.Coordinator.NodeID, g.Assignor, []member{}, f.history(ctx, g)}
					lines := &table{head: []string{"MEMBER", "CLIENT", "HOST", "PARTITIONS"}, empty: "no members"}
					slices.SortFunc(g.Members, func(a, b requests.Member) int { return strings.Compare(a.ID, b.ID) })
					for _, m := range g.Members {
						partitions := []string{}
						for _, p := range m.Assigned {
							partitions = append(partitions, p.String())
						}
						d.Members = append(d.Members, member{m.ID, m.Instance, m.Client, m.Host, partitions})
						lines.add(m.ID, m.Client, hostCell(cmd.OutOrStdout(), m.Host), cmp.Or(strings.Join(partitions, " "), "-"))
					}
					out = append(out, d)
					if f.output == "json" {
						continue
					}
					if i > 0 {
						fmt.Fprintln(cmd.OutOrStdout())
					}
					fmt.Fprintf(cmd.OutOrStdout(), "%s  %s  coordinator %d  %s\n", g.ID, g.State, g.Coordinator.NodeID, g.Assignor)
					if err := errors.Join(lines.write(cmd.OutOrStdout()), writeHistory(cmd.OutOrStdout(), d.History)); err != nil {
						return err
					}
				}
				if f.output == "json" {
					return f.print(cmd.OutOrStdout(), out, nil)
				}
				return nil
			})
		},
	}
}

func newGroupLag(f *flags) *cobra.Command {
	return &cobra.Command{
		Use:   "lag [GROUP...]",
		Short: "Show the consumer lag of each partition, in records and in time",
		RunE: func(cmd *cobra.Command, names []string) error {
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				all, err := groups(ctx, admin, names)
				if err != nil {
					return err
				}
				rows := []lagRow{}
				lines := &table{head: []string{"GROUP", "TOPIC", "PARTITION", "OFFSET", "END", "LAG", "HOST", "BEHIND"}, empty: "no offsets"}
				committed := admin.PrepareLag(ctx, all)
				for _, g := range all {
					behind, err := lags(ctx, admin, g, committed[g.ID])
					if err != nil {
						return err
					}
					rows = append(rows, behind...)
				}
				addLagSeconds(ctx, admin, rows, cmd.ErrOrStderr())
				for _, l := range rows {
					offset := "-"
					if l.Offset != nil {
						offset = strconv.FormatInt(*l.Offset, 10)
					}
					lines.add(l.Group, l.Topic, int64(l.Partition), offset, unless(l.Incomplete, l.End),
						unless(l.Incomplete, upperBound(cmd, l.AtMost, l.Lag)), cmp.Or(hostCell(cmd.OutOrStdout(), l.Host), "-"), upperBound(cmd, l.AtMost, l.behind()))
				}
				return f.print(cmd.OutOrStdout(), rows, lines)
			})
		},
	}
}

func newGroupReset(f *flags) *cobra.Command {
	var topics []string
	var to string
	var dry bool
	cmd := &cobra.Command{
		Use:   "reset GROUP --to PLACE",
		Short: "Reset the offsets of an inactive consumer group",
		Example: `  gregor group reset clerks --to start
  gregor group reset clerks --to 10m -t orders --dry-run`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			at, err := parsePlaceOfChange(to, time.Now())
			if err != nil {
				return err
			}
			if at.Kind == offsetreset.Time && f.output != "json" {
				fmt.Fprintf(f.session.Err, "--to %s is %s\n", to, at.At.Format(time.RFC3339))
			}
			return f.admin(cmd, func(ctx context.Context, admin *cli.Admin) error {
				if f.awaitsSearch(at) {
					admin.SetSearchTimeout(searchTimeout)
				}
				return f.reset(ctx, cmd, admin, names[0], topics, at, dry)
			})
		},
	}
	cmd.Flags().StringVar(&to, "to", "", places)
	cmd.Flags().StringArrayVarP(&topics, "topic", "t", nil, "only this topic, where the group may have no offsets yet; may be repeated")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "only show the new offsets")
	_ = cmd.MarkFlagRequired("to")
	return cmd
}

func (f *flags) reset(ctx context.Context, cmd *cobra.Command, admin *cli.Admin, group string, topics []string, at place, dry bool) error {
	// Other errors do not matter: a reset may create the group.
	if _, err := groups(ctx, admin, []string{group}); errors.Is(err, errShareGroup) {
		return err
	}
	committed, err := admin.Committed(ctx, group)
	if err != nil {
		return err
	}
	partitions := slices.Collect(maps.Keys(committed))
	if len(topics) > 0 {
		found, err := admin.ListTopicsWithInternal(ctx, topics...)
		if err != nil {
			return err
		}
		partitions = nil
		for _, t := range found.Sorted() {
			if t.Err != nil {
				return of(t.Topic, t.Err)
			}
			for id := range t.Partitions {
				partitions = append(partitions, cli.TopicPartition{Topic: t.Topic, Partition: id})
			}
		}
	}
	if len(partitions) == 0 {
		return fmt.Errorf("%s has no offsets; -t names the topics that it is to begin with", group)
	}
	changes, err := reset.Plan(ctx, admin, offsetreset.All(partitions, offsetreset.Target(at)), committed)
	if admin.Incomplete() != nil { // the caller names the partitions
		return fmt.Errorf("%s was not reset", group)
	} else if err != nil {
		return err
	}
	if warning := offsetreset.Warning(changes, offsetreset.Target(at), time.Now()); warning != "" {
		fmt.Fprintln(f.session.Err, "warning:", warning)
	}
	type row struct {
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
		Old       *int64 `json:"old"`
		New       int64  `json:"new"`
	}
	rows, lines := []row{}, &table{head: []string{"TOPIC", "PARTITION", "OLD", "NEW"}}
	for _, c := range changes {
		r, old := row{Topic: c.Partition.Topic, Partition: c.Partition.Partition, New: c.New}, "-"
		if c.Old != offsetreset.None {
			r.Old, old = &c.Old, strconv.FormatInt(c.Old, 10)
		}
		rows = append(rows, r)
		lines.add(r.Topic, int64(r.Partition), old, r.New)
	}
	if !dry {
		if err := commit(ctx, admin, group, offsetreset.NewOffsets(changes)); err != nil {
			return err
		}
	}
	return f.print(cmd.OutOrStdout(), rows, lines)
}

func commit(ctx context.Context, admin *cli.Admin, group string, offsets map[cli.TopicPartition]int64) error {
	g, err := admin.ReadingGroup(ctx, group)
	if err == nil && len(g.Members) > 0 {
		return fmt.Errorf("%s has %d members, which would overwrite the offsets: stop them first", group, len(g.Members))
	}
	if err := reset.Commit(ctx, admin, group, offsets); err != nil {
		return fmt.Errorf("%s %s", group, reset.Explain(err))
	}
	return nil
}
