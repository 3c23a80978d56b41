package properties

import (
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
)

func TestKafkaAdvertisesGregorsHost(t *testing.T) {
	for listeners, want := range map[string]string{
		"":                         "PLAINTEXT://localhost:9092",
		"PLAINTEXT://0.0.0.0:9092": "PLAINTEXT://:9092",
		"PLAINTEXT://kafka1:9092":  "PLAINTEXT://kafka1:9092",
	} {
		var source config.Source
		if listeners != "" {
			source.Lines = []config.Line{{Key: "listeners", Value: listeners}}
		}
		values, _, err := config.Build(source)
		if err != nil {
			t.Fatal(err)
		}
		f, err := Build(Node{Config: values, LogDirs: []string{"data"}, Image: metadata.Empty(), Alone: true})
		if err != nil {
			t.Fatal(err)
		}
		if got := f.values["advertised.listeners"]; !strings.HasPrefix(got, want+",") {
			t.Errorf("with listeners=%s, Kafka advertises %s, want %s", listeners, got, want)
		}
	}
}
