package kafka

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/gregor-broker/gregor/protocol"
)

const decoderPackage = "org.apache.kafka.tools.api."

// recordDecoder makes the end of a record's line: its key and its payload.
type recordDecoder func(r protocol.Record, offset int64) (string, error)

var fieldDecoders = map[string]func([]byte) (string, error){
	"StringDecoder":  func(b []byte) (string, error) { return string([]rune(string(b))), nil },
	"IntegerDecoder": fixed("IntegerDecoder", 4, func(b []byte) string { return fmt.Sprint(int32(binary.BigEndian.Uint32(b))) }),
	"LongDecoder":    fixed("LongDecoder", 8, func(b []byte) string { return fmt.Sprint(int64(binary.BigEndian.Uint64(b))) }),
}

// recordDecoder is the one that the options choose, nil for none.
func (c *call) recordDecoder() (recordDecoder, error) {
	for _, name := range c.order {
		if topic := coordinatorTopics[name]; topic != nil {
			return coordinatorDecoder(topic), nil
		}
	}
	if c.given("print-data-log", "key-decoder-class", "value-decoder-class") == 0 {
		return nil, nil
	}
	key, badKey := c.fieldDecoder("key-decoder-class", " key: ")
	value, badValue := c.fieldDecoder("value-decoder-class", " payload: ")
	return func(r protocol.Record, _ int64) (string, error) {
		k, badKey := key(r.Key)
		v, badValue := value(r.Value)
		return k + v, cmp.Or(badKey, badValue)
	}, cmp.Or(badKey, badValue)
}

// fieldDecoder prints a key or a value behind its label, and nothing for null.
func (c *call) fieldDecoder(option, label string) (func([]byte) (string, error), error) {
	name, err := c.text(option)
	decode := fieldDecoders[strings.TrimPrefix(name, decoderPackage)]
	if err == nil && decode == nil {
		err = &exception{"java.lang.ClassNotFoundException", name}
	}
	return func(field []byte) (string, error) {
		if field == nil {
			return "", nil
		}
		text, err := decode(field)
		return label + text, err
	}, err
}
