//go:build !nosarama

package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/IBM/sarama"
	kafkago "github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// TestApplicationsWithDefaultIDs runs real applications without a client.id. Each must be listed with its topics, and the bytes must agree
// with the broker's metrics.
func TestApplicationsWithDefaultIDs(t *testing.T) {
	needAll(t)
	needPlaintext(t)
	if *brokerFlag == "kafka" {
		t.Skip("Apache Kafka does not track its clients")
	}
	ports, err := harness.FreePorts(2)
	harness.Must(t, err)
	web := fmt.Sprint("127.0.0.1:", ports[0])
	b := ownBroker(t, "gregor", "http.address="+web, "auto.create.topics.enable=true")
	cluster := harness.At(b.Addr)
	for _, topic := range []string{"shop-customers", "shop-orders", "jobs", "java", "librdkafka", "franz-go", "sarama", "kafka-go"} {
		harness.Must(t, cluster.CreateTopic(t.Context(), harness.Topic{Name: topic, Partitions: 1}))
	}
	gregor := func(args ...string) string {
		out, err := exec.CommandContext(t.Context(), world.Gregor(t), append(args, "-b", b.Addr)...).CombinedOutput()
		if err != nil {
			t.Fatalf("gregor %v: %v\n%s", args, err, out)
		}
		return string(out)
	}
	gregor("produce", "shop-customers", "-k", ":", "ada:north")
	gregor("produce", "shop-orders", "-k", ":", "ada:1", "ada:2")
	useGoLibraries(t, b.Addr)
	startDefaultApplications(t, b.Addr, ports[1])

	want := []string{"shop reads shop-orders", "shop writes shop-totals", "archive reads shop-totals", "workers reads jobs", "127.0.0.1 writes java", "billing reads java"}
	for _, library := range []string{"librdkafka", "franz-go", "sarama", "kafka-go"} {
		want = append(want, "127.0.0.1 writes "+library, "127.0.0.1 reads "+library)
	}
	want[len(want)-1] = filepath.Base(os.Args[0]) + " reads kafka-go" // its Reader names the program
	harness.Poll{Limit: 8 * time.Minute, Gap: 3 * time.Second}.Await(t, "all applications, with the bytes of the metrics", func(context.Context) error {
		gregor("produce", "jobs", "work") // a share group begins at the end
		return compareClients(readPage(t, "http://"+web+"/clients?topic="), readPage(t, "http://"+web+"/metrics/kafka"), want)
	})
	described := gregor("client", "describe", "127.0.0.1")
	for _, software := range []string{"apache-kafka-java 4", "confluent-kafka-python", "kgo", "sarama"} {
		if !regexp.MustCompile(`runs +` + software).MatchString(described) {
			t.Errorf("%s is not listed", software)
		}
	}
	t.Logf("\n%s\n%s\n%s", gregor("client", "list"), described, gregor("doctor"))
}

func readPage(t *testing.T, url string) []byte {
	resp, err := http.Get(url)
	harness.Must(t, err)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	harness.Must(t, err)
	return page
}

func compareClients(clients, metrics []byte, want []string) error {
	var report struct {
		Rows []struct {
			Application, Verb, Object string
			Bytes                     float64
		}
	}
	errs := []error{json.Unmarshal(clients, &report)}
	listed, counted := map[string]bool{}, map[string]float64{}
	for _, r := range report.Rows {
		listed[r.Application+" "+r.Verb+" "+r.Object] = r.Bytes > 0
		metric := map[string]string{"writes": "bytesin", "reads": "bytesout"}[r.Verb]
		counted[fmt.Sprintf(`%s_total{topic=%q} `, metric, r.Object)] += r.Bytes
	}
	for _, row := range want {
		errs = append(errs, harness.Unless(listed[row], "%q is missing", row))
	}
	for series, bytes := range counted {
		_, rest, _ := strings.Cut(string(metrics), series)
		value, _, _ := strings.Cut(rest, "\n")
		measured, _ := strconv.ParseFloat(value, 64) // a missing series is 0
		errs = append(errs, harness.Unless(math.Abs(bytes-measured) <= measured/20, "%sis %v, and the applications have %v", series, measured, bytes))
	}
	return errors.Join(errs...)
}

