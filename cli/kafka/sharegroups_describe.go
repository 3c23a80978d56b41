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
)

// sharePartitions are where a share group stands. With a partition's error it returns the others.
func sharePartitions(offsets requests.Result[[]requests.Committed]) (map[cli.TopicPartition]requests.Committed, error) {
	out, err := map[cli.TopicPartition]requests.Committed{}, offsets.Err
	for _, o := range offsets.Value {
		if o.Err != nil {
			err = cmp.Or(err, cli.WithMessage(o.Err, o.TopicPartition.String()+": "+o.Err.Error()))
			continue
		}
		out[o.TopicPartition] = o
	}
	return out, err
}

func describeShareGroups(ctx context.Context, c *call, admin *cli.Admin) error {
	ids := shareGroups.chosen(ctx, c, admin)
	described := admin.DescribeShareGroups(ctx, ids)
	found := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return described[id].Err != nil })
	coordinators := c.coordinators(ctx, admin, found)
	var offsets requests.Results[[]requests.Committed]
	if c.given("members", "state") == 0 {
		offsets = admin.OffsetsOfShareGroups(ctx, found)
	}
	for _, id := range ids {
		switch g := described[id]; {
		case g.Err != nil:
			shareGroups.report(c, g.Err)
		case offsets != nil:
			shareGroups.report(c, printShareOffsets(c, id, offsets[id]))
		default:
			shareGroups.report(c, printShareGroup(c, g.Value, coordinators[id]))
		}
	}
	return nil
}

func printShareGroup(c *call, g *kmsg.ShareGroupDescribeResponseGroup, coordinator kadm.FindCoordinatorResponse) error {
	if len(g.Members) == 0 {
		fmt.Fprintf(c.Err, "\nShare group '%s' has no active members.\n", g.GroupID)
	}
	if c.has("members") {
		printShareMembers(c, g)
		return nil
	}
	if coordinator.Err != nil {
		return cli.Refused(coordinator.Err)
	}
	t := newGrid(plainColumn("GROUP", 15), plainColumn("COORDINATOR (ID)", 25), plainColumn("STATE", 15), verboseColumn("GROUP-EPOCH", 12), verboseColumn("ASSIGNMENT-EPOCH", 17), plainColumn("#MEMBERS", 0))
	t.add(g.GroupID, fmt.Sprintf("%s:%d  (%d)", coordinator.Host, coordinator.Port, coordinator.NodeID), g.GroupState, g.GroupEpoch, g.AssignmentEpoch, len(g.Members))
	t.printApart(c)
	return nil
}

func printShareOffsets(c *call, id string, fetched requests.Result[[]requests.Committed]) error {
	offsets, err := sharePartitions(fetched)
	if len(offsets) == 0 {
		if err == nil {
			fmt.Fprintf(c.Out, "\nShare group '%s' has no offset information.\n", id)
		}
		return err
	}
	t := newGrid(plainColumn("GROUP", 15), plainColumn("TOPIC", 15), plainColumn("PARTITION", 10), verboseColumn("LEADER-EPOCH", 13), plainColumn("START-OFFSET", 13), plainColumn("LAG", 0))
	for _, tp := range partitionsIn(offsets) {
		if p := offsets[tp]; p.At >= 0 {
			t.add(id, tp.Topic, tp.Partition, numberOr(p.LeaderEpoch, "-"), p.At, numberOr(*cmp.Or(p.ShareLag, new(int64(-1))), "-"))
		} else {
			t.add(id, tp.Topic, tp.Partition, "-", "-", "-")
		}
	}
	t.printApart(c)
	return err
}

func printShareMembers(c *call, g *kmsg.ShareGroupDescribeResponseGroup) {
	if len(g.Members) == 0 {
		return
	}
	t := newGrid(plainColumn("GROUP", 15), plainColumn("CONSUMER-ID", 15), plainColumn("HOST", 15), plainColumn("CLIENT-ID", 15), plainColumn("#PARTITIONS", 12), verboseColumn("MEMBER-EPOCH", 13), plainColumn("ASSIGNMENT", 0))
	slices.SortFunc(g.Members, func(a, b kmsg.ShareGroupDescribeResponseGroupMember) int {
		return strings.Compare(a.MemberID, b.MemberID)
	})
	for _, m := range g.Members {
		var assigned []cli.TopicPartition
		for _, topic := range m.Assignment.TopicPartitions {
			for _, p := range topic.Partitions {
				assigned = append(assigned, topicPartition(topic.Topic, p))
			}
		}
		slices.SortFunc(assigned, cli.TopicPartition.Compare)
		t.add(g.GroupID, m.MemberID, m.ClientHost, m.ClientID, len(assigned), m.MemberEpoch, strings.TrimSuffix(assignment(assigned), "-"))
	}
	t.printApart(c)
}
