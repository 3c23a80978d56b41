package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/cli"
)

var allGroupsTool = tool{
	name:  "kafka-groups",
	does:  "List groups of all types",
	about: "This tool helps to list groups of all types.",
	options: []option{
		serverOption,
		configOption,
		{name: "list", about: "REQUIRED: list the groups."},
		{name: "group-type", value: "type", about: "Only those of a type: classic, consumer, share or streams."},
		{name: "protocol", value: "protocol", about: "Only those with a protocol, as connect."},
		{name: "consumer", about: "Only groups of consumers, of either type."},
		{name: "share", about: "Only share groups."},
		{name: "streams", about: "Only Streams groups."},
	},
	run:    runAllGroups,
	failed: topicsFailed,
}

func capitalized(word string) string {
	first, rest := firstRune(word)
	return strings.ToUpper(first) + strings.ToLower(rest)
}

// groupFilter says which groups the options mean.
func (c *call) groupFilter() (func(kmsg.ListGroupsResponseGroup) bool, error) {
	a := c.arguments()
	kind, protocol := strings.ToLower(a.text("group-type")), a.text("protocol")
	if c.has("group-type") && !slices.Contains([]string{"classic", "consumer", "share", "streams"}, kind) {
		return nil, wrongArgument("--group-type must be a valid group type.")
	}
	for _, name := range []string{"consumer", "share", "streams"} {
		a.err = cmp.Or(a.err, c.excluded(name, "group-type", "protocol", "share", "streams"))
		if c.has(name) {
			kind = name
		}
	}
	return func(g kmsg.ListGroupsResponseGroup) bool {
		if c.has("consumer") {
			return g.ProtocolType == "" || g.ProtocolType == "consumer"
		}
		return (kind == "" || strings.EqualFold(kind, g.GroupType)) && (!c.has("protocol") || protocol == g.ProtocolType)
	}, a.err
}

func runAllGroups(ctx context.Context, c *call) error {
	wanted, err := c.groupFilter()
	switch {
	case !c.has("bootstrap-server"):
		return misused("Missing required option(s) [bootstrap-server]")
	case !c.has("list"):
		return misused("Command must include exactly one action: --list.")
	case err != nil:
		return err
	}
	return c.withAdmin(ctx, func(ctx context.Context, admin *cli.Admin) error {
		groups, err := admin.Groups(ctx, nil, nil)
		groups = slices.DeleteFunc(groups, func(g kmsg.ListGroupsResponseGroup) bool { return !wanted(g) })
		width := 20
		for _, g := range groups {
			width = max(width, utf8.RuneCountInString(g.Group), len(g.ProtocolType))
		}
		fmt.Fprintf(c.Out, "%-*s %-*s %-*s\n", width, "GROUP", width, "TYPE", width, "PROTOCOL")
		for _, g := range groups {
			fmt.Fprintf(c.Out, "%-*s %-*s %-*s \n", width, g.Group, width, capitalized(g.GroupType), width, g.ProtocolType)
		}
		return err
	})
}
