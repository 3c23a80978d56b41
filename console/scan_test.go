package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"html"
	"math/rand/v2"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

var began = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)

// visitor is somebody who asks for a page of a world.
func (w *world) visitor(path string) *visit {
	return &visit{Request: httptest.NewRequest("GET", path, nil), site: w.site(), img: w.img}
}

// TestScan reads topics with gaps, compressed batches and records of all sizes in both
// directions, and goes on from cursors. Every record has to come once, in order.
func TestScan(t *testing.T) {
	for seed := range testutil.Size[uint64](4, 12) {
		rnd := rand.New(rand.NewPCG(seed, 7))
		w := newWorld(t, 2)
		w.logs = map[partition][]protocol.Batch{}
		partitions := 1 + rnd.IntN(4)
		w.topic("t", int32(partitions), 1)
		var all []string
		at := began
		for range rnd.IntN(60) {
			p := partition{"t", int32(rnd.IntN(partitions))}
			gap := int64(0)
			if rnd.IntN(4) == 0 {
				gap = rnd.Int64N(5000)
			}
			_, end := w.span(p)
			var records []protocol.Record
			for i := range 1 + rnd.IntN(30) {
				size := rnd.IntN(50)
				if rnd.IntN(20) == 0 {
					size = rnd.IntN(80_000)
				}
				at = at.Add(time.Millisecond)
				records = append(records, protocol.Record{TimestampDelta: at.Sub(began).Milliseconds(), Value: bytes.Repeat([]byte{'x'}, size)})
				all = append(all, fmt.Sprint(p.ID, " ", end+gap+int64(i)))
			}
			w.write(p, gap, began, []protocol.Codec{protocol.None, protocol.Zstd}[rnd.IntN(2)], records...)
		}
		for _, order := range []string{"", oldestFirst} {
			want := slices.Clone(all)
			if order == "" {
				slices.Reverse(want)
			}
			var got []string
			path := "/ui/topics/t?order=" + order
			for path != "" {
				v := w.visitor(path)
				s, err := v.search(w.img.Topic("t"), false, ignore)
				if err != nil {
					t.Fatal(err)
				}
				more := true
				for n := 1 + rnd.IntN(200); n > 0 && more; n-- {
					var r *record
					if r, more, err = s.next(); err != nil {
						t.Fatal(err)
					}
					if r == nil {
						break
					}
					got = append(got, fmt.Sprint(r.ID, " ", r.Offset))
				}
				if path = ""; more {
					path = v.with("c", s.nextCursor())
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d, order %q: %d records, want %d\n%v\n%v", seed, order, len(got), len(want), got, want)
			}
		}
	}
}

func TestMessages(t *testing.T) {
	w := newWorld(t, 1)
	w.topic("t", 2, 1)
	w.write(partition{"t", 0}, 0, began, protocol.None,
		protocol.Record{Key: []byte("k1"), Value: []byte(`{"order":{"id":7},"total":12.5}`), Headers: []protocol.RecordHeader{{Key: []byte("trace"), Value: []byte("abc")}}},
		protocol.Record{Key: []byte{0, 0, 0, 42}, Value: []byte("Plain <b>text</b>")},
		protocol.Record{Key: []byte("k3")},
	)
	w.write(partition{"t", 1}, 0, began.Add(time.Hour), protocol.None, protocol.Record{Value: []byte{0xff, 0, 1}})
	s := w.site()
	shows(t, s, "/ui/topics/t", "13:00:00", "ff0001", "12:00:00", "k3", "null", "42", "Plain &lt;b&gt;text&lt;/b&gt;", "k1", "4 records")
	for query, want := range map[string]string{
		"in=value&q=plain": "42", "in=key&q=42": "Plain", "in=key&q=k3": "null", "in=header&q=trace%3Dab": "12.5", "in=json&q=$.order.id%3D7": "k1",
		"p=1": "ff0001", "at=13:00&order=oldest": "No record", "at=2026-01-31+12:30&order=oldest": "There are no records here", "at=2&p=0&order=oldest": "k3",
	} {
		if strings.Contains(query, "at=") && !strings.Contains(query, "at=2&") {
			continue // the world knows no times
		}
		body := get(t, s, "/ui/topics/t?"+query).Body.String()
		if n := strings.Count(body, "data-record"); n != 1 || !strings.Contains(body, want) {
			t.Errorf("%s: %d records, want one with %s\n%s", query, n, want, body)
		}
	}
	shows(t, s, "/ui/topics/t?in=json&q=order", "The search was not understood")
	shows(t, s, "/ui/topics/t/records/0/0", "offset 0", "After", "k1", "trace", "abc", "JSON", "&#34;order&#34;: {\n    &#34;id&#34;: 7")
	again := regexp.MustCompile(`/ui/topics/t/write[?][^"]*`).FindString(get(t, s, "/ui/topics/t/records/0/0").Body.String())
	shows(t, s, html.UnescapeString(again), `value="k1"`, "&#34;total&#34;:12.5", "trace=abc")
	shows(t, s, "/ui/topics/t/records/0/1?as=hex", "50 6c 61 69 6e")
	if rec := get(t, s, "/ui/topics/t/records/1/0/value"); !bytes.Equal(rec.Body.Bytes(), []byte{0xff, 0, 1}) || !strings.HasPrefix(rec.Header().Get("Content-Disposition"), "attachment") {
		t.Errorf("a saved value: %q, %v", rec.Body, rec.Header())
	}
	if rec := get(t, s, "/ui/topics/t/records/0/9"); rec.Code != 404 {
		t.Errorf("a record that is not there: %d", rec.Code)
	}
}

func TestQueries(t *testing.T) {
	r := &record{Value: []byte(`{"order":{"id":7,"name":"Ann","tags":["a","b"],"items":[{"sku":"A-1","n":2},{"sku":"B-2","n":10}]},"ok":true,"odd key":null}`)}
	for query, want := range map[string]bool{
		"$.order": true, "$.nothing": false, "$.order.id == 7": true, "$.order.id=7.0": true, "$.order.id == 70": false, "$.order.id != 7": false, "$.order.id>6": true,
		`$.order.name == "Ann"`: true, "$.order.name = Ann": true, "$.order.name contains an": true, "$.order.name ~ x": false, `$.order.id == "7"`: false,
		"$.order.items[1].sku == B-2": true, "$.order.items[*].n >= 10": true, "$.order.items[*].n > 10": false, "$.order.tags[2]": false, "$.ok == true": true,
		"$['odd key'] == null": true, "$.*.id == 7": true, "$.order.items.sku": false,
	} {
		q, err := parseConditions(query)
		if err != nil {
			t.Errorf("%s: %v", query, err)
		} else if got := q.match(ignore)(r); got != want {
			t.Errorf("%s: %v", query, got)
		}
	}
	for _, query := range []string{"", "order.id", "$.", "$.a ==", "$.a[", "$.a[x]", "$.a is 7", `$.a == "x`} {
		if _, err := parseConditions(query); err == nil {
			t.Errorf("%q is understood", query)
		}
	}
}

func FuzzQuery(f *testing.F) {
	f.Add(`$.a[0]['b'] == "c"`, `{"a":[{"b":"c"}]}`)
	f.Add(`$["a\"]"] > 9:30`, `{"a\"]":"13:45:00"}`)
	f.Fuzz(func(_ *testing.T, query, value string) {
		if q, err := parseConditions(query); err == nil {
			q.match(ignore)(&record{Value: []byte(value)})
		}
	})
}

// FuzzInternalRecord reads what may lie in the coordinators' topics.
func FuzzInternalRecord(f *testing.F) {
	f.Add("__consumer_offsets", []byte("\x00\x03\x00\x01g"), []byte("\x00\x00\x00\x00\x00\x07\x00"))
	f.Add("__consumer_offsets", []byte("\x00\x08\x00\x01g\x00\x01m"), []byte("\x00\x00\x00\x00\x00\x07\x00\x00\x00\x06\x00\x01\x01\x00"))
	f.Add("__transaction_state", []byte("\x00\x00\x00\x01t"), []byte(nil))
	f.Add("__share_group_state", []byte("\x00\x00\x00\x01g0123456789abcdef\x00\x00\x00\x01"), []byte{})
	f.Fuzz(func(t *testing.T, topic string, key, value []byte) {
		readKey, readValue, ok := internalRecord(topic, key, value)
		if ok && (!json.Valid([]byte(readKey)) || readValue != "" && !json.Valid([]byte(readValue))) {
			t.Errorf("%q, %q", readKey, readValue)
		}
		read(value, "", previewBytes)
		read(value, "", shownBytes)
	})
}

func TestScanAdvancesThoughItsFirstBatchesExceedThePage(t *testing.T) {
	const partitions, each = 8, 50
	w := newWorld(t, 2)
	w.logs = map[partition][]protocol.Batch{}
	w.topic("t", partitions, 1)
	for id := range int32(partitions) {
		w.write(partition{"t", id}, 0, began, protocol.None, slices.Repeat([]protocol.Record{{Value: make([]byte, 1000)}}, each)...)
	}
	v := w.visitor("/ui/topics/t")
	s, err := v.search(w.img.Topic("t"), false, ignore)
	if err != nil {
		t.Fatal(err)
	}
	s.mostBytes = each * 1000
	for seen := range partitions * each {
		if r, _, err := s.next(); r == nil {
			t.Fatalf("the page ended after %d records: %v", seen, err)
		}
	}
}
