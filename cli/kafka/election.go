package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

var electionTool = tool{
	name:  "kafka-leader-election",
	does:  "Elect preferred or unclean leaders",
	about: "This tool attempts to elect a new leader for a set of topic partitions. The type of elections supported are preferred replicas and unclean replicas.",
	options: []option{
		serverOption,
		configOption,
		{name: "admin.config", value: "file", about: "The old name of --command-config."},
		{name: "election-type", value: "type", about: "REQUIRED: preferred lets the first replica lead. unclean gives a partition without a leader one that may lack records."},
		{name: "topic", value: "topic", about: "The topic of --partition."},
		{name: "partition", value: "n", about: "The one partition."},
		{name: "all-topic-partitions", about: "All partitions that need the election."},
		{name: "path-to-json-file", value: "file", about: `The partitions: {"partitions": [{"topic": "orders", "partition": 1}]}`},
	},
	run:    runElection,
	failed: topicsFailed,
}

// electionTypes are in the order of their numbers in the protocol.
var electionTypes = []string{"PREFERRED", "UNCLEAN"}

func commandFailed(format string, args ...any) error {
	return &exception{"org.apache.kafka.tools.AdminCommandFailedException", fmt.Sprintf(format, args...)}
}

func checkElection(c *call) error {
	switch missing := slices.DeleteFunc([]string{"bootstrap-server", "election-type"}, c.has); {
	case len(missing) > 0:
		return commandFailed("Missing required option(s): %s", strings.Join(missing, ", "))
	case c.given("topic", "all-topic-partitions", "path-to-json-file") != 1:
		return commandFailed("One and only one of the following options is required: topic, all-topic-partitions, path-to-json-file")
	case c.has("topic") && !c.has("partition"):
		return commandFailed("Missing required option(s): partition")
	case c.has("partition") && !c.has("topic"):
		return commandFailed("Option partition is only allowed if topic is used")
	}
	return cmp.Or(c.excluded("admin.config", "command-config"), c.renamed(deprecated, [2]string{"admin.config", "command-config"}))
}

func runElection(ctx context.Context, c *call) error {
	if err := checkElection(c); err != nil {
		return err
	}
	req, err := c.electionRequest()
	if err != nil {
		return err
	}
	return c.withAdmin(ctx, func(ctx context.Context, admin *cli.Admin) error {
		resp, err := req.RequestWith(ctx, admin)
		if err == nil {
			err = cli.Refusal(resp.ErrorCode, nil)
		}
		if err != nil {
			return err
		}
		return printElection(c, electionTypes[req.ElectionType], resp)
	})
}

func (c *call) electionRequest() (_ *kmsg.ElectLeadersRequest, err error) {
	a := c.arguments()
	req := kmsg.NewPtrElectLeadersRequest()
	kind := a.text("election-type")
	if req.ElectionType = int8(slices.Index(electionTypes, strings.ToUpper(kind))); req.ElectionType < 0 {
		return nil, cmp.Or(a.err, optionFault("OptionArgumentConversionException", "Cannot parse argument '%s' of option election-type", kind))
	}
	if c.has("all-topic-partitions") {
		return req, nil
	}
	partitions := []cli.TopicPartition{a.partition()}
	if c.has("path-to-json-file") {
		partitions, err = readElection(a.file("path-to-json-file"))
	}
	// An empty file must not become null, which asks for an election in every partition.
	req.Topics = []kmsg.ElectLeadersRequestTopic{}
	for topic, ids := range byTopic(partitions) {
		req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: topic, Partitions: ids})
	}
	return req, cmp.Or(a.err, err)
}

func readElection(text []byte) ([]cli.TopicPartition, error) {
	file, err := readPartitionFile(text)
	if err != nil {
		return nil, err
	}
	if file.Partitions == nil {
		return nil, &exception{operationFailed, `Replica election data is missing "partitions" field`}
	}
	if twice := repeated(file.partitions()); len(twice) > 0 {
		return nil, &exception{operationFailed, "Replica election data contains duplicate partitions: " + bracketed(twice)}
	}
	return file.partitions(), nil
}

func printElection(c *call, kind string, resp *kmsg.ElectLeadersResponse) error {
	results := map[cli.TopicPartition]error{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			results[topicPartition(t.Topic, p.Partition)] = cli.Refusal(p.ErrorCode, p.ErrorMessage)
		}
	}
	var elected, needless, failed []cli.TopicPartition
	for _, tp := range partitionsIn(results) {
		switch err := results[tp]; {
		case err == nil:
			elected = append(elected, tp)
		case errors.Is(err, kerr.ElectionNotNeeded):
			needless = append(needless, tp)
		default:
			failed = append(failed, tp)
		}
	}
	if len(elected) > 0 {
		fmt.Fprintf(c.Out, "Successfully completed leader election (%s) for partitions %s\n", kind, text.Join(elected, ", "))
	}
	if len(needless) > 0 {
		fmt.Fprintf(c.Out, "Valid replica already elected for partitions %s\n", text.Join(needless, ", "))
	}
	for _, tp := range failed {
		fmt.Fprintf(c.Out, "Error completing leader election (%s) for partition: %s: %s\n", kind, tp, thrown(results[tp]))
	}
	if len(failed) > 0 {
		return commandFailed("%d replica(s) could not be elected", len(failed))
	}
	return nil
}
