package config

import (
	"maps"
	"strings"
	"testing"
)

func TestCommonSettings(t *testing.T) {
	usual := map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:a;User:b", "remote.storage.url": "s3://bucket/kafka",
	}
	with := func(change string) map[string]string {
		settings, source := maps.Clone(usual), Source{Name: "test"}
		if key, value, found := strings.Cut(change, "="); found {
			settings[key] = value
		} else {
			delete(settings, key)
		}
		for key, value := range settings {
			source.Lines = append(source.Lines, Line{Key: key, Value: value})
		}
		v, _, err := Build(source)
		if err != nil {
			t.Fatal(err)
		}
		return v.CommonSettings()
	}
	for change, same := range map[string]bool{
		"super.users=User:b; User:a;": true, "remote.storage.url=s3://bucket/kafka/?region=eu-west-1": true, "remote.log.storage.system.enable=true": true,
		"authorizer.class.name": false, "super.users=User:a": false, "allow.everyone.if.no.acl.found=true": false,
		"remote.storage.url": false, "remote.storage.url=s3://bucket/other": false, "remote.log.storage.system.enable=false": false,
		"offsets.retention.minutes=10080": false, "transaction.max.timeout.ms=0900000": true, "group.coordinator.rebalance.protocols=streams, classic,consumer": true, "group.coordinator.threads=1": true,
		"offsets.retention.minutes=1": false, "transaction.max.timeout.ms=3600000": false, "group.coordinator.rebalance.protocols=classic": false,
	} {
		if got := with(change); maps.Equal(got, with("")) != same {
			t.Errorf("%s: %v", change, got)
		}
	}
	if one := with("remote.storage.url=file:///mnt/a"); !maps.Equal(one, with("remote.storage.url=file:///nfs/a")) || maps.Equal(one, with("remote.storage.url")) {
		t.Errorf("two mounts of a directory differ, or a directory equals no bucket: %v", one)
	}
}

func TestTheExpiryOfProducersCountsAsATopicDefault(t *testing.T) {
	v := Defaults()
	if err := v.SetDynamic(map[string]string{"producer.id.expiration.ms": "5"}, nil); err != nil || v.AllTopicDefaults()["producer.id.expiration.ms"] != "5" {
		t.Error(err, v.AllTopicDefaults())
	}
}
