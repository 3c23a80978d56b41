package kafka

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

var logDirsTool = tool{
	name:  "kafka-log-dirs",
	does:  "Show which replicas are in which log directory, and their sizes",
	about: "This tool helps to query log directory usage on the specified brokers.",
	options: []option{
		serverOption,
		configOption,
		{name: "describe", about: "REQUIRED: describe the log directories."},
		{name: "topic-list", value: "topic,...", about: "Only these topics."},
		{name: "broker-list", value: "id,...", about: "Only these brokers."},
	},
	run:    runLogDirs,
	failed: topicsFailed,
}

// The fields are in the order in which Kafka's tool prints them.
type (
	logDirsReport struct {
		Brokers []brokerReport `json:"brokers"`
		Version int            `json:"version"`
	}
	brokerReport struct {
		Broker  int32       `json:"broker"`
		LogDirs []dirReport `json:"logDirs"`
	}
	dirReport struct {
		Partitions []replicaReport `json:"partitions"`
		Error      *string         `json:"error"`
		LogDir     string          `json:"logDir"`
	}
	replicaReport struct {
		Partition string `json:"partition"`
		Size      int64  `json:"size"`
		OffsetLag int64  `json:"offsetLag"`
		IsFuture  bool   `json:"isFuture"`
	}
)

func runLogDirs(ctx context.Context, c *call) error {
	a := c.arguments()
	topics, brokers := a.list("topic-list"), distinct(a.ids("broker-list"))
	if err := cmp.Or(c.required("bootstrap-server", "describe"), a.err); err != nil {
		return err
	}
	return c.withAdmin(ctx, func(ctx context.Context, admin *cli.Admin) error {
		live, err := liveBrokers(ctx, admin)
		if err != nil {
			return err
		}
		if unknown := without(brokers, live); len(unknown) > 0 {
			return c.quit("ERROR: The given brokers do not exist from --broker-list: %s. Current existent brokers: %s", text.Join(unknown, ","), text.Join(live, ","))
		}
		if len(brokers) == 0 {
			brokers = live
		}
		fmt.Fprintln(c.Out, "Querying brokers for log directories information")
		dirs := c.logDirs(ctx, admin, brokers, nil)
		responded := slices.Sorted(maps.Keys(dirs))
		fmt.Fprintf(c.Out, "Received log directory information from brokers %s\n", text.Join(responded, ","))
		report := logDirsReport{Version: 1, Brokers: []brokerReport{}}
		for _, id := range responded {
			report.Brokers = append(report.Brokers, brokerReport{id, reportDirs(dirs[id], topics)})
		}
		return printJSON(c.Out, report)
	})
}

// logDirs asks brokers where they keep some partitions, or all if none is named.
func (c *call) logDirs(ctx context.Context, admin *cli.Admin, brokers []int32, only []cli.TopicPartition) map[int32][]kmsg.DescribeLogDirsResponseDir {
	return askEach(c, brokers, "describe log directories", func(broker int32) ([]kmsg.DescribeLogDirsResponseDir, error) {
		req := kmsg.NewPtrDescribeLogDirsRequest()
		for topic, partitions := range byTopic(only) {
			req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: partitions})
		}
		resp, err := req.RequestWith(ctx, admin.Broker(broker))
		if err != nil {
			return nil, err
		}
		return resp.Dirs, cli.Refusal(resp.ErrorCode, nil)
	})
}

func reportDirs(dirs []kmsg.DescribeLogDirsResponseDir, topics []string) []dirReport {
	out := []dirReport{}
	for _, d := range dirs {
		found := map[cli.TopicPartition]kmsg.DescribeLogDirsResponseDirTopicPartition{}
		for _, t := range d.Topics {
			if len(topics) > 0 && !slices.Contains(topics, t.Topic) {
				continue
			}
			for _, p := range t.Partitions {
				found[topicPartition(t.Topic, p.Partition)] = p
			}
		}
		report := dirReport{LogDir: d.Dir, Partitions: []replicaReport{}}
		if err := cli.Refusal(d.ErrorCode, nil); err != nil {
			report.Error = new(class(err))
		}
		for _, tp := range partitionsIn(found) {
			p := found[tp]
			report.Partitions = append(report.Partitions, replicaReport{tp.String(), p.Size, p.OffsetLag, p.IsFuture})
		}
		out = append(out, report)
	}
	slices.SortFunc(out, func(a, b dirReport) int { return strings.Compare(a.LogDir, b.LogDir) })
	return out
}
