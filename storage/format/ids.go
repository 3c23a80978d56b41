package format

import (
	"encoding/base64"
	"fmt"
)

// TopicID is the unique id of a topic; the zero id means that it is not known.
type TopicID [16]byte

// String is the form Kafka prints and stores: base64 for URLs, without padding.
func (id TopicID) String() string { return base64.RawURLEncoding.EncodeToString(id[:]) }

func ParseID(name, text string) (TopicID, error) {
	var id TopicID
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(raw) != len(id) {
		return id, &CorruptError{File: name, Reason: fmt.Sprintf("bad id %q", text)}
	}
	copy(id[:], raw)
	return id, nil
}

// LogID names a log in the files that all logs of a directory share.
type LogID struct {
	Topic     TopicID
	Partition int32
}
