package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/internal/reset"
	"github.com/gregor-broker/gregor/internal/text"
)

var streamsGroups = groupKind{
	name: "streams", states: []string{"Stable", "Dead", "Empty", "Assigning", "Reconciling", "NotReady"},
	wrongKindError: func(id string) error {
		return missingGroup{wrongArgument("Group '%s' does not exist or is not a streams group.", id)}
	},
}

// missingGroup is an error in the tool's own words that counts as GROUP_ID_NOT_FOUND.
type missingGroup struct{ error }

func (e missingGroup) Unwrap() []error { return []error{e.error, kerr.GroupIDNotFound} }

var streamsGroupsTool = tool{
	name:  "kafka-streams-groups",
	does:  "List, describe, reset and delete Streams groups",
	about: "This tool helps to list, describe, delete and manage the offsets of streams groups.",
	options: slices.Concat([]option{serverOption}, optionsExcept(groupsTool.options, "bootstrap-server", "type", "topic", "all-topics", "validate-regex"), []option{
		{name: "topology", with: []string{"describe"}, about: "Ask for the description of the topology, which gregor does not store."},
		{name: "input-topic", value: "topic[:partition,...]", about: "The topic whose offsets are reset or deleted. May be repeated."},
		{name: "all-input-topics", about: "All source topics in which the group has offsets."},
		{name: "delete-internal-topic", value: "topic", about: "Delete this changelog or repartition topic after a reset. May be repeated."},
		{name: "delete-all-internal-topics", about: "Delete all of them, after a reset or with the group."},
	}),
	run:    runStreamsGroups,
	failed: streamsGroups.failed,
}

func checkStreamsGroups(c *call) error {
	noGroup, noTopic := c.given("group", "all-groups") == 0, c.given("input-topic", "all-input-topics") == 0
	switch err := c.checkGroupOptions("members", "offsets", "state", "topology"); {
	case err != nil:
		return err
	case c.given(groupActions...) != 1:
		return misused("Command must include exactly one action: --list, --describe, --delete, --reset-offsets, or --delete-offsets.")
	case c.has("delete-offsets") && (noTopic || !c.has("group")):
		return misused("Option [delete-offsets] takes the [group] and one of these options: [all-input-topics], [input-topic]")
	case noGroup && !c.has("list"):
		return misused("Option [%s] takes one of these options: [all-groups], [group]", groupActions[slices.IndexFunc(groupActions, c.has)])
	case c.has("delete") && !noTopic:
		return misused("Kafka Streams does not support topic-specific offset deletion from a streams group.")
	case c.has("reset-offsets") && noTopic && !c.has("from-file"):
		return misused("One of the reset scopes should be defined: --all-input-topics, --input-topic.")
	case c.has("execute") && !c.has("reset-offsets"):
		return misused("Only Option [reset-offsets] accepts [execute] or [dry-run]")
	case c.has("delete-all-internal-topics") && c.given("delete", "execute") == 0:
		return misused("Option [delete-all-internal-topics] takes [execute] when [reset-offsets] is used.")
	case c.has("delete-internal-topic") && !c.has("execute"):
		return misused("Option [delete-internal-topic] takes [reset-offsets] when [execute] is used.")
	}
	return c.excluded("input-topic", "list", "describe")
}

func runStreamsGroups(ctx context.Context, c *call) error {
	if err := checkStreamsGroups(c); err != nil {
		return err
	}
	// The code that is shared with kafka-consumer-groups knows these options by its names.
	for name, shared := range map[string]string{"input-topic": "topic", "all-input-topics": "all-topics"} {
		if c.has(name) {
			c.values[shared] = c.values[name]
		}
	}
	return c.runGroupAction(ctx, map[string]groupAction{
		"list": streamsGroups.list, "describe": describeStreamsGroups, "delete": deleteStreamsGroups,
		"reset-offsets": resetStreamsOffsets, "delete-offsets": deleteStreamsOffsets,
	})
}

// application is a Streams group.
type application struct {
	*kmsg.StreamsGroupDescribeResponseGroup
}

func (c *call) application(ctx context.Context, admin *cli.Admin, id string) (application, error) {
	return applicationOf(admin.DescribeStreamsGroups(ctx, []string{id}, c.has("topology"))[id])
}

func applicationOf(g requests.Result[*requests.StreamsGroup]) (application, error) {
	if g.Err == nil && g.Value.Topology == nil {
		g.Value.Topology = new(kmsg.StreamsGroupDescribeResponseGroupTopology)
	}
	return application{g.Value}, g.Err
}

func (g application) isInput(topic string) bool {
	return slices.ContainsFunc(g.Topology.Subtopologies, func(s kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology) bool {
		return slices.Contains(s.SourceTopics, topic)
	})
}

