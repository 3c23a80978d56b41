package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
)

// lagRow is how far a group is in a partition.
type lagRow struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Offset is the next record that the group reads, nil where it has none.
	Offset *int64 `json:"offset"`
	End    int64  `json:"end"`
	Lag    int64  `json:"lag"`
	// Waiting is the number of offsets before End that wait for their delay. They are no lag.
	Waiting int64  `json:"waiting,omitempty"`
	Member  string `json:"member,omitempty"`
	Host    string `json:"host,omitempty"`
	// LagSeconds is the age of the first unread record, nil where it is not known.
	LagSeconds *float64 `json:"lagSeconds"`
	// Incomplete says that End and Lag are not known.
	Incomplete bool `json:"incomplete,omitempty"`
	// AtMost says that the group has no offset, so that Lag and LagSeconds count from the log's start.
	AtMost bool `json:"atMost,omitempty"`
}

// due is where the partition ends for consumers.
func (r lagRow) due() int64 { return r.End - r.Waiting }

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
	earliest, latest, err := admin.Bounds(ctx, all)
	if err != nil {
		return nil, err
	}
	starts, ends, delays := earliest.Known(), latest.Known(), latest.Delays()
	rows := []lagRow{}
	for _, p := range all {
		row := lagRow{Group: g.ID, Topic: p.Topic, Partition: p.Partition, End: ends[p], Waiting: delays[p].Waiting, Member: owners[p].ID, Host: owners[p].Host}
		offset := int64(records.NoOffset)
		if o, ok := committed[p]; ok {
			row.Offset, offset = &o.At, o.At
		}
		lag := records.LagOf(offset, starts[p], row.due())
		if unfinished := committed[p].ShareLag; unfinished != nil {
			lag = lag.OfShareGroup(*unfinished, row.Waiting)
		}
		row.Lag, row.AtMost, row.Incomplete = lag.Records, lag.AtMost, latest.IsUnknown(p)
		rows = append(rows, row)
	}
	return rows, nil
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
				f.addLagSeconds(ctx, admin, rows)
				anyWaiting := slices.ContainsFunc(rows, func(r lagRow) bool { return r.Waiting > 0 })
				if anyWaiting {
					lines.head = append(lines.head, "WAITING")
				}
				for _, l := range rows {
					offset := "-"
					if l.Offset != nil {
						offset = strconv.FormatInt(*l.Offset, 10)
					}
					cells := []any{
						l.Group, l.Topic, int64(l.Partition), offset, unless(l.Incomplete, l.End),
						unless(l.Incomplete, upperBound(cmd, l.AtMost, l.Lag)), cmp.Or(hostCell(cmd.OutOrStdout(), l.Host), "-"), upperBound(cmd, l.AtMost, l.behind()),
					}
					if anyWaiting {
						cells = append(cells, l.Waiting)
					}
					lines.add(cells...)
				}
				return f.print(cmd.OutOrStdout(), rows, lines)
			})
		},
	}
}
