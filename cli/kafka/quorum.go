package kafka

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/cli"
)

var quorumTool = tool{
	name:  "kafka-metadata-quorum",
	does:  "Describe, add and remove controllers",
	about: "This tool describes kraft metadata quorum status.",
	options: []option{
		{name: "bootstrap-server", value: "host:port", about: "The bootstrap servers."},
		{name: "bootstrap-controller", value: "host:port", about: "The bootstrap controllers."},
		{name: "command-config", value: "file", about: "Properties of the client. For add-controller, those of the controller too."},
	},
	commands: []command{{name: "describe", about: "Describe the controllers.", one: oneServer, options: []option{
		{name: "status", about: "Who leads, and who the others are."},
		{name: "replication", about: "How far each of them is."},
		{name: "human-readable", about: "With --replication: times as durations."},
	}}, addControllerCommand, removeControllerCommand},
	run:    runQuorum,
	failed: quorumFailed,
}

func quorumFailed(c *call, err error) int {
	var own *exception
	if errors.As(err, &own) && own.class == terse {
		fmt.Fprintln(c.Err, own.text)
		return 1
	}
	return topicsFailed(c, err)
}

func runQuorum(ctx context.Context, c *call) error {
	switch c.command {
	case addControllerCommand.name:
		return addController(ctx, c)
	case removeControllerCommand.name:
		return removeController(ctx, c)
	}
	return describeQuorum(ctx, c)
}

func describeQuorum(ctx context.Context, c *call) error {
	switch {
	case c.given("status", "replication") == 2:
		return &exception{terse, "Only one of --status or --replication should be specified with describe sub-command"}
	case c.given("status", "replication") == 0:
		return &exception{terse, "One of --status or --replication must be specified with describe sub-command"}
	case c.has("status") && c.has("human-readable"):
		return &exception{terse, "The option --human-readable is only supported along with --replication"}
	}
	admin, end, err := c.admin(ctx, 0)
	if err != nil {
		return err
	}
	defer end()
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic, topic.Partitions = "__cluster_metadata", []kmsg.DescribeQuorumRequestTopicPartition{kmsg.NewDescribeQuorumRequestTopicPartition()}
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, c.controlPlane(admin))
	if err == nil {
		err = cli.Refusal(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return executionFailed(err)
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return errors.New("the response does not describe the metadata partition")
	}
	q := &resp.Topics[0].Partitions[0]
	if err := cli.Refusal(q.ErrorCode, q.ErrorMessage); err != nil {
		return executionFailed(err)
	}
	i := slices.IndexFunc(q.CurrentVoters, func(v replica) bool { return v.ReplicaID == q.LeaderID })
	if i < 0 {
		return errors.New("no controller leads at the moment")
	}
	leader := q.CurrentVoters[i]
	if c.has("replication") {
		printReplication(c, q, leader)
		return nil
	}
	cluster, err := quorumClusterID(ctx, c, admin)
	if err != nil {
		return err
	}
	behind := slices.MinFunc(q.CurrentVoters, func(a, b replica) int { return cmp.Compare(a.LogEndOffset, b.LogEndOffset) })
	late := int64(0)
	if behind.ReplicaID != leader.ReplicaID {
		late = -1
		if leader.LastCaughtUpTimestamp >= 0 && behind.LastCaughtUpTimestamp >= 0 {
			late = leader.LastCaughtUpTimestamp - behind.LastCaughtUpTimestamp
		}
	}
	for _, line := range [][2]string{
		{"ClusterId", cluster},
		{"LeaderId", fmt.Sprint(q.LeaderID)},
		{"LeaderEpoch", fmt.Sprint(q.LeaderEpoch)},
		{"HighWatermark", fmt.Sprint(q.HighWatermark)},
		{"MaxFollowerLag", fmt.Sprint(leader.LogEndOffset - behind.LogEndOffset)},
		{"MaxFollowerLagTimeMs", fmt.Sprint(late)},
		{"CurrentVoters", replicas(q.CurrentVoters, resp.Nodes)},
		{"CurrentObservers", replicas(q.Observers, resp.Nodes)},
	} {
		fmt.Fprintf(c.Out, "%-23s %s\n", line[0]+":", line[1])
	}
	return nil
}

// quorumClusterID asks by DescribeCluster, which controllers answer too.
func quorumClusterID(ctx context.Context, c *call, admin *cli.Admin) (string, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	if c.has("bootstrap-controller") {
		req.EndpointType = 2
	}
	resp, err := req.RequestWith(ctx, c.controlPlane(admin))
	if err != nil {
		return "", err
	}
	return resp.ClusterID, cli.Refusal(resp.ErrorCode, resp.ErrorMessage)
}

type replica = kmsg.DescribeQuorumResponseTopicPartitionReplicaState

// replicas is a list of them with their addresses, in JSON.
func replicas(all []replica, nodes []kmsg.DescribeQuorumResponseNode) string {
	var out []string
	for _, r := range all {
		text := fmt.Sprintf(`{"id": %d`, r.ReplicaID)
		if r.ReplicaDirectoryID != [16]byte{} {
			text += fmt.Sprintf(`, "directoryId": "%s"`, directory(r.ReplicaDirectoryID))
		}
		var at []string
		for _, n := range nodes {
			for _, l := range n.Listeners {
				if n.NodeID == r.ReplicaID {
					at = append(at, fmt.Sprintf(`"%s://%s:%d"`, l.Name, l.Host, l.Port))
				}
			}
		}
		if len(at) > 0 {
			text += `, "endpoints": [` + strings.Join(at, ", ") + "]"
		}
		out = append(out, text+"}")
	}
	return "[" + strings.Join(out, ", ") + "]"
}

func directory(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

func printReplication(c *call, q *kmsg.DescribeQuorumResponseTopicPartition, leader replica) {
	rows := [][]string{{"NodeId", "DirectoryId", "LogEndOffset", "Lag", "LastFetchTimestamp", "LastCaughtUpTimestamp", "Status"}}
	at := func(millis int64) string {
		if millis >= 0 && c.has("human-readable") {
			return fmt.Sprintf("%d ms ago", time.Now().UnixMilli()-millis)
		}
		return strconv.FormatInt(millis, 10)
	}
	add := func(r replica, kind string) {
		rows = append(rows, []string{
			fmt.Sprint(r.ReplicaID), directory(r.ReplicaDirectoryID), fmt.Sprint(r.LogEndOffset), fmt.Sprint(leader.LogEndOffset - r.LogEndOffset),
			at(r.LastFetchTimestamp), at(r.LastCaughtUpTimestamp), kind,
		})
	}
	add(leader, "Leader")
	for _, r := range q.CurrentVoters {
		if r.ReplicaID != leader.ReplicaID {
			add(r, "Follower")
		}
	}
	for _, r := range q.Observers {
		add(r, "Observer")
	}
	for _, row := range rows {
		for i, cell := range row {
			width := 0
			for _, other := range rows {
				width = max(width, len(other[i]))
			}
			fmt.Fprintf(c.Out, "%-*s\t", width, cell)
		}
		fmt.Fprintln(c.Out)
	}
}
