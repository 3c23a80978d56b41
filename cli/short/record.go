package short

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/admin/recordjson"
)

func fromKafka(r *kgo.Record) recordjson.Record {
	record := recordjson.Record{
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Time: r.Timestamp,
		Key: recordjson.Data{Bytes: r.Key}, Value: recordjson.Data{Bytes: r.Value},
	}
	for _, h := range r.Headers {
		record.Headers = append(record.Headers, recordjson.Header{Key: h.Key, Value: h.Value})
	}
	return record
}

// toKafka leaves the topic out, because records go only to the topic on the command line.
func toKafka(r *recordjson.Record) *kgo.Record {
	record := &kgo.Record{Partition: r.Partition, Timestamp: r.Time, Key: r.Key.Bytes, Value: r.Value.Bytes}
	for _, h := range r.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
	}
	return record
}
