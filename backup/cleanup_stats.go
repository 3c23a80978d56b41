package backup

import (
	"maps"
	"path"
	"sync"
	"sync/atomic"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
)

// Deletes counts the cleanup's requests to delete an object, and those that failed.
type Deletes struct {
	Requests, Errors int64
}

// DeleteStats has the deletions of the cleanups that this broker has run.
type DeleteStats struct {
	// All includes restore points, bundles and deleted topics. Its Errors also counts the cleanups that failed before a deletion.
	All    Deletes
	Topics map[string]Deletes
}

type deleteCounters struct {
	mu    sync.Mutex
	stats DeleteStats
	// damaged counts the partitions that lacked an object at the verification after the last cleanup or take-over.
	damaged atomic.Int64
	// lackedBundle counts the partitions that lacked a bundle at the last listing of the bucket.
	lackedBundle atomic.Int64
}

// Deletes returns what this broker has deleted from the bucket.
func (s *Service) Deletes() DeleteStats {
	img := s.o.Cluster.Image()
	s.deletes.mu.Lock()
	defer s.deletes.mu.Unlock()
	maps.DeleteFunc(s.deletes.stats.Topics, func(topic string, _ Deletes) bool { return img.Topic(topic) == nil })
	return DeleteStats{All: s.deletes.stats.All, Topics: maps.Clone(s.deletes.stats.Topics)}
}

// topicFolders has the names of the topics that exist, by the folders of their partitions.
type topicFolders map[string]string

func foldersOf(img *metadata.Image) topicFolders {
	folders := topicFolders{}
	for id, key := range img.Tiers() {
		if t := img.TopicByID(id.Topic); t != nil {
			folders[object.Folder(img.ClusterID, key.Folder, id.Partition)] = t.Name
		}
	}
	return folders
}

// request counts the deletion of an object.
func (c *deleteCounters) request(folders topicFolders, name string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stats.All.Requests++; err != nil {
		c.stats.All.Errors++
	}
	folder, _ := path.Split(name)
	topic, ok := folders[folder]
	if !ok {
		return
	}
	if c.stats.Topics == nil {
		c.stats.Topics = map[string]Deletes{}
	}
	count := c.stats.Topics[topic]
	if count.Requests++; err != nil {
		count.Errors++
	}
	c.stats.Topics[topic] = count
}

func (c *deleteCounters) failedCleanup() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats.All.Errors++
}
