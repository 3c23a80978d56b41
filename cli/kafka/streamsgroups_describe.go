package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

func describeStreamsGroups(ctx context.Context, c *call, admin *cli.Admin) error {
	ids := streamsGroups.chosen(ctx, c, admin)
	described, coordinators := admin.DescribeStreamsGroups(ctx, ids, c.has("topology")), c.coordinators(ctx, admin, ids)
	var active []*cli.Group
	for _, id := range ids {
		if g, err := applicationOf(described[id]); err == nil && len(g.Members) > 0 && c.given("members", "state", "topology") == 0 {
			active = append(active, &cli.Group{Group: &requests.Group{ID: id, Members: []requests.Member{{Assigned: g.inputs()}}}})
		}
	}
	committed := admin.PrepareLag(ctx, active)
	for _, id := range ids {
		g, err := applicationOf(described[id])
		switch {
		case err != nil:
			c.incomplete.Store(true) // this tool of Kafka's ends with 1 for a missing group, too
		case c.has("topology") && g.TopologyDescription == nil:
			c.printFailure("No topology description is stored for streams group '" + id + "'.")
		case c.has("topology"): // only an Apache Kafka with a plugin stores one
			c.printFailure("This tool does not print topology descriptions. Use Apache Kafka's.")
		case c.has("state"):
			err = g.printState(c, coordinators[id])
		case len(g.Members) == 0:
		case c.has("members"):
			g.printMembers(c)
		default:
			err = g.printOffsets(ctx, c, admin, committed[id])
		}
		streamsGroups.report(c, err)
	}
	return nil
}

func (g application) printState(c *call, coordinator kadm.FindCoordinatorResponse) error {
	if coordinator.Err != nil {
		return cli.Refused(coordinator.Err)
	}
	if len(g.Members) == 0 {
		c.printError("Streams group '" + g.Group + "' has no active members.")
	}
	t := newGrid(
		plainColumn("GROUP", 15), plainColumn("COORDINATOR (ID)", 25), plainColumn("ASSIGNOR", 15), plainColumn("STATE", 25),
		verboseColumn("GROUP-EPOCH", 15), verboseColumn("TARGET-ASSIGNMENT-EPOCH", 25), plainColumn("#MEMBERS", 0),
	)
	t.add(g.Group, fmt.Sprintf("%s:%d (%d)", coordinator.Host, coordinator.Port, coordinator.NodeID), *cmp.Or(g.AssignorName, new("")), g.State, g.Epoch, g.AssignmentEpoch, len(g.Members))
	t.print(c)
	return nil
}

func (g application) printMembers(c *call) {
	t := newGrid(
		plainColumn("GROUP", 15), verboseColumn("TARGET-ASSIGNMENT-EPOCH", 25), verboseColumn("TOPOLOGY-EPOCH", 14), plainColumn("MEMBER", 15), verboseColumn("MEMBER-PROTOCOL", 15),
		verboseColumn("MEMBER-EPOCH", 15), plainColumn("PROCESS", 15), plainColumn("CLIENT-ID", 15), plainColumn("ASSIGNMENTS", 0),
	)
	slices.SortFunc(g.Members, func(a, b kmsg.StreamsGroupDescribeResponseGroupMember) int {
		return strings.Compare(a.MemberID, b.MemberID)
	})
	for _, m := range g.Members {
		protocol, tasks := "streams", taskLists("", m.Assignment)
		if m.IsClassic {
			protocol = "classic"
		}
		if c.has("verbose") {
			tasks += taskLists("TARGET-", m.TargetAssignment)
		}
		t.add(g.Group, g.AssignmentEpoch, g.Topology.Epoch, m.MemberID, protocol, m.MemberEpoch, m.ProcessID, m.ClientID, tasks)
	}
	t.print(c)
}

func taskLists(prefix string, a kmsg.StreamsAssignment) string {
	var b strings.Builder
	for i, tasks := range [][]kmsg.TaskIDs{a.ActiveTasks, a.StandbyTasks, a.WarmupTasks} {
		if len(tasks) > 0 {
			b.WriteString(prefix + []string{"ACTIVE", "STANDBY", "WARMUP"}[i] + ": ")
		}
		for _, t := range tasks {
			fmt.Fprintf(&b, "%s:[%s]; ", t.SubtopologyID, text.Join(t.Partitions, ","))
		}
	}
	return b.String()
}

// inputs are the partitions that the active tasks read.
func (g application) inputs() []cli.TopicPartition {
	var tasks []kmsg.TaskIDs
	for _, m := range g.Members {
		tasks = append(tasks, m.Assignment.ActiveTasks...)
	}
	return slices.Compact(requests.TaskInputs(g.StreamsGroupDescribeResponseGroup, tasks))
}

func (g application) printOffsets(ctx context.Context, c *call, admin *cli.Admin, committed requests.Result[map[cli.TopicPartition]requests.Committed]) error {
	partitions := g.inputs()
	earliest, latest, err := admin.Bounds(ctx, partitions)
	if err := cmp.Or(committed.Err, err); err != nil {
		return err
	}
	starts, ends := earliest.Known(), latest.Known()
	t := newGrid(
		plainColumn("GROUP", 15), plainColumn("TOPIC", 15), plainColumn("PARTITION", 10), verboseColumn("CURRENT-OFFSET", 15),
		verboseColumn("LEADER-EPOCH", 15), verboseColumn("LOG-END-OFFSET", 15), plainColumn("OFFSET-LAG", 15*c.given("verbose")),
	)
	for _, tp := range partitions {
		from, current, epoch, end, lag := starts[tp], "-", "-", "-", "-"
		if o, ok := committed.Value[tp]; ok {
			from, current, epoch = o.At, fmt.Sprint(o.At), numberOr(o.LeaderEpoch, "-")
		}
		if at, ok := ends[tp]; ok {
			end, lag = fmt.Sprint(at), fmt.Sprint(at-from)
		}
		t.add(g.Group, tp.Topic, tp.Partition, current, epoch, end, lag)
	}
	t.print(c)
	return nil
}
