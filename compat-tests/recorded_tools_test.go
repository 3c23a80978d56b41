package compat

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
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

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// recordings are command lines of Kafka's tools with what they print. gregor's own tests
// read them, too.
const recordings = "../cli/kafka/testdata"

// TestCommandLineTools runs the same command lines with Apache Kafka's tools and with
// those in gregor's binary, each on a new broker of the same kind, and compares both with
// the recordings line by line. With -rewrite, Apache Kafka's tools write the recordings.
func TestCommandLineTools(t *testing.T) {
	needAll(t)
	rewrite := flag.Lookup("rewrite").Value.String() == "true"
	onAll(t, func(t *testing.T, b *harness.Broker) {
		gregor := world.Gregor(t)
		kafka, err := harness.NewTools()
		harness.Must(t, err)
		t.Cleanup(func() {
			if err := kafka.Close(); err != nil {
				t.Error(err)
			}
		})
		datadriven.Walk(t, recordings+"/recorded", func(t *testing.T, path string) {
			t.Run("kafka", func(t *testing.T) {
				play(t, path, b, false, func(name string, args []string, in string) (*harness.Ran, error) {
					return kafka.Run(toolTimeout, toolClasses[name], args, in)
				})
			})
			if !rewrite {
				t.Run("gregor", func(t *testing.T) {
					play(t, path, b, true, func(name string, args []string, in string) (*harness.Ran, error) {
						cmd := exec.Command(gregor, append([]string{name}, args...)...)
						out, errOut, err := tryProgram(cmd, in)
						if cmd.ProcessState == nil {
							return nil, err
						}
						return &harness.Ran{Out: out, Err: errOut, Code: cmd.ProcessState.ExitCode()}, nil
					})
				})
			}
		})
	})
}

