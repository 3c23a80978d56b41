package kafka

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/outcome"
	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

var topicsTool = tool{
	name:  "kafka-topics",
	does:  "Create, list, describe, alter and delete topics",
	about: "This tool helps to create, delete, describe, or change a topic.",
	options: []option{
		{name: "bootstrap-server", value: "host:port", about: "REQUIRED: the bootstrap servers."},
		{name: "command-config", value: "file", about: "Properties of the client."},
		{name: "list", about: "List all topics."},
		{name: "create", about: "Create a topic."},
		{name: "delete", about: "Delete a topic."},
		{name: "alter", about: "Add partitions to a topic. Its configuration is changed by kafka-configs."},
		{name: "describe", about: "Show partitions, replicas and configuration."},
		{name: "topic", value: "topic", about: "The topic; a regular expression, but with --create."},
		{name: "topic-id", value: "topic-id", about: "The id of the topic to describe."},
		{name: "config", value: "name=value", about: "A configuration of the new topic. May be repeated."},
		{name: "delete-config", value: "name", about: "No longer supported."},
		{name: "partitions", value: "n", about: "How many partitions the topic is to have."},
		{name: "replication-factor", value: "n", about: "How many replicas each partition is to have."},
		{name: "replica-assignment", value: "id:id,id:id,...", about: "The brokers of each partition, the preferred leader first."},
		{name: "under-replicated-partitions", about: "Describe only partitions with replicas that are not in sync."},
		{name: "unavailable-partitions", about: "Describe only partitions without a leader."},
		{name: "under-min-isr-partitions", about: "Describe only partitions with fewer replicas in sync than min.insync.replicas."},
		{name: "at-min-isr-partitions", about: "Describe only partitions with as many replicas in sync as min.insync.replicas."},
		{name: "topics-with-overrides", about: "Describe only topics with a configuration of their own."},
		{name: "if-exists", about: "Do nothing if there is no such topic."},
		{name: "if-not-exists", about: "Do not fail if the topic exists."},
		{name: "exclude-internal", about: "Leave out internal topics."},
		{name: "partition-size-limit-per-response", value: "n", about: "How many partitions the broker describes at once."},
	},
	run:    runTopics,
	failed: topicsFailed,
}

var (
	topicActions = []string{"create", "list", "alter", "describe", "delete"}
	topicReports = []string{"under-replicated-partitions", "under-min-isr-partitions", "at-min-isr-partitions", "unavailable-partitions"}
)

// topicsFailed is for what is wrong with the arguments; what the broker refuses is
// told by runTopics.
func topicsFailed(c *call, err error) int {
	fmt.Fprintf(c.Err, "%s\n%s\n", message(err), thrown(err))
	return 1
}

func runTopics(ctx context.Context, c *call) error {
	if err := checkTopics(c); err != nil {
		return err
	}
	admin, end, err := c.admin(ctx, 0)
	if err == nil {
		defer end()
		err = map[string]func(context.Context, *call, *cli.Admin) error{
			"create": createTopic, "list": listTopics, "alter": alterTopic, "describe": describeTopics, "delete": deleteTopics,
		}[topicActions[slices.IndexFunc(topicActions, c.has)]](ctx, c, admin)
	}
	var usage *usageError
	if err == nil || errors.As(err, &usage) {
		return err
	}
	fmt.Fprintf(c.Out, "Error while executing topic command : %s\n", message(err))
	c.log("ERROR", "org.apache.kafka.tools.TopicCommand", thrown(err)+"\n")
	return status(1)
}

