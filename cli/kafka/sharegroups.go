package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/internal/reset"
)

var shareGroups = groupKind{
	name: "share", states: []string{"Stable", "Dead", "Empty"},
	wrongKindError: func(id string) error {
		return cli.WithMessage(kerr.GroupIDNotFound, "Group '"+id+"' is not a share group.")
	},
}

var shareGroupsTool = tool{
	name:    "kafka-share-groups",
	does:    "List, describe, reset and delete share groups",
	about:   "This tool helps to list, describe, delete and manage the offsets of share groups.",
	options: append([]option{serverOption}, optionsExcept(groupsTool.options, "bootstrap-server", "type", "shift-by", "by-duration", "validate-regex")...),
	run:     runShareGroups,
	failed:  shareGroups.failed,
}

func checkShareGroups(c *call) error {
	switch err := c.checkGroupOptions("members", "offsets", "state"); {
	case err != nil:
		return err
	case c.has("delete") && c.given("group", "all-groups") == 0:
		return misused("Option [delete] takes the options [group] or [all-groups].")
	case c.has("delete") && c.given("topic", "all-topics") > 0:
		return misused("Option [delete] does not take the options [topic] or [all-topics].")
	case c.has("delete-offsets") && c.given("group", "topic") < 2:
		return misused("Option [delete-offsets] takes the following options: [group], [topic]")
	case c.has("reset-offsets") && !c.has("group"):
		return misused("Option [reset-offsets] takes the option: [group]")
	case c.has("reset-offsets") && c.given("topic", "all-topics", "from-file") == 0:
		return misused("Option [reset-offsets] takes one of these options: [all-topics], [from-file], [topic]")
	case c.has("reset-offsets") && c.given(groupPlaces...) == 0:
		return misused("Option [reset-offsets] takes one of these options: [from-file], [to-current], [to-datetime], [to-earliest], [to-latest], [to-offset]")
	case c.given(groupActions...) != 1:
		return misused("Command must include exactly one action: --list, --describe, --delete, --reset-offsets, --delete-offsets.")
	}
	return cmp.Or(c.atMostOne("topic", "all-topics", "from-file"), c.excluded("topic", "list", "describe"))
}

func runShareGroups(ctx context.Context, c *call) error {
	if err := checkShareGroups(c); err != nil {
		return err
	}
	return c.runGroupAction(ctx, map[string]groupAction{
		"list": shareGroups.list, "describe": describeShareGroups, "delete": deleteShareGroups,
		"reset-offsets": resetShareOffsets, "delete-offsets": deleteShareOffsets,
	})
}

func deleteShareGroups(ctx context.Context, c *call, admin *cli.Admin) error {
	ids := shareGroups.chosen(ctx, c, admin)
	failed, err := shareGroups.undeletable(ctx, admin, ids)
	if err == nil {
		shareGroups.delete(ctx, c, admin, ids, failed)
	}
	return err
}

func resetShareOffsets(ctx context.Context, c *call, admin *cli.Admin) error {
	id, err := c.text("group")
	if err != nil {
		return err
	}
	switch g := admin.DescribeShareGroups(ctx, []string{id})[id]; {
	case errors.Is(g.Err, kerr.GroupIDNotFound): // the reset creates it
	case g.Err != nil:
		return g.Err
	case len(g.Value.Members) > 0:
		return c.quit("Share group '%s' is not empty.", id)
	}
	current, err := sharePartitions(admin.OffsetsOfShareGroups(ctx, []string{id})[id])
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return err
	}
	offsets, err := c.newOffsets(ctx, admin, id, current)
	c.warnOfSkippedGroups([]string{id})
	moved := maps.Clone(offsets)
	if c.has("to-current") { // Storing a start offset again would discard the acknowledgements after it.
		maps.DeleteFunc(moved, func(tp cli.TopicPartition, offset int64) bool {
			old, ok := current[tp]
			return ok && old.At == offset
		})
	}
	if err == nil && len(moved) > 0 && c.has("execute") {
		err = c.commitError(id, reset.CommitShare(ctx, admin, id, moved))
	}
	switch {
	case err != nil:
	case len(offsets) == 0:
		fmt.Fprintln(c.Out)
	case c.has("export"):
		fmt.Fprintln(c.Out, plan{id: offsets}.csv(true))
	default:
		plan{id: offsets}.print(c)
	}
	return err
}

func deleteShareOffsets(ctx context.Context, c *call, admin *cli.Admin) (err error) {
	req := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
	if req.GroupID, err = c.text("group"); err != nil {
		return err
	}
	results := map[string]error{}
	for _, topic := range distinct(c.values["topic"]) {
		req.Topics, results[topic] = append(req.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic}), outcome.ErrNoResponse
	}
	resp, err := req.RequestWith(ctx, admin)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		results[t.Topic] = cli.Refusal(t.ErrorCode, t.ErrorMessage)
	}
	whole := cli.Refusal(resp.ErrorCode, resp.ErrorMessage)
	if whole != nil {
		c.printError(whole.Error())
	}
	table := newGrid(plainColumn("TOPIC", 15), plainColumn("STATUS", 0))
	for _, t := range req.Topics {
		result := "Successful"
		if err := cmp.Or(whole, results[t.Topic]); err != nil {
			result = "Error: " + err.Error()
			c.failUnlessGone(err)
		}
		table.add(t.Topic, result)
	}
	table.printApart(c)
	return nil
}
