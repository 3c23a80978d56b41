package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/cli"
)

var groupsTool = tool{
	name:  "kafka-consumer-groups",
	does:  "List, describe, reset and delete consumer groups",
	about: "This tool helps to list, describe, delete and manage the offsets of consumer groups.",
	options: []option{
		{name: "bootstrap-server", value: "host:port", about: "REQUIRED, but for --validate-regex: the bootstrap servers."},
		{name: "command-config", value: "file", about: "Properties of the client."},
		{name: "timeout", value: "ms", initial: "30000", about: "How long to wait for each response."},
		{name: "list", about: "List all groups."},
		{name: "describe", about: "Show the committed offsets and the lag of a group."},
		{name: "delete", about: "Delete groups."},
		{name: "reset-offsets", about: "Reset the offsets of an inactive group. Needs a target (--to-...), and --execute to apply it."},
		{name: "delete-offsets", about: "Delete the offsets that a group has in topics."},
		{name: "group", value: "group", about: "The group. May be repeated."},
		{name: "all-groups", about: "All groups."},
		{name: "topic", value: "topic[:partition,...]", about: "The topic whose offsets are reset or deleted. May be repeated."},
		{name: "all-topics", about: "All topics in which the group has offsets."},
		{name: "offsets", with: []string{"describe"}, about: "Describe the offsets. This is the default."},
		{name: "members", with: []string{"describe"}, about: "Describe the members."},
		{name: "state", value: "states", optional: true, with: []string{"describe", "list"}, about: "Describe the state; list groups with their states, or those in some states."},
		{name: "type", value: "types", optional: true, with: []string{"list"}, about: "List groups with their types, or those of some types."},
		{name: "verbose", with: []string{"describe"}, about: "Describe more."},
		{name: "dry-run", about: "Only show the new offsets."},
		{name: "execute", about: "Set the new offsets."},
		{name: "export", about: "Print the new offsets as CSV, for --from-file."},
		{name: "to-earliest", about: "Reset to the earliest offsets."},
		{name: "to-latest", about: "Reset to the latest offsets."},
		{name: "to-current", about: "Stay at the current offsets."},
		{name: "to-offset", value: "offset", about: "Reset to this offset."},
		{name: "shift-by", value: "n", about: "Shift the offsets by n, which may be negative."},
		{name: "to-datetime", value: "time", about: "Reset to a time, such as 2006-01-02T15:04:05.000."},
		{name: "by-duration", value: "duration", about: "Reset to a duration before now, such as P1DT2H3M4S."},
		{name: "from-file", value: "file", about: "Set the offsets in a CSV file."},
		{name: "validate-regex", value: "regex", about: "Check a regular expression for subscriptions."},
	},
	run:    runGroups,
	failed: groupsFailed,
}

var (
	consumerGroups = groupKind{name: "consumer"}
	groupActions   = []string{"list", "describe", "delete", "reset-offsets", "delete-offsets", "validate-regex"}
	groupPlaces    = []string{"to-offset", "shift-by", "to-datetime", "by-duration", "to-earliest", "to-latest", "to-current", "from-file"}
)

func groupsFailed(c *call, err error) int {
	fmt.Fprintf(c.Err, "Exception in thread \"main\" %s\n", thrown(err))
	return 1
}

func runGroups(ctx context.Context, c *call) error {
	if err := checkGroups(c); err != nil {
		return err
	}
	if c.has("validate-regex") {
		return validateRegex(c)
	}
	err := c.runGroupAction(ctx, map[string]groupAction{
		"list": listGroups, "describe": describeGroups, "delete": deleteGroups, "reset-offsets": resetOffsets, "delete-offsets": deleteConsumerOffsets,
	})
	var usage *usageError
	switch {
	case err == nil || errors.As(err, &usage):
		return err
	case class(err) == illegalArgument:
		return misused("%s", message(err))
	}
	return status(consumerGroups.failed(c, err))
}

// printFailure is printError for what makes the tool end with 1. Kafka's ends with 0.
func (c *call) printFailure(text string) {
	c.printError(text)
	c.incomplete.Store(true)
}

// printError prints an error where Kafka's tool does, among the results.
func (c *call) printError(text string) { fmt.Fprintf(c.Out, "\nError: %s\n", text) }

// executionFailed is an error as Java's futures wrap it, and so as the tool shows it.
func executionFailed(err error) error {
	var rejection *cli.Error
	if !errors.As(err, &rejection) {
		return err
	}
	return &exception{"java.util.concurrent.ExecutionException", thrown(err)}
}

