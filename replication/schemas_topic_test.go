package replication

import (
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
)

func TestSchemasAreSyncedWhateverTheTopicSays(t *testing.T) {
	for name, want := range map[string]int64{metadata.SchemasTopic: 1, "orders": 100} {
		if got := withTopicRules(new(metadata.Image), &metadata.Topic{Name: name}, storage.LogConfig{FlushMessages: 100}); got.FlushMessages != want {
			t.Errorf("%s has flush.messages=%d", name, got.FlushMessages)
		}
	}
}
