package kafka_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/kafka"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// recordings are command lines with what Apache Kafka's tools print.
const recordings = "testdata"

// TestAsRecorded runs the command lines of the recordings and compares output, errors and exit
// codes with what the tools of Apache Kafka printed. compat-tests records that:
// TestCommandLineTools there, with -rewrite.
func TestAsRecorded(t *testing.T) {
	if f := flag.Lookup("rewrite"); f != nil && f.Value.String() == "true" {
		t.Skip("Apache Kafka says what is right: see compat-tests")
	}
	datadriven.Walk(t, recordings+"/recorded", func(t *testing.T, path string) {
		t.Parallel()
		dir := t.TempDir()
		b := brokertest.Start(t, needed(t, path, dir)...)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd != "run" {
				if err := prepareRecording(t, d, b.Addr(), dir); err != nil {
					d.Fatalf(t, "%v", err)
				}
				return ""
			}
			line, in, _ := strings.Cut(d.Input, "\n")
			args := words(strings.NewReplacer("BROKER", b.Addr(), "DIR", dir).Replace(line))
			if in != "" {
				in += "\n"
			}
			var out, errOut bytes.Buffer
			s := &cli.Session{In: strings.NewReader(in), Out: &out, Err: &errOut, Properties: properties, Storage: directories{}}
			code := asKafkaEnds(t, d, kafka.Run(t.Context(), s, args[0], args[1:]))
			// Unlike gregor's kafka-configs, Kafka's repeats a password in its error.
			errText := strings.Replace(errOut.String(), "--add-config [hidden]", "--add-config "+args[len(args)-1], 1)
			return normal(t, d.HasArg("sorted"), out.String(), errText, code, b.Addr(), dir)
		})
	})
}

// prepareRecording does what a recording asks for between its command lines:
//
//	file NAME      writes the input to DIR/NAME
//	logs           copies files that Apache Kafka wrote to DIR/logs
//	member         lets a client join a group
//	transaction    leaves a transaction open; the input names its id and a topic
//	request KEY    sends the input's first line, as JSON, until the answer contains the second
func prepareRecording(t *testing.T, d *datadriven.TestData, addr, dir string) error {
	switch d.Cmd {
	case "file":
		return os.WriteFile(filepath.Join(dir, d.CmdArgs[0].Key), []byte(strings.ReplaceAll(d.Input, "DIR", dir)+"\n"), 0o600)
	case "logs":
		return os.CopyFS(filepath.Join(dir, "logs"), os.DirFS(recordings+"/logs"))
	case "member":
		join(t, addr, d.Input)
		return nil
	case "transaction":
		id, topic, _ := strings.Cut(d.Input, " ")
		client := recordingClient(t, addr, kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
		return errors.Join(client.BeginTransaction(), client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte(id)}).FirstErr())
	case "request":
		return requestUntil(t, recordingClient(t, addr), d)
	}
	return fmt.Errorf("no such directive: %s", d.Cmd)
}

func recordingClient(t *testing.T, addr string, opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(addr), kgo.ClientID("worker"))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func requestUntil(t *testing.T, client *kgo.Client, d *datadriven.TestData) error {
	body, want, _ := strings.Cut(d.Input, "\n")
	key, err := strconv.Atoi(d.CmdArgs[0].Key)
	req := kmsg.RequestForKey(int16(key))
	if err := errors.Join(err, json.Unmarshal([]byte(body), req)); err != nil {
		return err
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		resp, err := client.SeedBrokers()[0].Request(t.Context(), req)
		got, _ := json.Marshal(resp)
		if err != nil || strings.Contains(string(got), want) {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the answer is still %s", got)
		}
	}
}

// asKafkaEnds handles "run fails": there gregor's tool has to end with 1, though Kafka's ends with 0.
func asKafkaEnds(t *testing.T, d *datadriven.TestData, code int) int {
	if !d.HasArg("fails") {
		return code
	}
	if code != 1 {
		t.Errorf("%s: exit code %d, want 1", d.Pos, code)
	}
	return 0
}

