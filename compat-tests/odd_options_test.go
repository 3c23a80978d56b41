package compat

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

var oddLinesFlag = flag.String("lines", "", "TestOddOptions runs only the command lines that match this regular expression")

// TestOddOptions derives odd command lines from the correct ones in oddTools. It runs each with Apache Kafka's tool and with gregor's,
// on brokers with the same content. Both must leave the same state, and gregor's tool must fail where Kafka's does.
func TestOddOptions(t *testing.T) {
	needAll(t)
	bin := world.Gregor(t)
	dir, chosen := t.TempDir(), regexp.MustCompile(*oddLinesFlag)
	for name, text := range oddFiles {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, tool := range oddTools {
		t.Run(tool.name, func(t *testing.T) {
			t.Parallel()
			tool.checkCoverage(t)
			jvm, err := harness.NewTools()
			harness.Must(t, err)
			defer jvm.Close()
			cluster := newOddCluster(t, bin, dir)
			ran, changed := 0, 0
			for _, line := range tool.variants() {
				// Kafka's tool does not end with an empty transactional id.
				if !chosen.MatchString(line.String()) || strings.HasSuffix(line.String(), "--transactionalId ''") {
					continue
				}
				inJVM := func(args []string) (*harness.Ran, error) {
					return jvm.Run(toolTimeout, toolClasses[tool.name], args, "")
				}
				kafka := cluster.try(line, inJVM)
				if strings.Contains(kafka.Out, "TimeoutException") { // A cold JVM can exceed the five seconds of the tools for groups.
					kafka = cluster.try(line, inJVM)
				}
				gregor := cluster.try(line, func(args []string) (*harness.Ran, error) {
					cmd := exec.Command(bin, append([]string{tool.name}, args...)...)
					out, errOut, err := tryProgram(cmd, "")
					if cmd.ProcessState == nil {
						return nil, err
					}
					return &harness.Ran{Out: out, Err: errOut, Code: cmd.ProcessState.ExitCode()}, nil
				})
				if strings.Contains(gregor.Err, "warning: --command-config is empty") { // Kafka's tool fails, and gregor's does without the option
					line = slices.DeleteFunc(line, func(option []string) bool { return option[0] == "--command-config" || option[0] == "--admin.config" })
					kafka = cluster.try(line, inJVM)
				}
				if ran++; kafka.changes != "" {
					changed++
				}
				if !tool.agree(line, kafka, gregor) {
					t.Errorf("%s\nkafka:  %s\ngregor: %s", line, kafka, gregor)
				}
			}
			t.Logf("%d command lines, of which %d changed the cluster", ran, changed)
		})
	}
}

// oddTool has the command lines of one tool, without the address.
type oddTool struct {
	name string
	// correct lines are varied. An option is left out, repeated, given a malformed value, or joined by another option.
	correct []string
	// others has the options that are in no correct line. literal lines are run as they are.
	others  string
	literal []string
	// stricter matches the lines that gregor's tool rejects on purpose. lenient matches those that it carries out on purpose, although
	// Kafka's tool changes nothing.
	stricter, lenient []string
}

func (tool oddTool) agree(line commandLine, kafka, gregor oddResult) bool {
	matches := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(line.String()) }
	// An option without its value takes the next option as its value. Kafka's tools drop the word that is then left over.
	leftOver := matches(`--\S+ --\S+ [^-]`) && strings.Contains(gregor.Out+gregor.Err, "another word follows")
	// Kafka's tool resets the group before it finds that it cannot delete the topic.
	wrongTopic := strings.Contains(gregor.Err, "is not an internal topic of the group")
	return kafka.changes == gregor.changes && (kafka.Code == 0 || gregor.Code != 0) ||
		gregor.Code != 0 && gregor.changes == "" && (leftOver || wrongTopic || slices.ContainsFunc(tool.stricter, matches)) ||
		kafka.changes == "" && slices.ContainsFunc(tool.lenient, matches)
}

// checkCoverage fails if the table lacks an option of the tool. Addresses are left out, because a malformed address may name another host.
func (tool oddTool) checkCoverage(t *testing.T) {
	promised, err := os.ReadFile("../release/promise/kafka-tools.txt")
	if err != nil {
		t.Fatal(err)
	}
	used := strings.Fields(strings.Join(slices.Concat(tool.correct, tool.literal, []string{tool.others, commonOptions}), " "))
	for _, m := range regexp.MustCompile(`(?m)^`+tool.name+` (--\S+)`).FindAllStringSubmatch(string(promised), -1) {
		if !slices.Contains(used, m[1]) && !strings.HasPrefix(m[1], "--bootstrap-") {
			t.Errorf("no command line has %s", m[1])
		}
	}
}

const commonOptions = "--help --version --command-config DIR/empty"

// commandLine is a list of options, each with its value if it has one.
type commandLine [][]string

// parseCommandLine splits at spaces. Two single quotes stand for an empty value.
func parseCommandLine(text string) (line commandLine) {
	for word := range strings.FieldsSeq(text) {
		if strings.HasPrefix(word, "--") || line == nil {
			line = append(line, nil)
		}
		line[len(line)-1] = append(line[len(line)-1], strings.Trim(word, "'"))
	}
	return line
}

func (line commandLine) String() string {
	words := slices.Concat(line...)
	for i, word := range words {
		if word == "" || strings.Contains(word, " ") {
			words[i] = "'" + word + "'"
		}
	}
	return strings.Join(words, " ")
}

// variants tries each variation once for each action, which is the first word of a line.
func (tool oddTool) variants() (lines []commandLine) {
	seen := map[string]bool{}
	add := func(line commandLine, variation ...any) {
		if key := fmt.Sprintf("%q", variation); !seen[key] && !seen[line.String()] {
			seen[key], seen[line.String()], lines = true, true, append(lines, line)
		}
	}
	options := parseCommandLine(tool.others + " " + commonOptions)
	for _, text := range tool.correct {
		options = append(options, parseCommandLine(text)...)
	}
	for _, text := range slices.Concat(tool.correct, tool.literal) {
		add(parseCommandLine(text), text)
	}
	for _, text := range tool.correct {
		line := parseCommandLine(text)
		action := line[0][0]
		for i, option := range line {
			replaced := func(by ...[]string) commandLine { return slices.Concat(line[:i], by, line[i+1:]) }
			add(replaced(), text, "without", option)
			if len(option) == 1 {
				continue
			}
			name, value := option[0], option[1]
			add(replaced(option, option), action, "twice", name)
			add(replaced(option[:1]), action, "no value", name)
			for _, odd := range []string{"", " ", "-1", "?", value + ",", "," + value, " " + value, value + "," + value} {
				add(replaced([]string{name, odd}), action, name, odd)
			}
		}
		for _, option := range options {
			add(append(slices.Clone(line), option), action, "with", option[0])
			if len(option) > 1 {
				add(append(slices.Clone(line), []string{option[0], ""}), action, "with empty", option[0])
			}
		}
	}
	return lines
}
