package metadata

import (
	"strings"
	"testing"
)

func TestSchemaValidationNeedsUpgradedBrokers(t *testing.T) {
	const key, problem = "value.schema.validation", "Upgrade broker 2 first"
	img := imageOf(t,
		liveKey(1), Liveness{}.record(),
		liveKey(2), liveRecord{V: 1},
		partKey(ID{1}, 0), partitionRecord{V: 1, Replicas: []int32{1}},
		topicKey("t"), topicRecord{V: 1, ID: textID{1}, Partitions: 1, Configs: map[string]string{key: "id"}},
	)
	for op, isRejected := range map[ConfigOp]bool{
		{Key: key, Value: new("record")}:       true,
		{Key: key, Kind: ConfigDelete}:         false,
		{Key: "retention.ms", Value: new("1")}: false,
	} {
		got := AlterConfigs(img, &Env{}, []ConfigAlteration{{Resource: ConfigResource{Type: ConfigTopic, Name: "t"}, Ops: []ConfigOp{op}}})[0].Result
		if (got.Err != nil) != isRejected || strings.Contains(got.Message, problem) != isRejected {
			t.Errorf("%+v: %+v", op, got)
		}
	}
}
