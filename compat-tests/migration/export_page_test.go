package migration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// pageCommands returns the indented commands below a heading of docs/export.md.
func pageCommands(t *testing.T, heading string) []string {
	page, err := os.ReadFile("../../docs/export.md")
	must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	commands := regexp.MustCompile(`(?m)^ {4,}\w.*`).FindAllString(section, -1)
	must(t, harness.Unless(len(commands) > 0, "no commands below %q", heading))
	return commands
}

// TestExportPage runs the guide's commands on each node. The nodes share the directory with the reports.
func TestExportPage(t *testing.T) {
	for heading, layout := range map[string]harness.Layout{
		"A single node": oneNode,
		"A cluster":     {Brokers: harness.Here(1), Controllers: harness.Here(1)},
	} {
		t.Run(heading, func(t *testing.T) {
			w := newWayBack(t, harness.KafkaVersion, layout)
			home := func(b *harness.Broker) string { return filepath.Dir(b.DataDir) }
			play := func(heading string) {
				for _, command := range pageCommands(t, heading) {
					words := strings.Fields(strings.ReplaceAll(command, "localhost:9092", w.addr()))
					for _, b := range w.Nodes {
						if words[0] == "kafka-server-start.sh" {
							must(t, b.UseExport(w.release, filepath.Join(home(b), words[1])))
						} else {
							must(t, harness.Run(home(b), world.Gregor(t), words[1:]...))
						}
					}
				}
			}
			for _, b := range w.Nodes {
				must(t, os.Symlink(world.Home(t, "reports"), filepath.Join(home(b), "reports")))
			}
			must(t, w.CreateTopic(t.Context(), harness.Topic{Name: "orders", Partitions: 1, Replicas: 1}))
			must(t, w.Produce(t.Context(), &kgo.Record{Topic: "orders"}))
			w.gregor("consume", "orders", "-b", w.addr(), "-g", "billing", "-n", "1")
			play("Check first")
			before := w.picture()
			stopAll(t, w.Nodes)
			play(heading)
			w.StartFor(t)
			w.compare(before)
			play("After the start")
		})
	}
}

// TestExportAfterKafkaHadGregorsFile follows the known limit for brokers that have run on gregor's directories.
func TestExportAfterKafkaHadGregorsFile(t *testing.T) {
	w := newWayBack(t, harness.KafkaVersion, harness.Layout{Brokers: harness.Here(2), Controllers: harness.Here(1)})
	must(t, w.CreateTopic(t.Context(), harness.Topic{Name: "orders", Partitions: 1, Replicas: 2}))
	must(t, w.Produce(t.Context(), &kgo.Record{Topic: "orders"}))
	const group = "analytics" // Kafka expects this group in another partition than gregor does
	w.gregor("consume", "orders", "-b", w.addr(), "-g", group, "-n", "1")
	hasOffset := func() bool {
		w.picture()
		offsets, err := kadm.NewClient(w.Client(t)).FetchOffsets(t.Context(), group)
		if !errors.Is(err, kerr.GroupIDNotFound) {
			must(t, err)
		}
		return offsets["orders"][0].At == 1
	}
	stopAll(t, w.Nodes)
	var gregors []harness.Broker
	for _, b := range w.Nodes {
		gregors = append(gregors, *b)
	}

	must(t, w.Export(world.Gregor(t), w.release))
	for i, b := range w.Nodes {
		if isBroker := b.Addr != ""; isBroker {
			must(t, b.UseExport(w.release, gregors[i].File()))
		}
	}
	w.StartFor(t)
	must(t, harness.Unless(!hasOffset(), "Kafka finds the group in gregor's directories"))
	must(t, w.Produce(t.Context(), &kgo.Record{Topic: "orders"}))
	stopAll(t, w.Nodes)

	for i, b := range w.Nodes {
		*b = gregors[i]
		must(t, os.Rename(b.DataDir+"-kafka", b.DataDir+"-first-export"))
		must(t, os.RemoveAll(filepath.Join(b.DataDir, "__cluster_metadata-0")))
	}
	w.export()
	must(t, harness.Unless(hasOffset(), "the second export lacks the group"))
	ends, err := kadm.NewClient(w.Client(t)).ListEndOffsets(t.Context(), "orders")
	must(t, err)
	must(t, harness.Unless(ends["orders"][0].Offset == 2, "the second export lacks a record: %v", ends))
}

// TestExportPageInContainers runs the guide's export without Docker, in a root directory with the image's binary, variable and volume.
func TestExportPageInContainers(t *testing.T) {
	root := world.Home(t, "root")
	unshare := []string{"--map-root-user", "--mount", "sh", "-ec"}
	if err := harness.Run(root, "unshare", append(unshare, "true")...); err != nil {
		t.Skip("needs a mount namespace:", err)
	}
	dockerfile, err := os.ReadFile("../../Dockerfile")
	must(t, err)
	logDir := regexp.MustCompile(`GREGOR_DEFAULT_LOG_DIR=(\S+)`).FindStringSubmatch(string(dockerfile))
	run := regexp.MustCompile(`compose run --rm -v "\$PWD/export:(\S+)" kafka (.*)`).FindStringSubmatch(strings.Join(pageCommands(t, "In containers"), "\n"))
	must(t, harness.Unless(logDir != nil && run != nil, "the Dockerfile or the guide has changed"))

	port, err := harness.FreePort()
	must(t, err)
	addr, volume, exported := fmt.Sprint("127.0.0.1:", port), world.Home(t, "volume"), world.Home(t, "export")
	node := harness.GregorFrom(world.Gregor(t), writeProperties(t, "listeners=PLAINTEXT://"+addr, "log.dirs="+volume), addr)
	w := &wayBack{harness.Cluster{Nodes: []*harness.Broker{node}}, t, harness.KafkaVersion}
	w.StartFor(t)
	must(t, w.CreateTopic(t.Context(), harness.Topic{Name: "orders", Partitions: 1, Replicas: 1}))
	must(t, w.Produce(t.Context(), &kgo.Record{Topic: "orders"}))
	must(t, node.Stop())

	const container = `cp "$1" gregor; mkdir -p ".$3" ".$5"; mount --bind "$2" ".$3"; mount --bind "$4" ".$5"; env "$6" "$7" unshare --root . /gregor $8`
	must(t, harness.Run(root, "unshare", append(unshare, container, "sh", world.Gregor(t), volume, logDir[1], exported, run[1],
		logDir[0], "KAFKA_LISTENERS=PLAINTEXT://"+addr, run[2])...))
	must(t, node.UseExport(w.release, filepath.Join(exported, "kafka", "server.properties")))
	must(t, node.Configure("log.dirs="+node.DataDir)) // Kafka runs outside of the root directory
	w.StartFor(t)
	w.gregor("consume", "orders", "-b", addr, "-g", "first", "-n", "1", "-f")
}