// offsets are those that the group has committed: with --all-input-topics, only in its source topics.
func (g application) offsets(ctx context.Context, c *call, admin *cli.Admin) (map[cli.TopicPartition]requests.Committed, error) {
	committed, err := admin.Committed(ctx, g.Group)
	if c.has("all-input-topics") {
		maps.DeleteFunc(committed, func(tp cli.TopicPartition, _ requests.Committed) bool { return !g.isInput(tp.Topic) })
	}
	return committed, err
}

var internalTopicEnding = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`-(changelog|repartition|subscription-(registration|response)-topic|KTABLE-FK-JOIN-SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d+-topic)$`)
})

// owns says whether Kafka Streams named a topic for this application. A source topic can be a
// table's changelog too, and is never the application's own.
func (g application) owns(topic string) bool {
	return strings.HasPrefix(topic, g.Group+"-") && internalTopicEnding().MatchString(topic) && !g.isInput(topic)
}

// internalTopics are the changelog and repartition topics of the topology.
func (g application) internalTopics() (topics []string) {
	for _, s := range g.Topology.Subtopologies {
		for _, t := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			if !g.isInput(t.Topic) {
				topics = append(topics, t.Topic)
			}
		}
	}
	return distinct(topics)
}

// doomedTopics are the internal topics that --delete-all-internal-topics deletes.
func (g application) doomedTopics(c *call) (out []string) {
	if !c.has("delete-all-internal-topics") {
		return nil
	}
	for _, topic := range g.internalTopics() {
		if g.owns(topic) {
			out = append(out, topic)
		} else {
			c.printFailure(fmt.Sprintf("The internal topic '%s' is not inferred as internal and thus will not be deleted with the group '%s'.", topic, g.Group))
		}
	}
	return out
}

// deleteInternalTopics reports its failure, and says whether it deleted topics.
func (c *call) deleteInternalTopics(ctx context.Context, admin *cli.Admin, id string, topics []string) bool {
	if len(topics) == 0 {
		return false
	}
	deleted, err := requests.DeleteTopics(ctx, admin, changeTimeout, topics...)
	for _, t := range deleted {
		if !errors.Is(t.Err, kerr.UnknownTopicOrPartition) {
			err = cmp.Or(err, t.Err)
		}
	}
	if err != nil {
		c.printFailure(fmt.Sprintf("Deleting internal topics for group '%s' failed due to %s", id, thrown(cli.Refused(err))))
	}
	return err == nil
}

func deleteStreamsGroups(ctx context.Context, c *call, admin *cli.Admin) error {
	ids := streamsGroups.chosen(ctx, c, admin)
	failed, err := streamsGroups.undeletable(ctx, admin, ids)
	if err != nil {
		return err
	}
	// Only the group knows its topics, so they are looked up before it is deleted.
	topics := map[string][]string{}
	var owners []string
	if c.has("delete-all-internal-topics") {
		owners = slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return failed[id] != nil })
	}
	described := admin.DescribeStreamsGroups(ctx, owners, false)
	for _, id := range owners {
		if g, err := applicationOf(described[id]); err != nil {
			failed[id] = err
		} else {
			topics[id] = g.doomedTopics(c)
		}
	}
	streamsGroups.delete(ctx, c, admin, ids, failed)
	var cleaned []string
	for _, id := range ids {
		if failed[id] == nil && c.deleteInternalTopics(ctx, admin, id, topics[id]) {
			cleaned = append(cleaned, id)
		}
	}
	if len(cleaned) > 0 {
		fmt.Fprintf(c.Out, "Deletion of associated internal topics of the streams groups ('%s') was successful.\n", strings.Join(cleaned, "', '"))
	}
	return nil
}

func deleteStreamsOffsets(ctx context.Context, c *call, admin *cli.Admin) error {
	if c.has("all-input-topics") {
		g, err := c.application(ctx, admin, c.values["group"][0])
		if err != nil {
			return err
		}
		committed, err := g.offsets(ctx, c, admin)
		if err != nil {
			return err
		}
		if err := c.checkDeletionScopes(ctx, admin, committed); err != nil {
			return err
		}
		for topic, ids := range byTopic(partitionsIn(committed)) {
			c.values["topic"] = append(c.values["topic"], topic+":"+text.Join(ids, ","))
		}
	}
	return deleteOffsets(ctx, c, admin)
}

