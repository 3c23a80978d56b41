package short

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/internal/diagnosis"
)

var serverPlaceholder = regexp.MustCompile(`^(gregor kafka-\S+ --bootstrap-server) HOST(:PORT)?`)

// aimCure makes the commands in a cure reach the cluster that the doctor has examined.
func (f *flags) aimCure(cure string) string {
	before, command, after := diagnosis.CutCommand(cure)
	if command == "" {
		return cure
	}
	return before + f.aimCommand(command) + f.aimCure(after)
}

// aimCommand repeats no -X, which may have a password.
func (f *flags) aimCommand(command string) string {
	if strings.HasPrefix(command, "gregor tier ls") { // which reads the bucket, and not the cluster
		return command
	}
	servers := f.loaded["bootstrap.servers"]
	if tool := serverPlaceholder.FindStringSubmatch(command); tool != nil {
		target := " " + diagnosis.ShellWord(servers) + option("--command-config", cmp.Or(f.config, f.cluster.Config))
		return tool[1] + target + command[len(tool[0]):]
	}
	target := option("--cluster", f.clusterName)
	if f.given("brokers") || f.clusterName == "" && f.serversSource != cli.DefaultServers {
		target += option("-b", servers)
	}
	target += option("--config", f.config)
	if options, name, ends := strings.Cut(command, " -- "); ends && !strings.Contains(options, "'") {
		return options + target + " -- " + name
	}
	return command + target
}

func option(name, value string) string {
	if value == "" {
		return ""
	}
	return " " + name + " " + diagnosis.ShellWord(value)
}
