package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/node"
)

const (
	setBrokerSecrets  = "gregor kafka-configs --bootstrap-server HOST:PORT --alter --entity-type brokers %s --add-config-file FILE"
	trustStoreAtStart = `    Add the trust store's password to the node's configuration before its start. Without a trust store that it can read, the listener
    accepts no client certificate, and a node with a dynamic ssl.client.auth=required may not start.`
)

// printSecrets names the secrets that a restore point has left out, each with the command that sets it again.
func printSecrets(w io.Writer, point *node.RestorePoint) {
	if len(point.Secrets) == 0 {
		return
	}
	fmt.Fprintln(w, "A restore point has no private keys and passwords. When the cluster runs, put these settings in a properties file, and set them again:")
	for _, s := range point.Secrets {
		owner, command := "all brokers", fmt.Sprintf(setBrokerSecrets, "--entity-default")
		if s.Link != "" {
			owner = "the link " + s.Link + ", together with its other client properties"
			command = "gregor follow update " + s.Link + " --source-config FILE"
		} else if s.Broker != "" {
			owner, command = "broker "+s.Broker, fmt.Sprintf(setBrokerSecrets, "--entity-name "+s.Broker)
		}
		fmt.Fprintf(w, "  %s\n    %s\n", quotedIfOdd(owner+": "+strings.Join(s.Keys, ", ")), quotedIfOdd(command))
		if slices.ContainsFunc(s.Keys, func(key string) bool { return strings.HasSuffix(key, ".ssl.truststore.password") }) {
			fmt.Fprintln(w, trustStoreAtStart)
		}
	}
}