func checkTopics(c *call) error {
	if c.given(topicActions...) != 1 {
		return misused("Command must include exactly one action: --list, --describe, --create, --alter or --delete")
	}
	if c.has("delete-config") {
		fmt.Fprintln(c.Err, "delete-config option is no longer supported and deprecated since version 4.0. The config will be fully removed in future releases.")
	}
	if !c.has("bootstrap-server") {
		return wrongArgument("--bootstrap-server must be specified")
	}
	if c.has("describe") && c.has("if-exists") {
		if c.given("topic", "topic-id") == 0 {
			return misused("--topic or --topic-id is required to describe a topic")
		}
		if c.given("topic", "topic-id") == 2 {
			fmt.Fprintln(c.Out, "Only topic id will be used when both --topic and --topic-id are specified and topicId is not Uuid.ZERO_UUID")
		}
	}
	if !c.has("list") && !c.has("describe") {
		if err := c.required("topic"); err != nil {
			return err
		}
	}
	if c.has("alter") {
		if c.has("config") {
			return misused("Option combination \"[[bootstrap-server], [config]]\" can't be used with option \"[alter]\" (To alter topic configurations, the kafka-configs tool can be used.)")
		}
		if err := c.required("partitions"); err != nil {
			return err
		}
	}
	for _, rule := range []struct {
		option string
		goes   []string
		not    []string
	}{
		{"config", []string{"alter", "create"}, nil},
		{"partitions", []string{"alter", "create"}, nil},
		{"replication-factor", []string{"create"}, nil},
		{"replica-assignment", []string{"alter", "create"}, nil},
		{"under-replicated-partitions", []string{"describe"}, []string{"topics-with-overrides"}},
		{"under-min-isr-partitions", []string{"describe"}, []string{"topics-with-overrides"}},
		{"at-min-isr-partitions", []string{"describe"}, []string{"topics-with-overrides"}},
		{"unavailable-partitions", []string{"describe"}, []string{"topics-with-overrides"}},
		{"topics-with-overrides", []string{"describe"}, topicReports},
		{"if-exists", []string{"alter", "delete", "describe"}, nil},
		{"if-not-exists", []string{"create"}, nil},
		{"exclude-internal", []string{"list", "describe"}, nil},
	} {
		bad := slices.DeleteFunc(slices.Clone(topicActions), func(a string) bool { return slices.Contains(rule.goes, a) })
		if err := c.excluded(rule.option, append(bad, rule.not...)...); err != nil {
			return err
		}
	}
	if c.has("create") {
		return c.excluded("replica-assignment", "partitions", "replication-factor")
	}
	return nil
}

func createTopic(ctx context.Context, c *call, admin *cli.Admin) error {
	name, err := c.text("topic")
	if err != nil {
		return err
	}
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, -1, -1
	if topic.ReplicaAssignment, err = createdReplicas(c); err != nil {
		return err
	}
	for _, text := range c.values["config"] {
		key, value, ok := strings.Cut(text, "=")
		if key, value = strings.TrimSpace(key), strings.TrimSpace(value); !ok || value == "" || strings.Contains(value, "=") {
			return wrongArgument("requirement failed: Invalid topic config: all configs to be added must be in the format \"key=val\".")
		}
		conf := kmsg.NewCreateTopicsRequestTopicConfig()
		conf.Name, conf.Value = key, kmsg.StringPtr(value)
		topic.Configs = append(slices.DeleteFunc(topic.Configs, func(old kmsg.CreateTopicsRequestTopicConfig) bool { return old.Name == key }), conf)
	}
	if strings.ContainsAny(name, "._") {
		fmt.Fprintln(c.Out, "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could collide. To avoid issues it is best to use either, but not both.")
	}
	if c.has("replication-factor") {
		n, err := c.number("replication-factor", 32)
		if err != nil {
			return err
		}
		if n < 1 || n > 32767 {
			return wrongArgument("The replication factor must be between 1 and 32767 inclusive")
		}
		topic.ReplicationFactor = int16(n)
	}
	if c.has("partitions") {
		n, err := c.number("partitions", 32)
		if err != nil {
			return err
		}
		if n < 1 {
			return wrongArgument("The partitions must be greater than 0")
		}
		topic.NumPartitions = int32(n)
	}
	changes, _, err := requests.CreateTopics(ctx, admin, changeTimeout, topic)
	if err = requests.FirstError(changes, err); c.has("if-not-exists") && errors.Is(err, kerr.TopicAlreadyExists) {
		return nil
	} else if err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "Created topic %s.\n", name)
	return nil
}

// changeTimeout is how long a broker may take for a change of topics.
const changeTimeout = 30 * time.Second

func createdReplicas(c *call) (out []kmsg.CreateTopicsRequestTopicReplicaAssignment, _ error) {
	lists, err := c.replicas()
	for i, brokers := range lists {
		r := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		r.Partition, r.Replicas = int32(i), brokers
		out = append(out, r)
	}
	return out, err
}

// replicas are the brokers of each partition, as --replica-assignment says.
func (c *call) replicas() (lists [][]int32, _ error) {
	assignment, err := c.text("replica-assignment")
	if err != nil || assignment == "" {
		return nil, err
	}
	for _, part := range listed(strings.Split(assignment, ",")) {
		var brokers, twice []int32
		for id := range strings.SplitSeq(part, ":") {
			n, err := strconv.ParseInt(strings.TrimSpace(id), 10, 32)
			if err != nil {
				return nil, wrongArgument("For input string: \"%s\"", strings.TrimSpace(id))
			}
			if slices.Contains(brokers, int32(n)) {
				twice = append(twice, int32(n))
			}
			brokers = append(brokers, int32(n))
		}
		if len(twice) > 0 {
			return nil, &exception{"org.apache.kafka.tools.AdminCommandFailedException", "Partition replica lists may not contain duplicate entries: " + text.Join(twice, ",")}
		}
		if lists = append(lists, brokers); len(brokers) != len(lists[0]) {
			return nil, &exception{"org.apache.kafka.tools.AdminOperationException", fmt.Sprintf("Partition %d has different replication factor: [%s]", len(lists)-1, strings.ReplaceAll(text.Join(brokers, ","), ",", ", "))}
		}
	}
	return lists, nil
}

