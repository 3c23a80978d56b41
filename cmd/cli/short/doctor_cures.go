package short

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/internal/diagnosis"
)

var (
	// cureCommand finds the first command of a cure, with all that follows. Users' names come only after its beginning.
	cureCommand       = regexp.MustCompile(`(?s)^(.*?\b[Rr]un: )(gregor .*)$`)
	nextSentence      = regexp.MustCompile(`^\. [A-Z]`)
	serverPlaceholder = regexp.MustCompile(`^(gregor kafka-\S+ --bootstrap-server) HOST(:PORT)?`)
)

// aimCure makes the commands in a cure reach the cluster that the doctor has examined.
func (f *flags) aimCure(cure string) string {
	parts := cureCommand.FindStringSubmatch(cure)
	if parts == nil {
		return cure
	}
	command, rest := cutCommand(parts[2])
	return parts[1] + f.aimCommand(command) + f.aimCure(rest)
}

// cutCommand ends a command before the next sentence, which begins outside of quotes.
func cutCommand(text string) (command, rest string) {
	quoted := false
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\'':
			quoted = !quoted
		case quoted:
		case text[i] == '\\':
			i++
		case nextSentence.MatchString(text[i:]):
			return text[:i], text[i:]
		}
	}
	return text, ""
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
