package config

import (
	"fmt"
	"strings"
	"testing"
)

func settingsFrom(text string) map[string]string {
	all := map[string]string{}
	for setting := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(setting, "=")
		all[key] = value
	}
	return all
}

func buildFrom(text string) (*Values, error) {
	var source Source
	for key, value := range settingsFrom(text) {
		source.Lines = append(source.Lines, Line{Key: key, Value: value})
	}
	v, _, err := Build(source)
	return v, err
}

func TestSettingsOfTieredTopics(t *testing.T) {
	const bucket = "remote.storage.url=file:///bucket "
	for _, c := range []struct{ broker, topic, want string }{
		{"", "", "Tiered Storage functionality is disabled in the broker."},
		{"remote.log.storage.system.enable=true", "", "Set remote.storage.url"},
		{bucket + "remote.log.storage.system.enable=false", "", "Tiered Storage functionality is disabled in the broker."},
		{
			"process.roles=controller node.id=7 listeners=C://:9093 controller.listener.names=C listener.security.protocol.map=C:PLAINTEXT " +
				"controller.quorum.voters=7@localhost:9093", "", "controller 7 lacks it",
		},
		{bucket, "", "<nil>"},
		{bucket, "cleanup.policy= retention.ms=-1 local.retention.ms=-1", "<nil>"},
		{bucket, "cleanup.policy=compact,delete", "only supports topics with cleanup.policy=delete"},
		{bucket, "retention.ms=10 local.retention.ms=11", "Invalid value 11 for configuration local.retention.ms: Value must not be more than retention.ms property value: 10"},
		{bucket, "retention.bytes=10 local.retention.bytes=-1", "Value must not be -1 as retention.bytes value is set as 10."},
		{bucket + "log.local.retention.ms=11", "retention.ms=10", "Invalid value 11"},
		{bucket, "retention.ms=10 remote.copy.lag.ms=11", "Value must not exceed local.retention.ms (effective value: 10)"},
		{bucket, "remote.copy.lag.bytes=11", "<nil>"},
		{bucket, "remote.log.copy.disable=true local.retention.ms=5", "`local.retention.ms` and `retention.ms` must be set to the identical value"},
		{bucket, "remote.log.copy.disable=true local.retention.ms=5 retention.ms=5", "<nil>"},
	} {
		v, err := buildFrom(c.broker)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(v.CheckTiered(v.Topic(settingsFrom("remote.storage.enable=true " + c.topic)))); !strings.Contains(got, c.want) {
			t.Errorf("%q and %q: %s", c.broker, c.topic, got)
		}
	}
	for broker, valid := range map[string]bool{"": true, bucket: false} {
		if _, err := buildFrom(broker + "log.retention.ms=10 log.local.retention.ms=11"); (err == nil) != valid {
			t.Errorf("%q: %v", broker, err)
		}
	}
	tiered := TopicConfig{RemoteStorage: true}
	if CheckTieredChange(tiered, TopicConfig{}) == nil || CheckTieredChange(tiered, TopicConfig{RemoteDeleteOnDisable: true}) != nil {
		t.Error("switching tiering off must need remote.log.delete.on.disable")
	}
}

func TestBackupNeedsABucket(t *testing.T) {
	for url, want := range map[string]string{"": "needs a bucket", "remote.storage.url=": "needs a bucket", "remote.storage.url=file:///bucket": "<nil>"} {
		if _, err := buildFrom("remote.backup.enable=true " + url); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v", url, err)
		}
	}
}