func checkGroups(c *call) error {
	if !c.has("validate-regex") {
		if err := c.required("bootstrap-server"); err != nil {
			return err
		}
	}
	const scopes = "[group], [all-groups]"
	noGroup := c.given("group", "all-groups") == 0
	if c.has("describe") {
		if noGroup {
			return misused("Option [describe] takes one of these options: %s", scopes)
		}
		if c.given("members", "offsets", "state") > 1 {
			return misused("Option [describe] takes at most one of these options: [members], [offsets], [state]")
		}
		if len(c.values["state"]) > 0 {
			return misused("Option [describe] does not take a value for [state]")
		}
	}
	if c.has("delete") {
		if noGroup {
			return misused("Option [delete] takes one of these options: %s", scopes)
		}
		if c.has("topic") {
			return misused("The consumer does not support topic-specific offset deletion from a consumer group.")
		}
	}
	if c.has("dry-run") && c.given("delete", "delete-offsets") > 0 { // Kafka's tool would delete all the same.
		return misused("Only Option [reset-offsets] accepts [dry-run]")
	}
	if c.has("delete-offsets") && c.given("group", "topic") < 2 {
		return misused("Option [delete-offsets] takes the following options: [group], [topic]")
	}
	if c.has("reset-offsets") {
		if c.given("dry-run", "execute") == 2 {
			return misused("Option [reset-offsets] only accepts one of [execute] and [dry-run]")
		}
		if c.given("dry-run", "execute") == 0 {
			fmt.Fprintln(c.Err, "WARN: No action will be performed as the --execute option is missing. In version 5.0, this command will require either --dry-run or --execute to be specified. You should add the --dry-run option explicitly if you are scripting this command and want to keep the current default behavior without prompting.")
		}
		if noGroup {
			return misused("Option [reset-offsets] takes one of these options: %s", scopes)
		}
		for _, place := range groupPlaces {
			if err := c.excluded(place, groupPlaces...); err != nil {
				return err
			}
		}
	}
	if err := c.excluded("group", "all-groups", "list"); err != nil {
		return err
	}
	if err := c.excluded("topic", "list", "describe"); err != nil {
		return err
	}
	if c.given(groupActions...) != 1 {
		return misused("Command must include exactly one action: --%s", strings.Join(groupActions, ", --"))
	}
	return nil
}

func validateRegex(c *call) error {
	text, err := c.text("validate-regex")
	if err != nil {
		return misused("%s", message(err))
	}
	var bad *syntax.Error
	if _, err := regexp.Compile(text); errors.As(err, &bad) {
		fmt.Fprintf(c.Out, "The regular expression `%s` is invalid: %s.\n", text, bad.Code)
		return nil
	}
	fmt.Fprintf(c.Out, "The regular expression `%s` is valid.\n", text)
	return nil
}

func listGroups(ctx context.Context, c *call, admin *cli.Admin) error {
	types, err := c.oneOf("type", "types", "Classic", "Consumer")
	if err != nil {
		return err
	}
	states, err := c.oneOf("state", "state", "PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Empty", "Assigning", "Reconciling")
	if err != nil {
		return err
	}
	groups, err := admin.ConsumerGroups(ctx, types, states)
	defer consumerGroups.report(c, err) // behind the groups of the brokers that answered
	if !c.has("type") && !c.has("state") {
		for _, g := range groups {
			fmt.Fprintln(c.Out, g.Group)
		}
		return nil
	}
	width := 15
	for _, g := range groups {
		width = max(width, len([]rune(g.Group)))
	}
	print := func(group, kind, state string) {
		fmt.Fprintf(c.Out, "%-*s", width+10, group)
		if c.has("type") {
			fmt.Fprintf(c.Out, " %-20s", kind)
		}
		if c.has("state") {
			fmt.Fprintf(c.Out, " %-20s", state)
		}
		fmt.Fprintln(c.Out)
	}
	print("GROUP", "TYPE", "STATE")
	for _, g := range groups {
		print(g.Group, cmp.Or(capitalized(g.GroupType), "Unknown"), cmp.Or(g.GroupState, "Unknown"))
	}
	return nil
}

// oneOf reads a list of words, each of which is one of those allowed in any case.
func (c *call) oneOf(name, what string, allowed ...string) (out []string, _ error) {
	text, err := c.text(name)
	if err != nil || text == "" {
		return nil, err
	}
	for word := range strings.SplitSeq(text, ",") {
		i := slices.IndexFunc(allowed, func(a string) bool { return strings.EqualFold(a, strings.TrimSpace(word)) })
		if i < 0 {
			return nil, wrongArgument("Invalid %s list '%s'. Valid %s are: %s", what, text, strings.TrimSuffix(what, "s")+"s", strings.Join(allowed, ", "))
		}
		out = append(out, allowed[i])
	}
	return out, nil
}

// chosen are the groups that --group or --all-groups mean.
func (c *call) chosen(ctx context.Context, admin *cli.Admin) ([]string, error) {
	if !c.has("all-groups") {
		return c.values["group"], nil
	}
	groups, err := admin.ConsumerGroups(ctx, nil, nil)
	var ids []string
	for _, g := range groups {
		ids = append(ids, g.Group)
	}
	return ids, err
}

func deleteGroups(ctx context.Context, c *call, admin *cli.Admin) error {
	ids, err := c.chosen(ctx, admin)
	if err != nil {
		return err
	}
	consumerGroups.delete(ctx, c, admin, ids, map[string]error{})
	return nil
}

