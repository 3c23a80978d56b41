package kafka

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
)

// group is one that is printed.
type group struct{ *cli.Group }

func describeGroups(ctx context.Context, c *call, admin *cli.Admin) error {
	ids, err := c.chosen(ctx, admin)
	if err != nil {
		return err
	}
	var groups []*cli.Group
	described := admin.DescribeConsumerGroups(ctx, ids)
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		g, err := described[id].Value, described[id].Err
		if err != nil {
			consumerGroups.report(c, err)
			continue
		}
		slices.SortFunc(g.Members, func(a, b requests.Member) int {
			return cmp.Or(cmp.Compare(len(b.Assigned), len(a.Assigned)), strings.Compare(a.ID, b.ID))
		})
		groups = append(groups, g)
	}
	var committed requests.Results[map[cli.TopicPartition]requests.Committed]
	if c.given("members", "state") == 0 {
		committed = admin.PrepareLag(ctx, groups)
	}
	for _, one := range groups {
		switch g := (group{one}); {
		case c.has("members"):
			g.printMembers(c)
		case c.has("state"):
			g.printState(c)
		case committed[g.ID].Err != nil:
			consumerGroups.report(c, committed[g.ID].Err)
		default:
			consumerGroups.report(c, g.printOffsets(ctx, c, admin, committed[g.ID].Value))
		}
	}
	return nil
}

// stands tells of the group's state, and whether there is more to show.
func (g group) stands(c *call, rows int) bool {
	switch g.State {
	case "Dead":
		c.printError("Consumer group '" + g.ID + "' does not exist.")
		return false
	case "Empty":
		fmt.Fprintf(c.Err, "\nConsumer group '%s' has no active members.\n", g.ID)
	case "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling":
		fmt.Fprintf(c.Err, "\nWarning: Consumer group '%s' is rebalancing.\n", g.ID)
	}
	return rows > 0
}

// table prints rows whose columns are as wide as the first row says, and wider where one
// has more. The last column is as wide as its text. Every row begins a new line.
func table(c *call, widths []int, rows [][]string) {
	for _, row := range rows {
		for i, cell := range row[:len(row)-1] {
			widths[i] = max(widths[i], len([]rune(cell)))
		}
	}
	for _, row := range rows {
		fmt.Fprintln(c.Out)
		for i, cell := range row {
			if i == len(row)-1 {
				fmt.Fprint(c.Out, cell)
				break
			}
			fmt.Fprintf(c.Out, "%-*s ", widths[i], cell)
		}
	}
}

func (g group) printOffsets(ctx context.Context, c *call, admin *cli.Admin, committed map[cli.TopicPartition]requests.Committed) error {
	loose := maps.Clone(committed)
	all := slices.Collect(maps.Keys(committed))
	for _, m := range g.Members {
		for _, s := range m.Assigned {
			delete(loose, s)
			all = append(all, s)
		}
	}
	found, err := admin.OffsetsAt(ctx, all, cli.Latest)
	if err != nil {
		return err
	}
	ends, verbose := found.Known(), c.has("verbose")
	rows := [][]string{{"GROUP", "TOPIC", "PARTITION", "CURRENT-OFFSET", "LOG-END-OFFSET", "LAG", "CONSUMER-ID", "HOST", "CLIENT-ID"}}
	widths := []int{15, 15, 10, 15, 15, 15, 15, 15, 0}
	if verbose {
		rows[0] = slices.Insert(rows[0], 3, "LEADER-EPOCH")
		widths = slices.Insert(widths, 3, 15)
	}
	add := func(s cli.TopicPartition, member, host, client string) {
		epoch, current, end, lag := "-", "-", "-", "-"
		at, isCommitted := committed[s]
		if isCommitted {
			current = strconv.FormatInt(at.At, 10)
			if at.LeaderEpoch >= 0 {
				epoch = strconv.Itoa(int(at.LeaderEpoch))
			}
		}
		if e, ok := ends[s]; ok {
			end = strconv.FormatInt(e, 10)
			if isCommitted {
				lag = strconv.FormatInt(e-at.At, 10)
			}
		}
		row := []string{g.ID, s.Topic, strconv.Itoa(int(s.Partition)), current, end, lag, member, host, client}
		if verbose {
			row = slices.Insert(row, 3, epoch)
		}
		rows = append(rows, row)
	}
	for _, m := range g.Members {
		for _, s := range m.Assigned {
			add(s, m.ID, m.Host, m.Client)
		}
	}
	for _, s := range slices.SortedFunc(maps.Keys(loose), cli.TopicPartition.Compare) {
		add(s, "-", "-", "-")
	}
	if g.stands(c, len(rows)-1) {
		table(c, widths, rows)
		fmt.Fprintln(c.Out)
	}
	return nil
}