// recordingBroker is one of the same kind for a recording, with the properties that its first
// line may name: tools list what others left. A broker that runs elsewhere is taken as it is.
func recordingBroker(t *testing.T, path, dir string, b *harness.Broker) *harness.Broker {
	t.Helper()
	if b.DataDir == "" {
		return b
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	first, _, _ := strings.Cut(string(text), "\n")
	list, ok := strings.CutPrefix(strings.ReplaceAll(first, "DIR", dir), "# broker: ")
	if !ok {
		list = ""
	}
	own, err := startBroker(t, b.Name, strings.Fields(list)...)
	harness.Must(t, err)
	t.Cleanup(func() {
		if err := own.Stop(); err != nil {
			t.Error(err)
		}
	})
	return own
}

// toolClasses are the main classes of Kafka's scripts.
var toolClasses = map[string]string{
	"kafka-topics":              topicCommand,
	"kafka-configs":             "org.apache.kafka.tools.ConfigCommand",
	"kafka-consumer-groups":     "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
	"kafka-console-producer":    consoleProduce,
	"kafka-console-consumer":    consoleConsume,
	"kafka-storage":             "kafka.tools.StorageTool",
	"kafka-broker-api-versions": apiVersions,
	"kafka-get-offsets":         getOffsets,
	"kafka-delete-records":      deleteRecords,
	"kafka-cluster":             clusterTool,
	"kafka-acls":                "org.apache.kafka.tools.AclCommand",
	"kafka-metadata-quorum":     "org.apache.kafka.tools.MetadataQuorumCommand",
	"kafka-client-metrics":      "org.apache.kafka.tools.ClientMetricsCommand",

	"kafka-reassign-partitions":    "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
	"kafka-leader-election":        "org.apache.kafka.tools.LeaderElectionCommand",
	"kafka-log-dirs":               "org.apache.kafka.tools.LogDirsCommand",
	"kafka-features":               "org.apache.kafka.tools.FeatureCommand",
	"kafka-dump-log":               "org.apache.kafka.tools.DumpLogSegments",
	"kafka-transactions":           "org.apache.kafka.tools.TransactionsCommand",
	"kafka-groups":                 "org.apache.kafka.tools.GroupsCommand",
	"kafka-share-groups":           "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
	"kafka-streams-groups":         "org.apache.kafka.tools.streams.StreamsGroupCommand",
	"kafka-delegation-tokens":      "org.apache.kafka.tools.DelegationTokenCommand",
	"kafka-console-share-consumer": "org.apache.kafka.tools.consumer.ConsoleShareConsumer",
	"kafka-producer-perf-test":     "org.apache.kafka.tools.ProducerPerformance",
	"kafka-consumer-perf-test":     "org.apache.kafka.tools.ConsumerPerformance",
	"kafka-e2e-latency":            "org.apache.kafka.tools.EndToEndLatency",
}

func play(t *testing.T, path string, like *harness.Broker, gregorsTools bool, run func(name string, args []string, in string) (*harness.Ran, error)) {
	dir := t.TempDir()
	b := recordingBroker(t, path, dir, like)
	admin := recordingClient(t, b.Addr)
	datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
		if b.Name == "kafka" {
			awaitKafkasMetadata(t, admin)
		}
		if d.Cmd != "run" {
			if err := prepareRecording(t, d, b.Addr, dir); err != nil {
				d.Fatalf(t, "%v", err)
			}
			return ""
		}
		line, in, _ := strings.Cut(d.Input, "\n")
		if in != "" {
			in += "\n"
		}
		var args []string
		for _, w := range regexp.MustCompile(`(?:'[^']*'|[^' ])+`).FindAllString(strings.NewReplacer("BROKER", b.Addr, "DIR", dir).Replace(line), -1) {
			args = append(args, strings.ReplaceAll(w, "'", ""))
		}
		ran, err := run(args[0], args[1:], in)
		if err != nil {
			t.Fatal(err)
		}
		if gregorsTools {
			ran.Code = asKafkaEnds(t, d, ran.Code)
			// Unlike gregor's kafka-configs, Kafka's repeats a password in its error.
			ran.Err = strings.Replace(ran.Err, "--add-config [hidden]", "--add-config "+args[len(args)-1], 1)
		}
		return comparable(t, d.HasArg("sorted"), strings.NewReplacer(b.Addr, "BROKER", dir, "DIR"), ran.Out, ran.Err, ran.Code)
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
		key, err := strconv.Atoi(d.CmdArgs[0].Key)
		harness.Must(t, err)
		body, want, _ := strings.Cut(d.Input, "\n")
		requestUntil(t, recordingClient(t, addr), kmsg.Key(key), body, want)
		return nil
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

func requestUntil(t *testing.T, client *kgo.Client, key kmsg.Key, body, want string) {
	req := key.Request()
	harness.Must(t, json.Unmarshal([]byte(body), req))
	within(time.Minute).Await(t, key.Name()+" "+body, func(ctx context.Context) error {
		resp, err := client.SeedBrokers()[0].Request(ctx, req)
		harness.Must(t, err)
		got, _ := json.Marshal(resp)
		return harness.Unless(strings.Contains(string(got), want), "the response is still %s", got)
	})
}

// awaitKafkasMetadata waits until Kafka's broker has applied all changes that its controller has confirmed. Otherwise a tool may
// miss a topic that the last command created. The broker applies changes in order, so the function sets and removes a quota.
func awaitKafkasMetadata(t *testing.T, client *kgo.Client) {
	const (
		alter    = `{"Entries": [{"Entity": [{"Type": "client-id", "Name": "barrier"}], "Ops": [{"Key": "producer_byte_rate", "Value": 1, "Remove": %t}]}]}`
		describe = `{"Components": [{"EntityType": "client-id", "Match": "barrier"}]}`
	)
	requestUntil(t, client, kmsg.AlterClientQuotas, fmt.Sprintf(alter, false), `"ErrorCode":0`)
	requestUntil(t, client, kmsg.DescribeClientQuotas, describe, "producer_byte_rate")
	requestUntil(t, client, kmsg.AlterClientQuotas, fmt.Sprintf(alter, true), `"ErrorCode":0`)
	requestUntil(t, client, kmsg.DescribeClientQuotas, describe, `"Entries":[]`)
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

// comparable is what a tool printed without that which differs from run to run.
func comparable(t *testing.T, sorted bool, clean *strings.Replacer, out, errOut string, code int) string {
	t.Helper()
	rules, err := os.ReadFile(recordings + "/normal")
	if err != nil {
		t.Fatal(err)
	}
	texts := map[string]string{"out": clean.Replace(out), "err": clean.Replace(errOut)}
	for rule := range strings.Lines(string(rules)) {
		parts := strings.SplitN(strings.TrimSuffix(rule, "\n"), "\t", 3)
		texts[parts[0]] = regexp.MustCompile(parts[1]).ReplaceAllString(texts[parts[0]], parts[2])
	}
	out, errOut = texts["out"], texts["err"]
	if sorted {
		out = strings.Join(slices.Sorted(strings.Lines(out)), "")
	}
	if out != "" && !strings.HasSuffix(out, "\n") {
		out += "(no line end)\n"
	}
	for line := range strings.Lines(errOut) {
		out += "! " + strings.TrimSuffix(line, "\n") + "\n"
	}
	if code != 0 {
		out += fmt.Sprintf("exit code %d\n", code)
	}
	return out
}
