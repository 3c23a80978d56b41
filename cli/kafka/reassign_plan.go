package kafka

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/internal/jsonfile"
	"github.com/gregor-broker/gregor/internal/text"
)

// anyDir leaves the choice of a log directory to the broker.
const anyDir = "any"

// partitionFile is the JSON that names partitions or topics for a reassignment or an election.
type partitionFile struct {
	Version    int                      `json:"version"`
	Partitions []partitionEntry         `json:"partitions"`
	Topics     []struct{ Topic string } `json:"topics,omitempty"`
}

type partitionEntry struct {
	Topic     string `json:"topic"`
	Partition *int32 `json:"partition"`
	// Replicas are pointers because null must not be taken for broker 0.
	Replicas []*int32 `json:"replicas"`
	LogDirs  []string `json:"log_dirs"`
}

func readPartitionFile(text []byte) (*partitionFile, error) {
	file := &partitionFile{Version: 1}
	if err := jsonfile.Decode(text, file); err != nil {
		return nil, &invalidJSON{err}
	}
	if file.Version != 1 {
		return nil, &exception{operationFailed, fmt.Sprintf("Not supported version field value %d", file.Version)}
	}
	for i, p := range file.Partitions {
		if p.Topic == "" || p.Partition == nil {
			return nil, &exception{operationFailed, fmt.Sprintf("Entry %d of partitions needs topic and partition", i+1)}
		}
	}
	return file, nil
}

func (f *partitionFile) partitions() (out []cli.TopicPartition) {
	for _, p := range f.Partitions {
		out = append(out, topicPartition(p.Topic, *p.Partition))
	}
	return out
}

// brokerReplica is a partition on one broker.
type brokerReplica struct {
	cli.TopicPartition
	broker int32
}

func (r brokerReplica) String() string { return fmt.Sprintf("%s-%d", r.TopicPartition, r.broker) }

// replicaDirs are the log directories of replicas.
type replicaDirs map[brokerReplica]string

func (d replicaDirs) replicas() []brokerReplica {
	return slices.SortedFunc(maps.Keys(d), func(a, b brokerReplica) int {
		return cmp.Or(cmp.Compare(a.broker, b.broker), a.Compare(b.TopicPartition))
	})
}

func (d replicaDirs) brokers() (ids []int32) {
	for r := range d {
		ids = append(ids, r.broker)
	}
	return distinct(ids)
}

// replicaLists are the brokers of partitions, the preferred leader first.
type replicaLists map[cli.TopicPartition][]int32

func (l replicaLists) brokers() []int32 {
	return distinct(slices.Concat(slices.Collect(maps.Values(l))...))
}

// placement says where replicas are, or where they are to be.
type placement struct {
	replicas replicaLists
	dirs     replicaDirs
}

func readPlacement(plan []byte) (placement, error) {
	out := placement{replicaLists{}, replicaDirs{}}
	file, err := readPartitionFile(plan)
	if err != nil {
		return out, err
	}
	if len(file.Partitions) == 0 && len(file.Topics) > 0 {
		return out, commandFailed("Partition reassignment list cannot be empty: this file lists topics, and is the input of --generate")
	}
	if twice := repeated(file.partitions()); len(twice) > 0 {
		return out, commandFailed("Partition reassignment contains duplicate topic partitions: %s", text.Join(twice, ","))
	}
	for _, entry := range file.Partitions {
		if err := out.add(entry); err != nil {
			return out, err
		}
	}
	return out, nil
}

func (p placement) add(entry partitionEntry) error {
	tp := topicPartition(entry.Topic, *entry.Partition)
	var ids []int32
	for _, id := range entry.Replicas {
		if id == nil {
			return commandFailed("The replicas of %s contain null", tp)
		}
		ids = append(ids, *id)
	}
	switch twice := repeated(ids); {
	case entry.LogDirs != nil && len(entry.LogDirs) != len(ids):
		return commandFailed("Size of replicas list %s is different from size of log dirs list %s for partition %s", bracketed(ids), bracketed(entry.LogDirs), tp)
	case len(ids) == 0:
		return commandFailed("Partition replica list cannot be empty")
	case len(twice) > 0:
		return commandFailed("Partition replica lists may not contain duplicate entries: %s contains multiple entries for %s", tp, text.Join(twice, ","))
	}
	p.replicas[tp] = ids
	for i, dir := range entry.LogDirs {
		if dir != anyDir {
			p.dirs[brokerReplica{tp, ids[i]}] = dir
		}
	}
	return nil
}

// print writes the line that readPlacement reads.
func (p placement) print(out io.Writer) error {
	file := partitionFile{Version: 1, Partitions: []partitionEntry{}}
	for _, tp := range partitionsIn(p.replicas) {
		entry := partitionEntry{Topic: tp.Topic, Partition: &tp.Partition}
		for _, id := range p.replicas[tp] {
			dir, ok := p.dirs[brokerReplica{tp, id}]
			if !ok {
				dir = anyDir
			}
			entry.Replicas, entry.LogDirs = append(entry.Replicas, &id), append(entry.LogDirs, dir)
		}
		file.Partitions = append(file.Partitions, entry)
	}
	return printJSON(out, file)
}