func resetStreamsOffsets(ctx context.Context, c *call, admin *cli.Admin) error {
	planned, err := c.planStreamsResets(ctx, admin)
	if err != nil {
		return err
	}
	resets := plan{}
	t := newGrid(plainColumn("GROUP", 30), plainColumn("TOPIC", 30), plainColumn("PARTITION", 10), plainColumn("NEW-OFFSET", 15))
	var failure error
	for _, r := range planned {
		id := r.app.Group
		if err := r.execute(ctx, c, admin); err != nil {
			if len(resets) == 0 {
				return err
			}
			// The groups that were reset until here are printed before the error.
			c.complain("Error: The command stopped at group '%s'. The groups after it were not reset.", id)
			failure = err
			break
		}
		resets[id] = r.offsets
		for _, tp := range partitionsIn(resets[id]) {
			t.add(id, tp.Topic, tp.Partition, resets[id][tp])
		}
	}
	if c.has("export") || len(resets) == 0 {
		fmt.Fprintln(c.Out, resets.csv(len(c.values["group"]) == 1))
	} else {
		t.printApart(c)
	}
	return failure
}

// streamsReset has no offsets if the group is skipped.
type streamsReset struct {
	app     application
	offsets map[cli.TopicPartition]int64
	// namedTopics are the group's topics in --delete-internal-topic.
	namedTopics []string
}

// planStreamsResets resolves the whole command line, so that a wrong name changes nothing.
func (c *call) planStreamsResets(ctx context.Context, admin *cli.Admin) (planned []streamsReset, _ error) {
	for _, id := range streamsGroups.chosen(ctx, c, admin) {
		g, err := c.application(ctx, admin, id)
		if err != nil {
			return nil, err
		}
		offsets, err := g.planReset(ctx, c, admin)
		if err != nil {
			return nil, err
		}
		planned = append(planned, streamsReset{app: g, offsets: offsets})
	}
	hasOffsets := func(r streamsReset) bool { return r.offsets != nil }
	if c.incomplete.Load() && c.has("execute") && !c.has("all-groups") && slices.ContainsFunc(planned, hasOffsets) {
		return nil, c.quit("Error: Not all of the groups can be reset, so nothing was changed.")
	}
	for _, topic := range c.values["delete-internal-topic"] {
		owner, err := ownerOf(ctx, admin, planned, topic)
		if err != nil {
			return nil, err
		}
		if owner < 0 {
			return nil, c.quit("Error: '%s' is not an internal topic of the group, so nothing was changed. kafka-topics --delete deletes any topic.", topic)
		}
		planned[owner].namedTopics = append(planned[owner].namedTopics, topic)
	}
	return planned, nil
}

// ownerOf returns the index of the group that has an internal topic, or -1. The topic of a former store is in no topology.
// It belongs to the group with the longest matching id: shop-eu-s-changelog belongs to shop-eu rather than to shop.
func ownerOf(ctx context.Context, admin *cli.Admin, planned []streamsReset, topic string) (int, error) {
	if topic == "" {
		return -1, nil
	}
	if i := slices.IndexFunc(planned, func(r streamsReset) bool { return r.app.owns(topic) && slices.Contains(r.app.internalTopics(), topic) }); i >= 0 {
		return i, nil
	}
	if topics, err := admin.Topics(ctx, topic); err != nil || !topics.Has(topic) {
		return -1, err
	}
	groups, err := admin.GroupNames(ctx)
	owner := ""
	for _, id := range groups {
		if strings.HasPrefix(topic, id+"-") && len(id) > len(owner) {
			owner = id
		}
	}
	return slices.IndexFunc(planned, func(r streamsReset) bool { return r.app.Group == owner && r.app.owns(topic) }), err
}

// execute moves the group. Its internal topics are deleted only if that was not refused.
func (r streamsReset) execute(ctx context.Context, c *call, admin *cli.Admin) error {
	if r.offsets == nil || !c.has("execute") {
		return nil
	}
	if err := reset.Commit(ctx, admin, r.app.Group, r.offsets); err != nil {
		return c.commitError(r.app.Group, err)
	}
	c.deleteInternalTopics(ctx, admin, r.app.Group, distinct(append(r.app.doomedTopics(c), r.namedTopics...)))
	return nil
}

func (g application) planReset(ctx context.Context, c *call, admin *cli.Admin) (map[cli.TopicPartition]int64, error) {
	if len(g.Members) > 0 {
		c.printFailure(fmt.Sprintf(activeGroup, g.Group, g.State))
		return nil, nil
	}
	committed, err := g.offsets(ctx, c, admin)
	if err != nil {
		return nil, err
	}
	offsets, err := c.newOffsets(ctx, admin, g.Group, committed)
	if err != nil || offsets == nil {
		return nil, err
	}
	for tp := range offsets {
		if _, ok := committed[tp]; !ok && c.has("input-topic") && !g.isInput(tp.Topic) {
			c.printFailure("One or more topics are not part of the group '" + g.Group + "'.")
			return nil, nil
		}
	}
	return offsets, nil
}
