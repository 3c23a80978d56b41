package short

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/internal/diagnosis"
)

var (
	// cureCommand finds the command with which a cure ends. Users' names come only after its beginning.
	cureCommand       = regexp.MustCompile(`(?s)^(.*?\b[Rr]un: )(gregor .*)$`)
	serverPlaceholder = regexp.MustCompile(`^(gregor kafka-\S+ --bootstrap-server) HOST(:PORT)?`)
)

// aimCure makes the command in a cure reach the cluster that the doctor has examined. It repeats no -X, which may have a password.
func (f *flags) aimCure(cure string) string {
	parts := cureCommand.FindStringSubmatch(cure)
	if parts == nil || strings.HasPrefix(parts[2], "gregor tier ls") { // which reads the bucket, and not the cluster
		return cure
	}
	advice, command := parts[1], parts[2]
	servers := f.loaded["bootstrap.servers"]
	if tool := serverPlaceholder.FindStringSubmatch(command); tool != nil {
		target := " " + diagnosis.ShellWord(servers) + option("--command-config", cmp.Or(f.config, f.cluster.Config))
		return advice + tool[1] + target + command[len(tool[0]):]
	}
	target := option("--cluster", f.clusterName)
	if f.given("brokers") || f.clusterName == "" && f.serversSource != cli.DefaultServers {
		target += option("-b", servers)
	}
	target += option("--config", f.config)
	if options, name, ends := strings.Cut(command, " -- "); ends && !strings.Contains(options, "'") {
		return advice + options + target + " -- " + name
	}
	return advice + command + target
}

func option(name, value string) string {
	if value == "" {
		return ""
	}
	return " " + name + " " + diagnosis.ShellWord(value)
}