func deleteConsumerOffsets(ctx context.Context, c *call, admin *cli.Admin) error {
	if c.has("all-topics") {
		committed, err := admin.Committed(ctx, c.values["group"][0])
		if err != nil {
			return err
		}
		if err := c.checkDeletionScopes(ctx, admin, committed); err != nil {
			return err
		}
	}
	return deleteOffsets(ctx, c, admin)
}

func deleteOffsets(ctx context.Context, c *call, admin *cli.Admin) error {
	group, err := c.text("group")
	if err != nil {
		return err
	}
	type row struct {
		cli.TopicPartition
		err error
	}
	var rows []row
	wanted, missing, err := c.spots(ctx, admin)
	if err != nil {
		return err
	}
	for _, m := range missing {
		rows = append(rows, row{cli.TopicPartition{Topic: m.topic, Partition: -1}, m.err})
	}
	req := kmsg.NewPtrOffsetDeleteRequest()
	req.Group = group
	for _, s := range wanted {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != s.Topic {
			t := kmsg.NewOffsetDeleteRequestTopic()
			t.Topic = s.Topic
			req.Topics = append(req.Topics, t)
		}
		p := kmsg.NewOffsetDeleteRequestTopicPartition()
		p.Partition = s.Partition
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	resp, err := req.RequestWith(ctx, admin)
	if err != nil {
		return err
	}
	whole := cli.Refusal(resp.ErrorCode, nil)
	first := whole
	responses := map[cli.TopicPartition]error{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err := cli.Refusal(p.ErrorCode, nil)
			responses[cli.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = err
			first = cmp.Or(first, err)
		}
	}
	for _, s := range wanted {
		rows = append(rows, row{s, cmp.Or(whole, responses[s])})
	}
	c.failUnlessGone(first)
	switch {
	case first == nil:
		fmt.Fprintf(c.Out, "Request succeeded for deleting offsets from group %s.\n", group)
	case errors.Is(first, kerr.InvalidGroupID), errors.Is(first, kerr.GroupIDNotFound), errors.Is(first, kerr.GroupAuthorizationFailed), errors.Is(first, kerr.NonEmptyGroup):
		c.printError(message(first))
	case errors.Is(first, kerr.GroupSubscribedToTopic), errors.Is(first, kerr.TopicAuthorizationFailed), errors.Is(first, kerr.UnknownTopicOrPartition):
		c.printError("Encountered some partition-level error, see the follow-up details.")
	default:
		c.printError("Encountered some unknown error: " + message(first))
	}
	slices.SortFunc(rows, func(a, b row) int { return a.Compare(b.TopicPartition) })
	width := 15
	for _, r := range rows {
		width = max(width, len(r.Topic))
	}
	fmt.Fprintf(c.Out, "\n%-*s %-10s %-15s", width, "TOPIC", "PARTITION", "STATUS")
	for _, r := range rows {
		partition, result := "-", "Successful"
		if r.Partition >= 0 {
			partition = strconv.Itoa(int(r.Partition))
		}
		if r.err != nil {
			result = "Error: " + thrown(r.err)
			c.failUnlessGone(r.err)
		}
		fmt.Fprintf(c.Out, "\n%-*s %-10s %-15s", width, r.Topic, partition, result)
	}
	fmt.Fprintln(c.Out)
	return nil
}

// absent is a topic that cannot be described.
type absent struct {
	topic string
	err   error
}

// spots are the partitions that --topic means, which may list some as topic:0,1, and the
// topics that cannot be described.
func (c *call) spots(ctx context.Context, admin *cli.Admin) (out []cli.TopicPartition, missing []absent, _ error) {
	var whole []string
	for _, text := range c.values["topic"] {
		if !strings.Contains(text, ":") {
			whole = append(whole, text)
			continue
		}
		parts := strings.Split(text, ":")
		if len(parts) != 2 || parts[1] == "" {
			return nil, nil, wrongArgument("Invalid topic arg '%s', expected topic name and partitions", text)
		}
		for _, id := range listed(strings.Split(parts[1], ",")) {
			n, err := strconv.ParseInt(id, 10, 32)
			if err != nil {
				return nil, nil, wrongArgument("Invalid partition '%s' specified in topic arg '%s''", id, text)
			}
			out = append(out, cli.TopicPartition{Topic: parts[0], Partition: int32(n)})
		}
	}
	if len(whole) > 0 {
		topics, err := admin.Topics(ctx, whole...)
		if err != nil {
			return nil, nil, err
		}
		for _, t := range topics.Sorted() {
			if err := cli.Refused(t.Err); err != nil {
				missing = append(missing, absent{t.Topic, err})
			}
			for _, p := range t.Partitions {
				out = append(out, cli.TopicPartition{Topic: t.Topic, Partition: p.Partition})
			}
		}
	}
	slices.SortFunc(out, cli.TopicPartition.Compare)
	return slices.Compact(out), missing, nil
}
