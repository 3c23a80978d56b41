package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/apiname"
)

var apiVersionsTool = tool{
	name:  "kafka-broker-api-versions",
	does:  "Show which versions of the APIs brokers serve",
	about: "This tool helps to retrieve broker version information.",
	options: []option{
		{name: "bootstrap-server", value: "host:port", about: "REQUIRED: the bootstrap servers."},
		{name: "command-config", value: "file", about: "Properties of the client."},
	},
	run:    runAPIVersions,
	failed: topicsFailed,
}

func runAPIVersions(ctx context.Context, c *call) error {
	if err := c.required("bootstrap-server"); err != nil {
		return err
	}
	admin, end, err := c.admin(ctx, 0)
	if err != nil {
		return err
	}
	defer end()
	return printAPIVersions(ctx, c, admin)
}

func printAPIVersions(ctx context.Context, c *call, admin *cli.Admin) error {
	brokers, err := admin.ListBrokers(ctx)
	if err != nil {
		return err
	}
	slices.SortFunc(brokers, func(a, b kadm.BrokerDetail) int { return cmp.Compare(a.NodeID, b.NodeID) })
	for _, b := range brokers {
		who := fmt.Sprintf("%s:%d (id: %d rack: %s isFenced: false)", b.Host, b.Port, b.NodeID, orNull(b.Rack))
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "gregor", "cli"
		resp, err := req.RequestWith(ctx, admin.Broker(b.NodeID))
		if err == nil {
			err = cli.Refusal(resp.ErrorCode, nil)
		}
		if err != nil {
			fmt.Fprintf(c.Out, "%s -> ERROR: %s\n", who, thrown(err))
			continue
		}
		fmt.Fprintf(c.Out, "%s -> (\n\t%s\n)\n", who, strings.Join(apiVersions(resp.ApiKeys), ",\n\t"))
	}
	return nil
}

// apiVersions tells of each API that clients use, in order of the keys.
func apiVersions(served []kmsg.ApiVersionsResponseApiKey) (out []string) {
	byKey := map[int16]kmsg.ApiVersionsResponseApiKey{}
	last := int16(lastKey)
	for _, v := range served {
		byKey[v.ApiKey] = v
		last = max(last, v.ApiKey)
	}
	for key := range last + 1 {
		v, ok := byKey[key]
		if !ok {
			if key <= lastKey && !slices.Contains(betweenNodes, key) {
				out = append(out, fmt.Sprintf("%s(%d): UNSUPPORTED", apiname.Of(key), key))
			}
			continue
		}
		versions := fmt.Sprint(v.MinVersion)
		if v.MaxVersion != v.MinVersion {
			versions = fmt.Sprintf("%d to %d", v.MinVersion, v.MaxVersion)
		}
		if key > lastKey {
			out = append(out, fmt.Sprintf("UNKNOWN(%d): %s", key, versions))
			continue
		}
		note := fmt.Sprintf("usable: %d", min(v.MaxVersion, latestVersion(key)))
		if latestVersion(key) < v.MinVersion {
			note = "unusable: node too new"
		}
		out = append(out, fmt.Sprintf("%s(%d): %s [%s]", apiname.Of(key), key, versions, note))
	}
	return out
}

// lastKey is the last API that this release of Kafka knows.
const lastKey = 94

// betweenNodes are the APIs that no client uses.
var betweenNodes = []int16{4, 5, 6, 7, 52, 53, 54, 56, 58, 59, 62, 63, 67, 70, 73, 82}

// latestVersion is the newest version of an API that Kafka's clients of this release
// speak.
func latestVersion(key int16) int16 {
	if key == kmsg.InitProducerID.Int16() {
		return 6
	}
	if req := kmsg.RequestForKey(key); req != nil {
		return req.MaxVersion()
	}
	return 0
}