func listTopics(ctx context.Context, c *call, admin *cli.Admin) error {
	topics, err := c.topics(ctx, admin)
	if err == nil {
		fmt.Fprintln(c.Out, strings.Join(names(topics), "\n"))
	}
	return err
}

func names(topics []kadm.TopicDetail) (out []string) {
	for _, t := range topics {
		out = append(out, t.Topic)
	}
	return out
}

// topics are those that --topic means, in order of their names.
func (c *call) topics(ctx context.Context, admin *cli.Admin) ([]kadm.TopicDetail, error) {
	text, err := c.text("topic")
	if err != nil {
		return nil, err
	}
	wanted := func(string) bool { return true }
	if c.has("topic") {
		if wanted, err = topicFilter(text); err != nil {
			return nil, err
		}
	}
	all, err := admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all.Sorted(), func(t kadm.TopicDetail) bool {
		return !wanted(t.Topic) || c.has("exclude-internal") && internal(t.Topic)
	}), nil
}

func internal(topic string) bool {
	return topic == "__consumer_offsets" || topic == "__transaction_state" || topic == "__share_group_state"
}

// topicFilter reads a list of names or regular expressions as Kafka's tools do.
func topicFilter(text string) (func(string) bool, error) {
	text = strings.ReplaceAll(strings.ReplaceAll(strings.TrimSpace(text), ",", "|"), " ", "")
	text = strings.Trim(text, `"'`)
	pattern, err := regexp.Compile(`^(?:` + text + `)$`)
	if err != nil {
		return nil, &exception{"java.lang.RuntimeException", text + " is an invalid regex."}
	}
	return pattern.MatchString, nil
}

func (c *call) mustExist(topics []kadm.TopicDetail) error {
	if name, _ := c.text("topic"); name != "" && !c.has("if-exists") && len(topics) == 0 {
		return wrongArgument("Topic '%s' does not exist as expected", name)
	}
	return nil
}

func alterTopic(ctx context.Context, c *call, admin *cli.Admin) error {
	count, err := c.number("partitions", 32)
	if err != nil {
		return err
	}
	assigned, err := c.replicas()
	if err != nil {
		return err
	}
	topics, err := c.topics(ctx, admin)
	if err == nil {
		err = c.mustExist(topics)
	}
	if err != nil || len(topics) == 0 {
		return err
	}
	var growths []requests.Growth
	// A pattern such as .* is meant for the applications' topics. More partitions for a coordinator's topic would lose its state.
	forApplications := slices.ContainsFunc(topics, func(t kadm.TopicDetail) bool { return !internal(t.Topic) })
	for _, t := range topics {
		if forApplications && internal(t.Topic) {
			fmt.Fprintf(c.Err, "WARNING: %s keeps its partitions, because their number decides where its coordinator finds each key.\n", t.Topic)
			continue
		}
		grown := requests.Growth{Topic: t.Topic, Count: int32(count)}
		if len(assigned) > 0 {
			// The broker rejects a list that is too short, but would choose the replicas itself for null.
			grown.Assignment = []kmsg.CreatePartitionsRequestTopicAssignment{}
		}
		for _, brokers := range assigned[min(len(t.Partitions), len(assigned)):] {
			a := kmsg.NewCreatePartitionsRequestTopicAssignment()
			a.Replicas = brokers
			grown.Assignment = append(grown.Assignment, a)
		}
		growths = append(growths, grown)
	}
	changes, err := requests.AddPartitions(ctx, admin, changeTimeout, false, growths...)
	var tally outcome.Tally
	for _, t := range changes {
		if rejection, ok := errors.AsType[*cli.Error](t.Err); ok {
			t.Err = kerr.ErrorForCode(rejection.Code) // the tally judges by the code
		}
		tally.Add(t.Name, t.Err)
	}
	if result := tally.Err(); outcome.Of(result) == outcome.PartlyDone {
		c.complain("%s", outcome.Explain("Error: Only some topics got more partitions", result))
	}
	return requests.FirstError(changes, err)
}

func deleteTopics(ctx context.Context, c *call, admin *cli.Admin) error {
	topics, err := c.topics(ctx, admin)
	if err == nil {
		err = c.mustExist(topics)
	}
	if err != nil || len(topics) == 0 {
		return err
	}
	return requests.FirstError(requests.DeleteTopics(ctx, admin, changeTimeout, names(topics)...))
}
