package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

var validatedTopics = []string{
	"python-avro", "python-json", "python-protobuf", "python-debezium", "python-encrypted", "node-avro", "node-json", "node-protobuf", "franz", "streams",
}

func clusterWithRegistry(t *testing.T) (c harness.Cluster, urls []string) {
	needAll(t)
	if *brokerFlag == "kafka" {
		t.Skip("Apache Kafka has no schema registry")
	}
	c, err := harness.NewCluster(world.Gregor(t), t.TempDir(), 3, "schema.compatibility.level=none")
	harness.Must(t, err)
	for _, n := range c.Nodes {
		port, err := harness.FreePort()
		harness.Must(t, errors.Join(err, n.Configure(fmt.Sprint("schema.registry.address=127.0.0.1:", port))))
		urls = append(urls, fmt.Sprint("http://127.0.0.1:", port))
	}
	c.StartFor(t)
	return c, urls
}

// start runs a program until the returned function closes its standard input.
func (p validationProgram) start(t *testing.T, out io.Writer, args ...string) (stop func()) {
	cmd := p.command(t, args...)
	cmd.Stdout = out
	in, err := cmd.StdinPipe()
	harness.Must(t, errors.Join(err, cmd.Start()))
	t.Cleanup(func() { cmd.Wait() }) // after a failure
	return func() { harness.Must(t, errors.Join(in.Close(), cmd.Wait())) }
}

func TestValidationWithSerializers(t *testing.T) {
	c, urls := clusterWithRegistry(t)
	ctx, bootstrap := t.Context(), strings.Join(c.Addrs(), ",")
	harness.Must(t, c.CreateTopic(ctx, harness.Topic{Name: "_schemas", Assignment: [][]int32{{1, 2, 3}}, Configs: []string{"cleanup.policy=compact"}}))
	for _, topic := range validatedTopics {
		configs := []string{"value.schema.validation=record", "min.insync.replicas=2"}
		if topic == "streams" {
			configs = append(configs, "value.schema.subjects=franz-value")
		}
		harness.Must(t, c.CreateTopic(ctx, harness.Topic{Name: topic, Partitions: 1, Replicas: 3, Configs: configs}))
	}
	fromNode, toGo := io.Pipe()
	stopStreams := validationProgram(harness.ValidationJava).start(t, nil, "streams", bootstrap, "franz", "streams", t.TempDir())
	stopPython := validationProgram(harness.ValidationPython).start(t, nil, "valid", bootstrap, strings.Join(urls, ","))
	stopNode := validationProgram(harness.ValidationNode).start(t, toGo, strings.Join(urls, ","))
	client := c.Client(t)
	writing, stopFranz := context.WithCancel(ctx)
	var writers sync.WaitGroup
	writers.Go(func() { producePrinted(t, client, fromNode) })
	writers.Go(func() { produceWithSerde(writing, t, client, urls) })
	stopWriters := func() {
		stopFranz()
		toGo.Close()
		writers.Wait()
	}
	t.Cleanup(stopWriters)

	awaitMoreRecords(t, client)
	for i, n := range append(c.Nodes[:1:1], c.Nodes...) {
		if i == 0 {
			n.Kill() // the registry's leader
		} else {
			harness.Must(t, n.Stop())
		}
		awaitMoreRecords(t, client)
		harness.Must(t, errors.Join(n.Start(), c.AwaitISR(ctx)))
	}
	awaitMoreRecords(t, client)
	stopPython()
	stopNode()
	stopWriters()
	within(2*time.Minute).Await(t, "the Streams application has copied each record once", func(ctx context.Context) error {
		in, errIn := c.Read(ctx, harness.ReadOptions{}, "franz")
		out, errOut := c.Read(ctx, harness.ReadOptions{Committed: true}, "streams")
		if !slices.Equal(harness.Values(in)[0], harness.Values(out)[0]) {
			return fmt.Errorf("%d of %d records", len(out), len(in))
		}
		return errors.Join(errIn, errOut)
	})
	stopStreams()
	for _, n := range c.Nodes {
		wantNothingFlagged(t, n)
	}
	all, err := c.Read(ctx, harness.ReadOptions{Committed: true}, validatedTopics...)
	harness.Must(t, err)
	t.Logf("%d records in %d topics", len(all), len(validatedTopics))
}

func wantNothingFlagged(t *testing.T, n *harness.Broker) {
	log, err := os.ReadFile(filepath.Join(filepath.Dir(n.File()), n.Name+".log")) // of all its processes
	harness.Must(t, err)
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, "SCHEMA_VALIDATION") || strings.Contains(line, "INVALID_RECORD") {
			t.Fatalf("broker %d: %s", n.ID, line)
		}
	}
}

// awaitMoreRecords returns when each topic has got enough records for several new schemas.
func awaitMoreRecords(t *testing.T, client *kgo.Client) {
	var first kadm.ListedOffsets
	within(2*time.Minute).Await(t, "more records", func(ctx context.Context) error {
		ends, err := kadm.NewClient(client).ListEndOffsets(ctx, validatedTopics...)
		if err := errors.Join(err, ends.Error()); err != nil {
			return err
		}
		if first == nil {
			first = ends
		}
		for _, topic := range validatedTopics {
			if ends[topic][0].Offset < first[topic][0].Offset+40 {
				return fmt.Errorf("%s ends at offset %d", topic, ends[topic][0].Offset)
			}
		}
		return nil
	})
}

// producePrinted produces the records that node/validation.js prints.
func producePrinted(t *testing.T, client *kgo.Client, lines io.Reader) {
	for {
		r := &kgo.Record{}
		if _, err := fmt.Fscanf(lines, "%s %x\n", &r.Topic, &r.Value); err != nil {
			return
		}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil && t.Context().Err() == nil {
			t.Errorf("%s: %v", r.Topic, err)
		}
	}
}

func produceWithSerde(ctx context.Context, t *testing.T, client *kgo.Client, urls []string) {
	type payment struct{ Cents int }
	registry, _ := sr.NewClient(sr.URLs(urls...))
	pace := time.Tick(300 * time.Millisecond)
	for version := 0; ctx.Err() == nil; version++ {
		<-pace
		text := fmt.Sprintf(`{"required":["Cents"],"properties":{"Cents":{"minimum":%d}}}`, 10*version)
		schema, err := registry.CreateSchema(ctx, "franz-value", sr.Schema{Type: sr.TypeJSON, Schema: text})
		if err != nil {
			t.Log("registering again:", err)
			continue
		}
		var serde sr.Serde
		serde.Register(schema.ID, payment{}, sr.EncodeFn(json.Marshal))
		for i := range 10 {
			r := &kgo.Record{Topic: "franz", Key: []byte("key"), Value: serde.MustEncode(payment{10*version + i})}
			if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Errorf("franz: %v", err)
			}
		}
	}
}
