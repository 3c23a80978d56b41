package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli/kafka"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestHelpBeginsWithStartAndDev(t *testing.T) {
	out, errs, code := run(t, t.TempDir(), nil, "--help")
	commands := regexp.MustCompile(`(?m)^  ([a-z-]+)  `).FindAllStringSubmatch(out, 2)
	if code != 0 || len(commands) != 2 || commands[0][1] != "start" || commands[1][1] != "dev" {
		t.Errorf("%s%s", out, errs)
	}
}

// helpTexts returns the help of every command and of every Kafka tool, by the command's name.
func helpTexts(t *testing.T) map[string]string {
	t.Helper()
	texts := map[string]string{}
	var collect func(*cobra.Command)
	collect = func(cmd *cobra.Command) {
		texts[cmd.CommandPath()] = strings.Join([]string{cmd.Short, cmd.Long, cmd.Example, cmd.LocalFlags().FlagUsages()}, "\n")
		for _, sub := range cmd.Commands() {
			collect(sub)
		}
	}
	root := newRootCommand()
	addClients(root)
	collect(root)
	for _, name := range kafka.Names() {
		var out strings.Builder
		s := newSession()
		s.Out, s.Err = &out, &out
		if kafka.Run(t.Context(), s, name, []string{"--help"}); !strings.Contains(out.String(), "-") {
			t.Fatalf("%s prints no help: %s", name, out.String())
		}
		texts[name] = out.String()
	}
	return texts
}

func TestHelpUsesKafkasTerms(t *testing.T) {
	flagName := regexp.MustCompile(`--[\w.-]+`) // the names of flags are promised
	texts := helpTexts(t)
	for command, text := range texts {
		texts[command] = strings.ToLower(strings.Join(strings.Fields(flagName.ReplaceAllString(text, "")), " "))
	}
	for pattern, better := range testutil.PrivateWords {
		letters, private := regexp.MustCompile(pattern), regexp.MustCompile(`.{0,30}\b(`+pattern+`)\b.{0,30}`)
		for command, prose := range texts {
			if !letters.MatchString(prose) { // this search is much faster
				continue
			}
			for _, m := range private.FindAllStringSubmatch(prose, -1) {
				t.Errorf("%s: instead of %q write %s: ...%s...", command, m[1], better, m[0])
			}
		}
	}
}

func TestHelpShowsNoEmptyDefault(t *testing.T) {
	for command, text := range helpTexts(t) {
		if strings.Contains(text, "(default )") {
			t.Errorf("%s:\n%s", command, text)
		}
	}
}