// useGoLibraries has each library write and read the topic of its name.
func useGoLibraries(t *testing.T, addr string) {
	ctx, brokers, value := t.Context(), []string{addr}, []byte(strings.Repeat("coffee", 100))
	franz, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics("franz-go"))
	harness.Must(t, err)
	defer franz.Close()
	harness.Must(t, franz.ProduceSync(ctx, &kgo.Record{Topic: "franz-go", Value: value}).FirstErr())
	harness.Must(t, franz.PollFetches(ctx).Err())

	producer, err := sarama.NewSyncProducer(brokers, nil)
	harness.Must(t, err)
	defer producer.Close()
	harness.Must(t, producer.SendMessages([]*sarama.ProducerMessage{{Topic: "sarama", Value: sarama.ByteEncoder(value)}}))
	consumer, err := sarama.NewConsumer(brokers, nil)
	harness.Must(t, err)
	defer consumer.Close()
	partition, err := consumer.ConsumePartition("sarama", 0, sarama.OffsetOldest)
	harness.Must(t, err)
	defer partition.Close()
	<-partition.Messages()

	writer := &kafkago.Writer{Addr: kafkago.TCP(addr), Topic: "kafka-go"}
	defer writer.Close()
	harness.Must(t, writer.WriteMessages(ctx, kafkago.Message{Value: value}))
	reader := kafkago.NewReader(kafkago.ReaderConfig{Brokers: brokers, Topic: "kafka-go", MaxWait: time.Second})
	defer reader.Close()
	_, err = reader.ReadMessage(ctx)
	harness.Must(t, err)
}

// startDefaultApplications starts librdkafka, Java's producer, consumer and share consumer, Kafka Streams, and a sink connector.
func startDefaultApplications(t *testing.T, addr string, connectPort int) {
	start := func(c harness.MemberCommand, err error) {
		harness.Must(t, err)
		cmd := exec.CommandContext(t.Context(), c.Program, c.Args...)
		harness.Must(t, cmd.Start())
		t.Cleanup(func() { cmd.Wait() })
	}
	python, err := harness.PythonBin()
	start(harness.MemberCommand{Program: python, Args: []string{"-c", `import sys, confluent_kafka as k
servers = {"bootstrap.servers": sys.argv[1]}
producer = k.Producer(servers)
producer.produce("librdkafka", "tea")
producer.flush()
consumer = k.Consumer({**servers, "group.id": "python", "auto.offset.reset": "earliest"})
consumer.subscribe(["librdkafka"])
consumer.poll()
consumer.close()`, addr}}, err)
	start(harness.JavaTool("VerifiableProducer", "--bootstrap-server", addr, "--topic", "java", "--max-messages", "1000"))
	start(harness.JavaTool("VerifiableConsumer", "--bootstrap-server", addr, "--topic", "java", "--group-id", "billing", "--max-messages", "1000"))
	start(harness.JavaTool("VerifiableShareConsumer", "--bootstrap-server", addr, "--topic", "jobs", "--group-id", "workers"))
	dir := t.TempDir()
	java, args, err := harness.StreamsApp("4.4.0", addr, "shop", "exactly_once_v2", dir, "classic")
	start(harness.MemberCommand{Program: java, Args: args}, err)

	rest, file := fmt.Sprint("http://127.0.0.1:", connectPort), filepath.Join(dir, "worker.properties")
	settings := append(harness.ConnectSettings([]string{addr}, rest),
		"config.storage.replication.factor=1", "offset.storage.replication.factor=1", "status.storage.replication.factor=1")
	harness.Must(t, os.WriteFile(file, []byte(strings.Join(settings, "\n")), 0o600))
	start(harness.ConnectWorker(file))
	within(5*time.Minute).Await(t, "the connector", func(context.Context) error {
		resp, err := http.Post(rest+"/connectors", "application/json",
			strings.NewReader(`{"name": "archive", "config": {"connector.class": "FileStreamSink", "topics": "shop-totals"}}`))
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		return harness.Unless(resp.StatusCode == http.StatusCreated, "%s", resp.Status)
	})
}
