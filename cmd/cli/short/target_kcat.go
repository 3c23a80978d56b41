package short

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/cmd/cli"
)

// kcatServersKey is librdkafka's name for bootstrap.servers.
const kcatServersKey = "metadata.broker.list"

func kcatServers(props cli.Properties) string {
	return strings.Join(splitServers(props[kcatServersKey]), ",")
}

// splitServers returns each address as HOST:PORT. librdkafka also takes spaces between addresses, and an address without a port.
func splitServers(list string) (addresses []string) {
	for address := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		if _, rest, ok := strings.Cut(address, "://"); ok {
			address = rest
		}
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(strings.Trim(address, "[]"), "9092")
		}
		addresses = append(addresses, address)
	}
	return addresses
}

// applyKcatServers replaces only the default address. The key has no effect in Kafka's Java clients, so it must not
// take a command away from a cluster that is named in another way.
func (f *flags) applyKcatServers(props cli.Properties, servers string) {
	if f.serversSource == serversByDefault {
		f.serversSource, props["bootstrap.servers"] = serversFromFile, servers
		return
	}
	chosen := splitServers(props["bootstrap.servers"])
	if slices.ContainsFunc(splitServers(servers), func(address string) bool { return slices.Contains(chosen, address) }) {
		return
	}
	source := "bootstrap.servers"
	switch {
	case f.clusterName != "":
		source = "the cluster " + f.clusterName
	case f.serversSource == serversFromEnvironment:
		source = "$" + BrokersVariable
	}
	fmt.Fprintf(f.session.Err, "warning: the command uses %s (%s), and not %s (%s); choose the brokers with -b\n",
		source, props["bootstrap.servers"], kcatServersKey, servers)
}
