package logstate

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// segmentOf encodes steps such as "1k=v" (record type 1), "1k=" (a tombstone), "T1k=v" (in the transaction), "commit" and "abort".
func segmentOf(steps string) (segment []byte) {
	producer := &protocol.Producer{ID: 9}
	for offset, step := range strings.Fields(steps) {
		if marker := slices.Index([]string{"abort", "commit"}, step); marker >= 0 {
			params := protocol.BatchParams{BaseOffset: int64(offset), Transactional: true, Control: true, Producer: producer}
			segment = protocol.AppendBatch(segment, params, []protocol.Record{{Key: []byte{0, 0, 0, byte(marker)}, Value: make([]byte, 6)}})
			continue
		}
		var r Record
		if step[0] == 'T' {
			r.Producer, step = producer, step[1:]
		}
		key, value, _ := strings.Cut(step[1:], "=")
		r.Key = kbin.AppendString([]byte{0, step[0] - '0'}, key)
		r.Value = append(r.Value, value...)
		segment = r.AppendBatch(segment, int64(offset), 0)
	}
	return segment
}

func TestReplayKeepsLiveRecords(t *testing.T) {
	for _, c := range []struct{ topic, steps, want string }{
		{metadata.OffsetsTopic, "1k=a 2k=b 1k=c 1gone=d 1gone=", "b c"},
		{metadata.OffsetsTopic, "0k=legacy 1k=", ""},
		{metadata.OffsetsTopic, "1k=a T1k=b commit T1k=c abort T1k=d", "b Td"},
		{metadata.OffsetsTopic, "T1k=a 1k=later commit", "later"},
		{metadata.OffsetsTopic, "T1k=a 1k= commit", ""},
		{metadata.OffsetsTopic, strings.Repeat("T1k=a commit ", 5000), "a"},
		{metadata.ShareStateTopic, "0k=a 1k=b 0k=c 1k=d 1k=e 0gone=f 1gone=g 0gone=", "c d e"},
		{metadata.TransactionsTopic, "0__gregor_survey_due=", "recovering"},
		{metadata.TransactionsTopic, "0__gregor_survey_due= 0__gregor_survey_done=", ""},
	} {
		r := NewReplay(c.topic)
		if err := r.ReadSegment(bytes.NewReader(segmentOf(c.steps))); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, record := range r.State().Records {
			got = append(got, map[bool]string{true: "T"}[record.Producer != nil]+string(record.Value))
		}
		if r.State().Recovering {
			got = append(got, "recovering")
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%.80s leaves %q, want %q", c.steps, got, c.want)
		}
	}
}

// FuzzReplay checks that a rewritten log has as many live records as the original.
func FuzzReplay(f *testing.F) {
	f.Add(segmentOf("1k=a T1k=b commit T1k=c 2k="))
	f.Fuzz(func(t *testing.T, segment []byte) {
		segment = bytes.Clone(segment)
		for b, rest, err := protocol.NextBatch(segment); err == nil; b, rest, err = protocol.NextBatch(rest) {
			b.ResetCRC()
		}
		first, second := NewReplay(metadata.OffsetsTopic), NewReplay(metadata.OffsetsTopic)
		_ = first.ReadSegment(bytes.NewReader(segment))
		_ = NewReplay(metadata.ShareStateTopic).ApplyBatches(segment)
		for _, topic := range []string{metadata.OffsetsTopic, metadata.ShareStateTopic} {
			_, _ = first.State().Positions(topic, orders, nil)
		}
		var rewritten []byte
		for offset, r := range first.State().Records {
			rewritten = r.AppendBatch(rewritten, int64(offset), 0)
		}
		if err := second.ReadSegment(bytes.NewReader(rewritten)); err != nil || len(second.State().Records) != len(first.State().Records) {
			t.Errorf("%v became %v: %v", first.State(), second.State(), err)
		}
	})
}
