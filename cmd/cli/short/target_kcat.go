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

// applyKcatServers replaces only the default address. Up to 0.7.0, the key had no effect, and scripts that name their cluster in another
// way must keep that cluster. COMPAT(0.7)
func (f *flags) applyKcatServers(props cli.Properties, servers string) {
	if f.serversSource == cli.DefaultServers {
		f.serversSource, props["bootstrap.servers"] = cli.ServersFromFile, servers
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
	case f.serversSource == cli.ServersFromEnvironment:
		source = "$" + BrokersVariable
	}
	fmt.Fprintf(f.session.Err, "warning: the command uses %s (%s), and not %s (%s); choose the brokers with -b\n",
		source, props["bootstrap.servers"], kcatServersKey, servers)
}
