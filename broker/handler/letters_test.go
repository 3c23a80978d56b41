package handler_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition/deadletter"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition/failures"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

// mailbox is another broker, which leads the dead-letter topic.
type mailbox struct {
	// open lets requests be answered once it is closed.
	open    chan struct{}
	waiting atomic.Int32
	most    int

	mu      sync.Mutex
	batches []protocol.Batch
}

func (m *mailbox) Request(_ context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	m.waiting.Add(1)
	<-m.open
	m.waiting.Add(-1)
	resp := kmsg.NewPtrProduceResponse()
	resp.Topics = []kmsg.ProduceResponseTopic{{Partitions: []kmsg.ProduceResponseTopicPartition{{}}}}
	batch := protocol.Batch(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
	if len(batch) > m.most {
		resp.Topics[0].Partitions[0].ErrorCode = kerr.MessageTooLarge.Code
		return resp, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.batches = append(m.batches, slices.Clone(batch))
	return resp, nil
}

// letters returns by offset what the letters copy.
func (m *mailbox) letters(t *testing.T) map[string]string {
	t.Helper()
	out := map[string]string{}
	for _, b := range m.batches {
		payload, err := protocol.Decompress(nil, b.Codec(), b.Payload(), 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		r := protocol.NewRecordReader(payload, b.Count())
		for rec, ok := r.Next(); ok; rec, ok = r.Next() {
			i := slices.IndexFunc(rec.Headers, func(h protocol.RecordHeader) bool { return string(h.Key) == "__dlq.errors.offset" })
			out[string(rec.Headers[i].Value)] = string(rec.Value)
		}
	}
	return out
}

// letterLab is a log whose records share groups give up.
func letterLab(t *testing.T) *lab {
	t.Helper()
	p := newPair(t)
	p.create("t", 1)
	l := p.first
	enabled := "true"
	for _, r := range l.controller.CreateTopics(t.Context(), []metadata.NewTopic{{
		Name: "dlq", Partitions: -1, ReplicationFactor: -1, Assignment: []metadata.PartitionAssignment{{Replicas: []int32{2}}},
		Configs: map[string]*string{"errors.deadletterqueue.group.enable": &enabled},
	}}, false) {
		if r.Err != nil {
			t.Fatal(r.Err, r.Message)
		}
	}
	return l
}

func (m *mailbox) writer(l *lab, most int) *deadletter.Writer {
	return deadletter.New(deadletter.Options{
		NodeID: 1, Image: l.controller.Image, Partitions: l.partitions, Peers: m, Now: time.Now, Log: zerolog.Nop(),
		Failures: failures.New(time.Now, zerolog.Nop()),
		Settings: func(string) deadletter.Settings { return deadletter.Settings{Topic: "dlq", Copy: true, MaxBytes: most} },
	})
}

// TestLettersCopyWhatIsThere: records that were compressed each in its way, of which retention
// took the first, and some of which are too large for the topic.
func TestLettersCopyWhatIsThere(t *testing.T) {
	l := letterLab(t)
	log, want := l.partition("t", 0), map[string]string{}
	for i := range 40 {
		codec := protocol.Codec(i / 2 % 5)
		value := fmt.Sprint(i)
		if i%7 == 0 {
			value += string(bytes.Repeat([]byte("x"), 5000))
		}
		batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli(), Codec: codec}, []protocol.Record{{Value: []byte(value)}})
		if _, err := log.Append(batch, replication.AppendOptions{Acks: 1, Version: 13}); err != nil {
			t.Fatal(err)
		}
		if i < 5 || i%7 == 0 && codec == protocol.None {
			value = ""
		}
		want[fmt.Sprint(i)] = value
	}
	if _, err := log.DeleteRecords(5); err != nil {
		t.Fatal(err)
	}
	for _, known := range []int{2000, 1 << 20} { // whether the writer knows the limit
		m := &mailbox{open: make(chan struct{}), most: 2000}
		close(m.open)
		m.writer(l, known).Bury(t.Context(), share.Key{Group: "g"}, log, sharepartition.Letter{Last: 39})
		got := m.letters(t)
		for offset, value := range want {
			if letter, ok := got[offset]; !ok || letter != value {
				t.Errorf("limit %d: the letter of offset %s, there %v, has %.10q, not %.10q", known, offset, ok, letter, value)
			}
		}
	}
}

// TestLettersKeepTheirHeaders: a letter that is too large gives up the headers first.
func TestLettersKeepTheirHeaders(t *testing.T) {
	header := func(key string, size int) protocol.RecordHeader {
		return protocol.RecordHeader{Key: []byte(key), Value: make([]byte, size)}
	}
	cases := []struct {
		headers []protocol.RecordHeader
		value   int
		want    string
	}{
		{[]protocol.RecordHeader{header("tenant", 5), header("tenant", 0)}, 3, "tenant tenant 3"},
		{nil, 4, "4"},
		{[]protocol.RecordHeader{header("__dlq.errors.content.missing", 1), header("trace", 1)}, 5, "trace 5"},
		{[]protocol.RecordHeader{header("large", 3000)}, 6, "The headers are too large for the dead-letter topic. 6"},
		{make([]protocol.RecordHeader, 20_000), 7, "The headers are too large for the dead-letter topic. 7"},
		{[]protocol.RecordHeader{header("tenant", 5)}, 3000, "The record is too large for the dead-letter topic. 0"},
	}
	l := letterLab(t)
	log := l.partition("t", 0)
	var records []protocol.Record
	var want []string
	for i, c := range cases {
		for j := range c.headers {
			c.headers[j].Key = append([]byte{}, c.headers[j].Key...) // a key must not be null
		}
		records, want = append(records, protocol.Record{OffsetDelta: int32(i), Headers: c.headers, Value: make([]byte, c.value)}), append(want, c.want)
	}
	batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli()}, records)
	if _, err := log.Append(batch, replication.AppendOptions{Acks: 1, Version: 13}); err != nil {
		t.Fatal(err)
	}
	for _, known := range []int{2000, 1 << 20} { // whether the writer knows the limit
		m := &mailbox{open: make(chan struct{}), most: 2000}
		close(m.open)
		m.writer(l, known).Bury(t.Context(), share.Key{Group: "g"}, log, sharepartition.Letter{Last: int64(len(cases) - 1)})
		var got []string
		for _, b := range m.batches {
			letters := b.Records(1 << 20)
			for letter := range letters.All {
				var text string
				for _, h := range letter.Headers {
					if key := string(h.Key); key == "__dlq.errors.content.missing" {
						text += string(h.Value) + " "
					} else if !strings.HasPrefix(key, "__dlq.errors.") {
						text += key + " "
					}
				}
				got = append(got, text+fmt.Sprint(len(letter.Value)))
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("limit %d: got %q, want %q", known, got, want)
		}
	}
}

// TestFewLettersAreInMemory: however many there are, and however long the dead-letter topic takes.
func TestFewLettersAreInMemory(t *testing.T) {
	l := letterLab(t)
	const n = 100
	for range n {
		l.appendOf("t", 0, 100)
	}
	synctest.Test(t, func(t *testing.T) {
		m := &mailbox{open: make(chan struct{}), most: 1 << 20}
		w := m.writer(l, 1<<20)
		var all sync.WaitGroup
		for i := range int64(n) {
			all.Go(func() {
				w.Bury(t.Context(), share.Key{Group: "g"}, l.partition("t", 0), sharepartition.Letter{First: i, Last: i})
			})
		}
		synctest.Wait()
		if got := m.waiting.Load(); got < 1 || got > 10 {
			t.Errorf("%d letters are in memory", got)
		}
		close(m.open)
		all.Wait()
		if got := len(m.letters(t)); got != n {
			t.Errorf("%d letters of %d", got, n)
		}
	})
}
