package kafka

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/internal/usergroup"
)

func namesGroup(wanted []rules) bool {
	return slices.ContainsFunc(wanted, func(w rules) bool {
		return slices.ContainsFunc(w.all, func(r rule) bool { return strings.HasPrefix(r.principal, usergroup.Prefix) })
	})
}

// readsGroups asks a broker whether it reads groups from tokens. The result only decides on a warning, so an error counts as no.
func readsGroups(ctx context.Context, admin *cli.Admin) bool {
	cluster, err := admin.BrokerMetadata(ctx)
	if err != nil || len(cluster.Brokers) == 0 {
		return false
	}
	id := cluster.Brokers[0].NodeID
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(id))}}
	resp, err := req.RequestWith(ctx, admin.Broker(id))
	if err != nil || len(resp.Resources) == 0 {
		return false
	}
	return slices.ContainsFunc(resp.Resources[0].Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
		return strings.HasSuffix(c.Name, usergroup.ClaimSetting) && c.Value != nil && *c.Value != ""
	})
}