func (g group) printMembers(c *call) {
	g.stands(c, len(g.Members))
	instances, classic, modern := false, false, false
	for _, m := range g.Members {
		instances = instances || m.Instance != ""
		classic, modern = classic || m.Upgraded != nil && !*m.Upgraded, modern || m.Upgraded != nil && *m.Upgraded
	}
	rows := [][]string{{"GROUP", "CONSUMER-ID", "GROUP-INSTANCE-ID", "HOST", "CLIENT-ID", "#PARTITIONS", "CURRENT-EPOCH", "CURRENT-ASSIGNMENT", "TARGET-EPOCH", "TARGET-ASSIGNMENT", "UPGRADED", ""}}
	widths := []int{15, 15, 17, 15, 15, 15, 15, 20, 15, 20, 0, 0}
	for _, m := range g.Members {
		upgraded := "-"
		if m.Upgraded != nil {
			upgraded = strconv.FormatBool(*m.Upgraded)
		}
		rows = append(rows, []string{
			g.ID, m.ID, m.Instance, m.Host, m.Client, strconv.Itoa(len(m.Assigned)),
			number(m.Epoch), assignment(m.Assigned), number(g.Target), assignment(m.Target), upgraded, "",
		})
	}
	// Columns that are not wanted go, the last first.
	keep := []bool{true, true, instances, true, true, true, c.has("verbose"), c.has("verbose"), c.has("verbose"), c.has("verbose"), c.has("verbose") && classic && modern, !c.has("verbose")}
	for i := len(keep) - 1; i >= 0; i-- {
		if keep[i] {
			continue
		}
		widths = slices.Delete(widths, i, i+1)
		for r := range rows {
			rows[r] = slices.Delete(rows[r], i, i+1)
		}
	}
	if c.has("verbose") && !(classic && modern) {
		// Here the last column is padded, too.
		wide := widths[len(widths)-1]
		for _, row := range rows {
			wide = max(wide, len(row[len(row)-1]))
		}
		for _, row := range rows {
			row[len(row)-1] = fmt.Sprintf("%-*s", wide, row[len(row)-1])
		}
	}
	table(c, widths, rows)
	fmt.Fprintln(c.Out)
}

func number(n *int32) string {
	if n == nil {
		return "-"
	}
	return strconv.Itoa(int(*n))
}

// assignment is a list of partitions as orders:0,1;payments:2.
func assignment(spots []cli.TopicPartition) string {
	var b strings.Builder
	for i, s := range spots {
		switch {
		case i > 0 && spots[i-1].Topic == s.Topic:
			b.WriteByte(',')
		case i > 0:
			b.WriteString(";" + s.Topic + ":")
		default:
			b.WriteString(s.Topic + ":")
		}
		b.WriteString(strconv.Itoa(int(s.Partition)))
	}
	return cmp.Or(b.String(), "-")
}

func (g group) printState(c *call) {
	if !g.stands(c, 1) {
		return
	}
	head := []string{"GROUP", "COORDINATOR (ID)", "ASSIGNMENT-STRATEGY", "STATE", "#MEMBERS"}
	row := []string{g.ID, fmt.Sprintf("%s:%d  (%d)", g.Coordinator.Host, g.Coordinator.Port, g.Coordinator.NodeID), cmp.Or(g.Assignor, "-"), g.State, strconv.Itoa(len(g.Members))}
	widths := []int{15, 25, 20, 20, 0}
	if c.has("verbose") {
		head = slices.Insert(head, 4, "GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH")
		row = slices.Insert(row, 4, number(g.Epoch), number(g.Target))
		widths = slices.Insert(widths, 4, 15, 25)
	}
	table(c, widths, [][]string{head, row})
	fmt.Fprintln(c.Out)
}
