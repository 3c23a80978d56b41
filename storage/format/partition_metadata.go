package format

import (
	"path"
	"strings"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// EncodePartitionMeta writes partition.metadata.
func EncodePartitionMeta(id TopicID) []byte {
	return []byte("version: 0\ntopic_id: " + id.String() + "\n")
}

func ParsePartitionMeta(name string, data []byte) (TopicID, error) {
	var id TopicID
	lines := textLines(data)
	if len(lines) != 2 || lines[0] != "version: 0" {
		return id, &CorruptError{File: name, Reason: "not version 0"}
	}
	text, ok := strings.CutPrefix(lines[1], "topic_id: ")
	if !ok {
		return id, &CorruptError{File: name, Pos: 1, Reason: "no topic_id"}
	}
	return ParseID(name, text)
}

// StoredID returns the topic id of a log that is not loaded, or zero if that cannot be read.
func StoredID(fsys vfs.FS, dir string) TopicID {
	name := path.Join(dir, PartitionMetaFile)
	data, err := ReadFile(fsys, name, SmallFileLimit)
	if err != nil {
		return TopicID{}
	}
	id, _ := ParsePartitionMeta(name, data)
	return id
}
