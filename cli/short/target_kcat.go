package short

import (
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/cli"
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

// useOrReject takes the brokers that a client file names if nothing else names any. Otherwise they must belong to the chosen cluster,
// because it is unknown which of the two the user means.
func (f *flags) useOrReject(props cli.Properties, key, servers string) error {
	if servers == "" {
		return nil
	}
	if f.serversSource == serversByDefault {
		f.serversSource, props["bootstrap.servers"] = serversFromFile, servers
	}
	chosen := splitServers(props["bootstrap.servers"])
	if slices.ContainsFunc(splitServers(servers), func(address string) bool { return slices.Contains(chosen, address) }) {
		return nil
	}
	source := "bootstrap.servers"
	switch {
	case f.clusterName != "":
		source = "the cluster " + f.clusterName
	case f.serversSource == serversFromEnvironment:
		source = "$" + BrokersVariable
	}
	return fmt.Errorf("%s has the brokers %s, but the client properties have %s=%s; choose with -b", source, props["bootstrap.servers"], key, servers)
}
