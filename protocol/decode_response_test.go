package protocol

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// everyResponse calls f with a random body for each key and version that DecodeResponse knows.
func everyResponse(seed uint64, f func(key, version int16, body []byte)) {
	for key := range int16(len(responseSchemas)) {
		for _, s := range responseSchemas[key] {
			for version := s.lo; version <= s.hi; version++ {
				w := requestWriter{rng: rand.New(rand.NewPCG(seed, uint64(key)<<16|uint64(version))), v: version, flexible: version >= s.flexible}
				w.fields(s.fields)
				f(key, int16(version), w.b)
			}
		}
	}
}

func decodedResponse(key, version int16, body []byte) (kmsg.Response, error) {
	r := kmsg.ResponseForKey(key)
	r.SetVersion(version)
	return r, DecodeResponse(body, r)
}

func TestResponseSchemasAgreeWithKmsg(t *testing.T) {
	for seed := range uint64(20) {
		everyResponse(seed, func(key, version int16, body []byte) {
			r, err := decodedResponse(key, version, body)
			if err != nil || !bytes.Equal(r.AppendTo(nil), body) {
				t.Fatalf("key %d v%d seed %d: %v\n% x", key, version, seed, err, body)
			}
			for n := range body {
				if _, err := decodedResponse(key, version, body[:n:n]); err == nil {
					t.Fatalf("key %d v%d seed %d: the first %d bytes pass for the whole", key, version, seed, n)
				}
			}
		})
	}
}

func TestResponseWithoutASchemaIsNotDecoded(t *testing.T) {
	if _, err := decodedResponse(kmsg.Heartbeat.Int16(), 0, []byte{0, 0}); !errors.Is(err, kerr.UnsupportedVersion) {
		t.Error(err)
	}
}

func TestResponseMayListMoreThanARequest(t *testing.T) {
	sent := kmsg.MetadataResponse{Version: 12, Topics: []kmsg.MetadataResponseTopic{{
		Topic: new("\xe4"), Partitions: []kmsg.MetadataResponseTopicPartition{{Replicas: make([]int32, mostThings)}},
	}}}
	got := kmsg.MetadataResponse{Version: sent.Version}
	if err := DecodeResponse(sent.AppendTo(nil), &got); err != nil {
		t.Fatal(err)
	}
	if topic := got.Topics[0]; *topic.Topic != string(utf8.RuneError) || len(topic.Partitions[0].Replicas) != mostThings {
		t.Errorf("the topic %q has %d replicas", *topic.Topic, len(topic.Partitions[0].Replicas))
	}
}

func FuzzDecodeResponse(f *testing.F) {
	everyResponse(0, func(key, version int16, body []byte) {
		f.Add(key, version, body)
		f.Add(key, version, append(body[:len(body)-1:len(body)-1], 0xff, 0xff, 0xff, 0xff, 0x0f)) // 2^32-1 tagged fields
	})
	f.Fuzz(func(t *testing.T, key, version int16, body []byte) {
		if schemaIn(responseSchemas[:], key, version) == nil {
			return
		}
		r, err := decodedResponse(key, version, body)
		if err != nil {
			return
		}
		if _, err := decodedResponse(key, version, r.AppendTo(nil)); err != nil {
			t.Errorf("the response is rejected after kmsg has encoded it again: %v", err)
		}
	})
}
