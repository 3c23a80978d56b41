package kafka

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
)

var clientMetricsTool = tool{
	name:  "kafka-client-metrics",
	does:  "Manage the subscriptions for client metrics",
	about: "This tool helps to manipulate and describe client metrics configurations.",
	options: []option{
		{name: "bootstrap-server", value: "host:port", about: "REQUIRED: the bootstrap servers."},
		{name: "command-config", value: "file", about: "Properties of the client."},
		{name: "alter", about: "Set up or change a subscription."},
		{name: "delete", about: "Delete a subscription."},
		{name: "describe", about: "Show what subscriptions say."},
		{name: "list", about: "List the names of all subscriptions."},
		{name: "name", value: "name", about: "The name of the subscription."},
		{name: "generate-name", about: "Generate a name."},
		{name: "interval", value: "ms", about: "How often clients push; empty for the default."},
		{name: "match", value: "k1=v1,k2=v2", separator: ',', about: "The clients that are meant, by client_id, client_instance_id, client_software_name, client_software_version, client_source_address or client_source_port, with a regular expression for each."},
		{name: "metrics", value: "m1,m2", separator: ',', about: "The prefixes of the metric names, or * for all."},
	},
	run:    runClientMetrics,
	failed: clientMetricsFailed,
}

func clientMetricsFailed(c *call, err error) int {
	if own := class(err); own == illegalArgument || strings.HasPrefix(own, "joptsimple.") {
		fmt.Fprintln(c.Err, message(err))
		fmt.Fprintln(c.Err, thrown(err))
		return 1
	}
	fmt.Fprintln(c.Out, "Error while executing client metrics command : "+message(err))
	c.log("ERROR", "org.apache.kafka.tools.ClientMetricsCommand", thrown(err)+"\n")
	return 1
}

func runClientMetrics(ctx context.Context, c *call) error {
	if c.given("alter", "delete", "describe", "list") != 1 {
		return misused("Command must include exactly one action: --alter, --delete, --describe or --list.")
	}
	if !c.has("bootstrap-server") {
		return wrongArgument("--bootstrap-server must be specified.")
	}
	for _, action := range []string{"delete", "describe", "list"} {
		if err := c.excluded(action, "generate-name", "interval", "match", "metrics"); err != nil {
			return err
		}
	}
	if err := c.excluded("list", "name"); err != nil {
		return err
	}
	switch {
	case c.has("alter") && c.given("name", "generate-name") != 1:
		return wrongArgument("One of --name or --generate-name must be specified with --alter.")
	case c.has("delete") && !c.has("name"):
		return wrongArgument("A client metrics resource name must be specified with --delete.")
	}
	name, err := c.text("name")
	if err != nil {
		return err
	}
	admin, end, err := c.admin(ctx, 0)
	if err != nil {
		return err
	}
	defer end()
	switch {
	case c.has("alter"):
		return c.alterClientMetrics(ctx, admin, name)
	case c.has("delete"):
		return c.deleteClientMetrics(ctx, admin, name)
	}
	names, err := subscriptions(ctx, admin)
	switch {
	case err != nil:
		return err
	case c.has("list"):
		fmt.Fprintln(c.Out, strings.Join(names, "\n"))
		return nil
	case c.has("name") && !slices.Contains(names, name):
		fmt.Fprintf(c.Out, "The client metric resource %s doesn't exist and doesn't have dynamic config.\n", name)
		return nil
	case c.has("name"):
		names = []string{name}
	}
	for _, name := range names {
		fmt.Fprintf(c.Out, "Client metrics configs for %s are:\n", name)
		configs, err := requests.SettingsQuery{Kind: kmsg.ConfigResourceTypeClientMetrics}.Of(ctx, admin, name)
		if err != nil {
			return err
		}
		for _, e := range configs {
			value := "null"
			if e.Value != nil {
				value = *e.Value
			}
			fmt.Fprintf(c.Out, "  %s=%s\n", e.Name, value)
		}
	}
	return nil
}

func (c *call) alterClientMetrics(ctx context.Context, admin *cli.Admin, name string) error {
	if c.has("generate-name") {
		name = rand.Text()[:22]
	}
	var changes []requests.SettingChange
	for _, o := range []struct{ option, key string }{{"interval", "interval.ms"}, {"metrics", "metrics"}, {"match", "match"}} {
		if !c.has(o.option) {
			continue
		}
		value := strings.Join(c.values[o.option], ",")
		if _, err := strconv.ParseInt(value, 10, 32); err != nil && value != "" && o.option == "interval" {
			return wrongArgument("Invalid interval value. Enter an integer, or leave empty to reset.")
		}
		change := requests.Set(o.key, &value)
		if value == "" {
			change = requests.Set(o.key, nil)
		}
		changes = append(changes, change)
	}
	if err := requests.AlterSettingsOf(ctx, admin, kmsg.ConfigResourceTypeClientMetrics, name, changes...); err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "Altered client metrics config for %s.\n", name)
	return nil
}

// deleteClientMetrics takes all settings away: a subscription without any is none.
func (c *call) deleteClientMetrics(ctx context.Context, admin *cli.Admin, name string) error {
	configs, err := requests.SettingsQuery{Kind: kmsg.ConfigResourceTypeClientMetrics}.Of(ctx, admin, name)
	if err != nil {
		return err
	}
	var changes []requests.SettingChange
	for _, e := range configs {
		changes = append(changes, requests.Set(e.Name, nil))
	}
	if err := requests.AlterSettingsOf(ctx, admin, kmsg.ConfigResourceTypeClientMetrics, name, changes...); err != nil {
		return err
	}
	fmt.Fprintf(c.Out, "Deleted client metrics config for %s.\n", name)
	return nil
}

func subscriptions(ctx context.Context, admin *cli.Admin) (names []string, err error) {
	req := kmsg.NewPtrListConfigResourcesRequest()
	req.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeClientMetrics)}
	resp, err := req.RequestWith(ctx, admin)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.ConfigResources {
		names = append(names, r.Name)
	}
	return names, cli.Refusal(resp.ErrorCode, nil)
}
