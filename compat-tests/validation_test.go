package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// validationProgram is one of the harness's programs for schema validation.
type validationProgram func(args ...string) (string, []string, error)

func (p validationProgram) command(t *testing.T, args ...string) *exec.Cmd {
	program, argv, err := p(args...)
	harness.Must(t, err)
	cmd := exec.CommandContext(t.Context(), program, argv...)
	cmd.Stderr = t.Output()
	return cmd
}

func (p validationProgram) sendNumbers(t *testing.T, addr, topic string) []string {
	needAll(t)
	out, err := p.command(t, "numbers", addr, topic).Output()
	harness.Must(t, err)
	return strings.Fields(string(out))
}

// numberSenders send each of numberRounds with one idempotent producer, and return the acknowledged numbers.
var numberSenders = map[string]func(t *testing.T, addr, topic string) []string{
	"java": validationProgram(harness.ValidationJava).sendNumbers, "librdkafka": validationProgram(harness.ValidationPython).sendNumbers,
	"franz-go": franzNumbers,
}

// numberRounds are 1,000 values of which one is no number, and then 100 more.
func numberRounds() [][]string {
	values := make([]string, 1100)
	for i := range values {
		values[i] = fmt.Sprintf("%-1000d", i)
	}
	values[500] = "null"
	return [][]string{values[:1000], values[1000:]}
}

func franzNumbers(t *testing.T, addr, topic string) (acknowledged []string) {
	client := harness.At(addr).Client(t, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(16<<10))
	for _, values := range numberRounds() {
		var records []*kgo.Record
		for _, value := range values {
			records = append(records, kgo.StringRecord(value))
		}
		for _, result := range client.ProduceSync(t.Context(), records...) {
			if result.Err == nil {
				acknowledged = append(acknowledged, strings.TrimSpace(string(result.Record.Value)))
			}
		}
	}
	return acknowledged
}

func TestProducersAfterARejection(t *testing.T) {
	b, url := withRegistry(t)
	registry, err := sr.NewClient(sr.URLs(url))
	harness.Must(t, err)
	_, err = registry.CreateSchema(t.Context(), "numbers", sr.Schema{Type: sr.TypeJSON, Schema: `{"type":"integer"}`})
	harness.Must(t, err)
	for name, send := range numberSenders {
		t.Run(name, func(t *testing.T) {
			c := harness.At(b.Addr)
			harness.Must(t, c.CreateTopic(t.Context(), harness.Topic{Name: name, Partitions: 1, Configs: []string{"value.schema.validation=json", "value.schema.subjects=numbers"}}))
			acknowledged := send(t, b.Addr, name)
			records, err := c.Read(t.Context(), harness.ReadOptions{}, name)
			harness.Must(t, err)
			stored := strings.Fields(strings.Join(harness.Values(records)[0], " "))
			if !slices.Equal(stored, acknowledged) || slices.Contains(stored, "null") || slices.Index(stored, "1000") != len(stored)-100 {
				t.Errorf("acknowledged %v\nstored %v", acknowledged, stored)
			}
			t.Logf("%d valid records have failed", 1099-len(stored))
		})
	}
}

func TestDamagedRecords(t *testing.T) {
	needAll(t)
	b, url := withRegistry(t)
	for _, topic := range []string{"python-avro", "python-json", "python-protobuf"} {
		harness.Must(t, harness.At(b.Addr).CreateTopic(t.Context(), harness.Topic{Name: topic, Configs: []string{"value.schema.validation=record"}}))
	}
	out, err := validationProgram(harness.ValidationPython).command(t, "damaged", b.Addr, url).Output()
	var outcomes map[string]int
	harness.Must(t, errors.Join(err, json.Unmarshal(out, &outcomes)))
	t.Logf("%s", out)
	// The deserializers also read some invalid records: they ignore a negative block size in Avro, and a wrong wire type in Protobuf.
	if outcomes["the consumer fails, and the broker accepts"] > 0 || outcomes["the consumer reads, and the broker accepts"] < 1000 {
		t.Error("the verdicts differ")
	}
}

func TestValidationPage(t *testing.T) {
	if *securedFlag {
		t.Skip("the page's commands do not log in")
	}
	b, url := withRegistry(t)
	script := "export GREGOR_BROKERS=localhost:9092\n" + strings.Join(fencedBlocks(t, "schema-validation.md", "sh"), "") +
		"! gregor produce payments '{\"euros\": 12}'\n! gregor topic create shop.orders\ngregor doctor || true\n"
	out := runPage(t, t.TempDir(), gregorDirectory(t), strings.NewReplacer("localhost:9092", b.Addr, "schema register", "schema register --registry "+url).Replace(script))
	for _, want := range []string{"would reject (topic payments)", "checkout at", "/cents violates type (integer).", "/cents is required.", "topic.rule.validated"} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing in:\n%s", want, out)
		}
	}
}
