package backup_test

import (
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/node/internal/backup"
	"github.com/gregor-broker/gregor/storage/remote"
)

// The producer's first batch for the new topic has the same sequence number as its batch among the undeleted records.
func TestARunningProducerLosesNoRecordInAnUndeletedTopic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, remote.NewMemory())
		c.start()
		c.createTopic("t", nil)
		producer := c.client()
		must(t, producer.ProduceSync(c.deadline(), &kgo.Record{Topic: "t", Value: []byte("old")}).FirstErr())
		c.awaitPoint("the record", func(contents map[string]backup.Content) bool { return contents["t-0"].End == 1 })
		_, err := c.admin(1, http.MethodPost, "/tier/undelete", `{"topic":"t","as":"copy","at":"2999-01-01T00:00:00Z"}`)
		must(t, err)
		must(t, producer.ProduceSync(c.deadline(), &kgo.Record{Topic: "copy", Value: []byte("new")}).FirstErr())
		if got := c.readAll("copy", 1); len(got) != 2 {
			t.Errorf("the topic has %d records", len(got))
		}
	})
}
