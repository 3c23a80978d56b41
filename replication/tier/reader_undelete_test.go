package tier

import (
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestAnUndeletedTopicSharesNoCacheWithTheDeletedOne(t *testing.T) {
	const cluster = "AAAAAAAAAAAAAAAAAAAAAQ"
	r := NewReader(ReaderOptions{Store: remote.NewMemory(), ClusterID: func() string { return cluster }})
	defer r.Close()
	cacheOf := func(id storage.TopicID) *coldPartition {
		logs, err := storage.Open(storage.Options{FS: vfs.NewMem(), Dirs: []string{"/d"}, Log: zerolog.Nop(), Now: time.Now, ClusterID: cluster, NodeID: 1})
		if err != nil {
			t.Fatal(err)
		}
		defer logs.Close(t.Context())
		log, err := logs.CreateLogIn("/d", storage.TopicPartition{Topic: "t"}, id, logconfig.Default())
		if err != nil {
			t.Fatal(err)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.partitionOf(replication.ColdLog{Topic: "t", Key: &metadata.Tier{Folder: metadata.ID{1}, Series: 1}, Local: log})
	}
	if cacheOf(storage.TopicID{1}) == cacheOf(storage.TopicID{2}) {
		t.Error("both topics have the same chunks")
	}
}
