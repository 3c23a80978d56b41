package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/internal/text"
)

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
					Share       bool                   `json:"share,omitempty"`
					State       string                 `json:"state"`
					Coordinator int32                  `json:"coordinator"`
					Assignor    string                 `json:"assignor"`
					Members     []member               `json:"members"`
					Configs     map[string]string      `json:"configs,omitempty"`
					History     []diagnosis.GroupEvent `json:"history,omitempty"`
				}
				out, configs := []description{}, ownSettings(ctx, admin, all)
				for i, g := range all {
					d := description{g.ID, g.Share, g.State, g.Coordinator.NodeID, g.Assignor, []member{}, configs[g.ID], f.history(ctx, g)}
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
					fmt.Fprintln(cmd.OutOrStdout(), groupTitle(g, d.Configs))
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

func groupTitle(g *cli.Group, configs map[string]string) string {
	title := fmt.Sprintf("%s  %s  coordinator %d  %s", g.ID, g.State, g.Coordinator.NodeID, g.Assignor)
	if g.Share {
		title += "  share group"
	}
	for _, key := range sortedKeys(configs) {
		title += "  " + key + "=" + text.OneLine(configs[key])
	}
	return title
}
