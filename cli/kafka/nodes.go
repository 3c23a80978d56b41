package kafka

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
)

// withAdmin runs a function with a client that --bootstrap-server and --command-config describe.
func (c *call) withAdmin(ctx context.Context, run func(context.Context, *cli.Admin) error) error {
	admin, end, err := c.admin(ctx, 0)
	if err != nil {
		return err
	}
	defer end()
	return run(ctx, admin)
}

// controlPlane takes the requests that the controller decides. Controllers do not answer
// Metadata, by which the client finds its way, so they are asked at the addresses that were given.
func (c *call) controlPlane(admin *cli.Admin) requests.Client {
	if c.has("bootstrap-controller") {
		var nodes firstToRespond
		for _, seed := range admin.Wire().SeedBrokers() {
			nodes = append(nodes, admin.Limited(seed))
		}
		return nodes
	}
	return admin
}

type firstToRespond []kmsg.Requestor

// Request implements kmsg.Requestor.
func (nodes firstToRespond) Request(ctx context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	for _, node := range nodes {
		if resp, err = node.Request(ctx, req); err == nil {
			break
		}
	}
	return resp, err
}

// ErrorFor implements requests.Client.
func (firstToRespond) ErrorFor(code int16, message *string) error { return cli.Refusal(code, message) }

func askAPIVersions(ctx context.Context, node kmsg.Requestor) (*kmsg.ApiVersionsResponse, error) {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "gregor", "cli"
	return req.RequestWith(ctx, node)
}

// requireVersion refuses an option that holds a change back if the cluster is too old for it. The
// client would leave the field out of the request, and the change would be made.
func (c *call) requireVersion(ctx context.Context, node kmsg.Requestor, option string, api kmsg.Key, version int16) error {
	if !c.has(option) {
		return nil
	}
	resp, err := askAPIVersions(ctx, node)
	if err != nil {
		return err
	}
	for _, served := range resp.ApiKeys {
		if served.ApiKey == api.Int16() && served.MaxVersion >= version {
			return nil
		}
	}
	return cli.WithMessage(kerr.UnsupportedVersion, "The cluster is too old for --"+option+".")
}

// liveBrokers are the ids of the brokers that serve, in order.
func liveBrokers(ctx context.Context, admin *cli.Admin) ([]int32, error) {
	cluster, err := admin.BrokerMetadata(ctx)
	return distinct(cluster.Brokers.NodeIDs()), err
}

// askEach asks brokers side by side, so that one that hangs does not use up the time of the
// others. A broker that fails is reported and left out.
func askEach[T any](c *call, brokers []int32, what string, ask func(broker int32) (T, error)) map[int32]T {
	responses, errs := make([]T, len(brokers)), make([]error, len(brokers))
	var asking sync.WaitGroup
	for i, id := range brokers {
		asking.Go(func() { responses[i], errs[i] = ask(id) })
	}
	asking.Wait()
	out := map[int32]T{}
	for i, id := range brokers {
		if errs[i] != nil {
			c.complain("Failed to %s on broker %d: %s", what, id, message(errs[i]))
			continue
		}
		out[id] = responses[i]
	}
	return out
}