// join makes a client a member of a group until the test ends. The input names group,
// topic and protocol.
func join(t *testing.T, addr, line string) {
	t.Helper()
	w := strings.Fields(line)
	assigned := make(chan struct{}, 10)
	opts := []kgo.Opt{
		kgo.SeedBrokers(addr), kgo.ClientID("worker"), kgo.ConsumerGroup(w[0]), kgo.ConsumeTopics(w[1]),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, p map[string][]int32) {
			if len(p) > 0 {
				assigned <- struct{}{}
			}
		}),
	}
	if w[2] == "consumer" {
		opts = append(opts, kgo.ServerSideBalancer())
	} else {
		opts = append(opts, kgo.Balancers(kgo.RangeBalancer()))
	}
	client, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	select {
	case <-assigned:
	case <-time.After(time.Minute):
		t.Fatalf("no partitions for a member of %s within a minute", w[0])
	}
}

// properties reads the simple files that the recordings have.
func properties(path string) (map[string]string, error) {
	text, err := os.ReadFile(path)
	props := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if key, value, ok := strings.Cut(line, "="); ok {
			props[strings.TrimSpace(key)] = strings.TrimSpace(value)
		}
	}
	return props, err
}

// directories prepares them as gregor does.
type directories struct{}

func (directories) values(file string) (*config.Values, error) {
	props, err := properties(file)
	if err != nil {
		return nil, err
	}
	source := config.Source{Name: file}
	for key, value := range props {
		source.Lines = append(source.Lines, config.Line{Key: key, Value: value})
	}
	v, _, err := config.Build(source)
	return v, err
}

func (directories) NewClusterID() string { return node.NewClusterID() }

func (d directories) Directories(file string) ([]string, error) {
	v, err := d.values(file)
	if err != nil {
		return nil, err
	}
	return v.LogDirs(), nil
}

func (d directories) Format(file, id string, ignoreFormatted bool, _ []string) (dirs []string, _ error) {
	v, err := d.values(file)
	if err != nil {
		return nil, err
	}
	all, err := node.Format(vfs.OS{}, v, id, ignoreFormatted)
	for _, f := range all {
		if !f.Already {
			dirs = append(dirs, f.Dir)
		}
	}
	return dirs, err
}

// needed are the properties that a recording wants of its broker, in its first line.
func needed(t *testing.T, path, dir string) (opts []brokertest.Option) {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	first, _, _ := strings.Cut(string(text), "\n")
	if list, ok := strings.CutPrefix(first, "# broker: "); ok {
		for pair := range strings.FieldsSeq(strings.ReplaceAll(list, "DIR", dir)) {
			key, value, _ := strings.Cut(pair, "=")
			opts = append(opts, brokertest.With(key, value))
		}
	}
	return opts
}

// words splits a command line as a shell does that knows nothing but single quotes.
func words(line string) (out []string) {
	for _, w := range regexp.MustCompile(`(?:'[^']*'|[^' ])+`).FindAllString(line, -1) {
		out = append(out, strings.ReplaceAll(w, "'", ""))
	}
	return out
}

// normal is the form in which outputs are compared: normal beside them says what differs
// from run to run.
func normal(t *testing.T, sorted bool, out, errOut string, code int, broker, dir string) string {
	rules, err := os.ReadFile(recordings + "/normal")
	if err != nil {
		t.Fatal(err)
	}
	clean := strings.NewReplacer(broker, "BROKER", dir, "DIR")
	out, errOut = clean.Replace(out), clean.Replace(errOut)
	for rule := range strings.Lines(string(rules)) {
		parts := strings.SplitN(strings.TrimSuffix(rule, "\n"), "\t", 3)
		if re := regexp.MustCompile(parts[1]); parts[0] == "out" {
			out = re.ReplaceAllString(out, parts[2])
		} else {
			errOut = re.ReplaceAllString(errOut, parts[2])
		}
	}
	if sorted {
		lines := slices.Sorted(strings.Lines(out))
		out = strings.Join(lines, "")
	}
	var b strings.Builder
	b.WriteString(out)
	if out != "" && !strings.HasSuffix(out, "\n") {
		b.WriteString("(no line end)\n")
	}
	for line := range strings.Lines(errOut) {
		b.WriteString("! " + strings.TrimSuffix(line, "\n") + "\n")
	}
	if code != 0 {
		fmt.Fprintf(&b, "exit code %d\n", code)
	}
	return b.String()
}
