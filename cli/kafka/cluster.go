package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/cli"
)

// connection are the options of tools with commands that say whom to ask.
var connection = []option{
	{name: "bootstrap-server", short: "b", value: "host:port", about: "The bootstrap servers."},
	{name: "bootstrap-controller", short: "C", value: "host:port", about: "The bootstrap controllers."},
	{name: "command-config", short: "c", value: "file", about: "Properties of the client."},
	{name: "config", value: "file", about: "The old name of --command-config."},
}

var oneServer = []string{"bootstrap-server", "bootstrap-controller"}

var clusterTool = tool{
	name:  "kafka-cluster",
	does:  "Show the cluster id and the nodes",
	about: "The Kafka cluster tool.",
	commands: []command{
		{name: "cluster-id", about: "Print the id of the cluster.", options: connection, one: oneServer},
		{name: "unregister", about: "Unregister a broker.", one: oneServer, options: append(slices.Clip(connection), option{name: "id", short: "i", value: "id", required: true, about: "The broker's id."})},
		{
			name: "unregister-controller", about: "Unregister a controller.", one: oneServer,
			options: append(slices.Clip(connection), option{name: "id", short: "i", value: "id", required: true, about: "The controller's id."}),
		},
		{name: "list-endpoints", about: "List the nodes.", one: oneServer, options: append(slices.Clip(connection), option{name: "include-fenced-brokers", about: "Those that are fenced, too."})},
		{name: "api-versions", about: "Print which versions of the APIs the nodes serve.", options: connection, one: oneServer},
	},
	run:    runCluster,
	failed: topicsFailed,
}

func runCluster(ctx context.Context, c *call) error {
	if c.given("config", "command-config") == 2 {
		return &exception{illegalArgument, "--config and --command-config cannot be specified together."}
	}
	if c.has("config") {
		fmt.Fprintln(c.Out, "Option --config has been deprecated and will be removed in a future version. Use --command-config instead.")
		c.values["command-config"] = c.values["config"]
	}
	admin, end, err := c.admin(ctx, 0)
	if err != nil {
		return err
	}
	defer end()
	switch c.command {
	case "api-versions":
		return printAPIVersions(ctx, c, admin)
	case "unregister":
		return unregister(ctx, c, admin)
	case "unregister-controller":
		return unregisterController(ctx, c, admin)
	}
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers, req.EndpointType = c.command != "cluster-id" && c.has("include-fenced-brokers"), 1
	if c.has("bootstrap-controller") {
		req.EndpointType = 2
	}
	resp, err := req.RequestWith(ctx, admin)
	if err == nil {
		err = cli.Refusal(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return executionFailed(err)
	}
	if c.command == "cluster-id" {
		fmt.Fprintf(c.Out, "Cluster ID: %s\n", resp.ClusterID)
		return nil
	}
	listEndpoints(c, resp.Brokers, req.EndpointType == 2)
	return nil
}

func listEndpoints(c *call, nodes []kmsg.DescribeClusterResponseBroker, controllers bool) {
	slices.SortFunc(nodes, func(a, b kmsg.DescribeClusterResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) })
	host, rack := 0, 0
	for _, n := range nodes {
		host = max(host, len(n.Host))
		if n.Rack != nil {
			rack = max(rack, len(*n.Rack))
		}
	}
	print := func(id, at, port, in, state, kind string) {
		fmt.Fprintf(c.Out, "%-10s %-*s %-10s %-*s ", id, host, at, port, cmp.Or(rack, 10), in)
		if !controllers {
			fmt.Fprintf(c.Out, "%-10s ", state)
		}
		fmt.Fprintf(c.Out, "%-15s\n", kind)
	}
	print("ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE")
	for _, n := range nodes {
		state, kind := "unfenced", "broker"
		if n.IsFenced {
			state = "fenced"
		}
		if controllers {
			kind = "controller"
		}
		print(fmt.Sprint(n.NodeID), n.Host, fmt.Sprint(n.Port), orNull(n.Rack), state, kind)
	}
}

func unregister(ctx context.Context, c *call, admin *cli.Admin) error {
	id, err := c.number("id", 32)
	if err != nil {
		return err
	}
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = int32(id)
	resp, err := req.RequestWith(ctx, admin)
	if err == nil {
		err = cli.Refusal(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return executionFailed(err)
	}
	fmt.Fprintf(c.Out, "Broker %d is no longer registered.\n", id)
	return nil
}

func unregisterController(ctx context.Context, c *call, admin *cli.Admin) error {
	id, err := c.number("id", 32)
	if err != nil {
		return err
	}
	if err := requestUnregistration(ctx, c, admin, int32(id)); err != nil {
		return executionFailed(err)
	}
	fmt.Fprintf(c.Out, "Controller %d is no longer registered.\n", id)
	return nil
}
