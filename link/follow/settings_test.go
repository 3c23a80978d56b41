package follow

import (
	"maps"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/link/source"
)

func TestSettingsOfAShadow(t *testing.T) {
	ours, _, err := config.Build(config.Source{Lines: []config.Line{{Key: "min.insync.replicas", Value: "2"}, {Key: "log.retention.hours", Value: "1"}}})
	if err != nil {
		t.Fatal(err)
	}
	const never = "9223372036854775807"
	for name, c := range map[string]struct {
		key, value string
		origin     source.Origin
		want       map[string]string
		refused    []string
	}{
		"set for the topic":              {"retention.ms", "3600000", source.OfTopic, map[string]string{"retention.ms": "3600000"}, nil},
		"a default that is ours":         {"retention.ms", "3600000", source.OfBroker, nil, nil},
		"Kafka's default is not ours":    {"retention.ms", "604800000", source.Default, map[string]string{"retention.ms": "604800000"}, nil},
		"a default that changes nothing": {"segment.ms", "1000", source.Default, nil, nil},
		"fewer in sync by default":       {"min.insync.replicas", "1", source.OfBroker, nil, nil},
		"more in sync by default":        {"min.insync.replicas", "3", source.OfBroker, map[string]string{"min.insync.replicas": "3"}, nil},
		"unclean by default":             {"unclean.leader.election.enable", "true", source.OfBroker, nil, nil},
		"tiered":                         {"remote.storage.enable", "true", source.OfTopic, nil, nil},
		"write caching":                  {"write.caching", "true", source.OfTopic, nil, nil},
		"write caching by default":       {"write.caching", "true", source.OfBroker, nil, nil},
		"Redpanda's third value":         {"write.caching", "disabled", source.OfTopic, nil, nil},
		"a vendor's":                     {"confluent.placement.constraints", "{}", source.OfTopic, nil, nil},
		"valid only in Kafka 3":          {"segment.bytes", "1024", source.OfTopic, nil, []string{"segment.bytes=1024"}},
		"timestamps before Kafka 3.6":    {timestampDifferenceKey, never, source.Default, map[string]string{"message.timestamp.after.max.ms": never}, nil},
	} {
		got, refused := settingsOf(ours, source.Configs{Values: map[string]source.Config{c.key: {Value: c.value, Origin: c.origin}}})
		if !maps.Equal(got, c.want) || !slices.Equal(refused, c.refused) {
			t.Errorf("%s: %v, refused %v", name, got, refused)
		}
	}
}

func TestForeignValidationIsLeftOutAndNamed(t *testing.T) {
	ours, _, err := config.Build()
	if err != nil {
		t.Fatal(err)
	}
	got, leftOut := settingsOf(ours, source.Configs{Values: map[string]source.Config{
		"confluent.value.schema.validation": {Value: "true", Origin: source.OfTopic}, "confluent.key.schema.validation": {Value: "false"},
	}})
	if len(got) > 0 || !slices.Equal(leftOut, []string{"confluent.value.schema.validation=true (gregor's setting is value.schema.validation)"}) {
		t.Errorf("%v, and left out: %v", got, leftOut)
	}
}

func TestSettingsOfATieredShadow(t *testing.T) {
	ours, _, err := config.Build(config.Source{Lines: []config.Line{{Key: "remote.storage.url", Value: "file:///bucket"}}})
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]source.Config{
		"remote.storage.enable": {Value: "true"}, "local.retention.ms": {Value: "60000", Origin: source.OfBroker},
		"local.retention.bytes": {Value: "-2"}, "remote.log.delete.on.disable": {Value: "true", Origin: source.OfTopic},
	}
	want := map[string]string{"remote.storage.enable": "true", "local.retention.ms": "60000", "remote.log.delete.on.disable": "true"}
	if got, _ := settingsOf(ours, source.Configs{Values: values}); !maps.Equal(got, want) {
		t.Errorf("tiered: %v", got)
	}
	values["remote.storage.enable"] = source.Config{Value: "false", Origin: source.OfTopic}
	if got, _ := settingsOf(ours, source.Configs{Values: values}); !maps.Equal(got, map[string]string{"remote.log.delete.on.disable": "true"}) {
		t.Errorf("no longer tiered: %v", got)
	}
}

func TestOurLocalRetentionFitsTheSourcesRetention(t *testing.T) {
	ours, _, err := config.Build(config.Source{Lines: []config.Line{{Key: "remote.storage.url", Value: "file:///bucket"}, {Key: "log.local.retention.ms", Value: "5000"}}})
	if err != nil {
		t.Fatal(err)
	}
	for total, want := range map[string]string{"4999": "-2", "5000": "", "-1": ""} {
		got, _ := settingsOf(ours, source.Configs{Values: map[string]source.Config{tieredKey: {Value: "true"}, "retention.ms": {Value: total}}})
		if err := ours.CheckTiered(ours.Topic(got)); err != nil || got[localMsKey] != want {
			t.Errorf("%v: %v", got, err)
		}
	}
}
