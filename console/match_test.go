package console

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

func TestQueriesReadWhatTheConsolePrints(t *testing.T) {
	checkQueries(t, `{"total":999.5,"id":31337,"debt":-1200,"zip":"01234","short":"1234","size":2500000,"at":"2027-01-05T06:05:35Z","list":[1, 2]}`, map[string]bool{
		"$.total > 1,000": false, "$.total < 1,000.25": true, "$.id > 49,990": false, "$.id == 31,337": true, "$.debt == −1,200": true,
		"$.zip == 01234": true, "$.short == 01234": false, "$.zip == 1234": false, "$.zip < 2000": true,
		"$.size > 2 MB": true, "$.size >= 2.5 MiB": false, "$.at == 2027-01-05 06:05:35.000 UTC": true, "$.list == [1,2]": true, `$.zip > "0"`: true,
		"$.at > 06:58": false,
	})
}

func TestQueriesThatAreRefused(t *testing.T) {
	for search, want := range map[string]string{
		"$.id <> 7": "“<>” is no operator", "$.id === 7": "“===” is no operator", "$.id => 7": "“=>” is no operator", "$.id≥7": "“≥” is no operator",
		"$.id like 7": "“like” is no operator", "$.id = = 7": "second operator", "$.a == “paid”": "curly quotes", "$.a contains ‘paid’": "curly quotes",
		"$.a == 'paid": "no text in quotes", "$.total > 1,5": "needs a number", "$.total > many": "needs a number", "$.wait > 5m": "needs a number",
		"$.id > 5 && id < 9": "needs a number", "$.“id” == 7": "a query looks like",
	} {
		if _, err := parseConditions(search); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", search, err, want)
		}
	}
}

func TestComparingANumberWithTextIsPointedOut(t *testing.T) {
	for search, want := range map[string]string{
		`$.id > "5"`: "$.id is a number", "$.id == 1,5": "$.id is a number", "$.id > 2027-01-05": "$.id is a number", "$.name > 5": "$.name is text",
		"$.at > 06:58": "$.at has a date",
		"$.id == 7":    "", "$.id != null": "", "$.name == 5": "", "$.id contains 7": "",
	} {
		if got := remarksOn(t, search, `{"id":7,"name":"ada","at":"2027-01-05T06:17:00Z"}`); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", search, got, want)
		}
	}
}

func TestSearchFindsWhatThePagesPrint(t *testing.T) {
	v := &visit{site: &Site{}}
	offsetKey := []byte("\x00\x01\x00\x01g\x00\x01t\x00\x00\x00\x07")
	for _, data := range [][]byte{
		[]byte(`{"id": 7, "status": "paid", "note": "a, b"}`), []byte(`{"status":"paid"}`),
		{0xff, 0, 1},
		{0, 0, 4, 18},
		binary.BigEndian.AppendUint64(nil, math.Float64bits(12.5)), []byte("Plain"), offsetKey,
	} {
		r := &record{Key: data, Value: data, Headers: []protocol.RecordHeader{{Key: []byte("h"), Value: data}}}
		if bytes.Equal(data, offsetKey) {
			r.Topic, r.Value = metadata.OffsetsTopic, []byte("\x00\x01\x00\x00\x00\x00\x00\x00\x00\x2a\x00\x00"+strings.Repeat("\x00", 16))
		}
		v.decode(r)
		row := messageRowOf(r, previewBytes)
		searches := [][2]string{{inKey, row.Key.Text}, {inValue, row.Value.Text}, {inHeader, "h=" + row.Headers[0].Value.Text}}
		if page := messageRowOf(r, shownBytes).Value; page.Kind == "JSON" {
			searches = append(searches, [2]string{inValue, strings.TrimSpace(strings.Split(page.Text, "\n")[1])})
		}
		for _, search := range searches {
			matches, err := newMatch(search[0], search[1], ignore)
			if err != nil || !matches(r) || matches(&record{Key: []byte("other"), Value: []byte(`{"status": "open"}`)}) {
				t.Errorf("%q does not find just %q: %v", search, data, err)
			}
		}
	}
	if matchValue("a,b")(&record{Value: []byte(`{"note": "a, b"}`)}) {
		t.Error("a blank within a string was ignored")
	}
}

func TestSearchFindsWhatIsCopiedFromABrowser(t *testing.T) {
	trace := &record{Value: []byte("ERROR  no pay\r\n\tat Pay.java")}
	order := &record{Key: []byte("c7"), Value: []byte(`{"id":7,"note":"a  b"}`), Headers: []protocol.RecordHeader{
		{Key: []byte("trace"), Value: []byte("a=b: c")}, {Key: []byte("ce:id"), Value: []byte("9")},
	}}
	binary, tombstone := &record{Key: []byte("k"), Value: []byte{0, 1, 0xff, 0xfe, 16}}, &record{Key: []byte("k")}
	for search, want := range map[[2]string]*record{
		// A list shows each run of white space as one blank.
		{inValue, "ERROR no pay at Pay"}: trace, {inValue, `7,"note":"a b"`}: order,
		// A search field turns the line ends of a record's page into blanks.
		{inValue, "ERROR  no pay \tat Pay"}: trace, {inValue, `"id": 7,   "note": "a  b"`}: order, {inValue, "01 ff  fe"}: binary,
		{inValue, "no  pay"}: nil, {inValue, "null"}: tombstone, {inKey, "null"}: trace, {inKey, "c7\t"}: order,
		{inHeader, "trace: a=b: c"}: order, {inHeader, "trace\ta=b"}: order, {inHeader, "trace=b: c"}: order, {inHeader, "trace: d"}: nil,
		{inHeader, "ce:id"}: order, {inHeader, "ce:id: 9"}: order, {inHeader, "ce"}: nil,
	} {
		matches, err := newMatch(search[0], search[1], ignore)
		for _, r := range []*record{trace, order, binary, tombstone} {
			if err != nil || matches(r) != (r == want) {
				t.Errorf("%q in %q: want %t, %v", search, r.Value, r == want, err)
			}
		}
	}
}

func FuzzMatchBytes(f *testing.F) {
	f.Add("A haystack with a NEEDLE in İstanbul, @[`{ and \xff", "needle")
	f.Add(strings.Repeat("ab", 200)+"c", "abc")
	for before := range 24 {
		f.Add(strings.Repeat("x", before)+"A long way to İzmir, and on and on", "a long way to izmir")
		f.Add(strings.Repeat("x", before)+"NeeDLE, and more hay", "needle")
	}
	f.Fuzz(func(t *testing.T, text, word string) {
		lower := lowerInto([]byte("old"), []byte(text))
		if utf8.ValidString(text) && string(lower) != strings.ToLower(text) {
			t.Errorf("%q in lower case is %q", text, lower)
		}
		for _, word := range []string{word, string(lower[len(lower)/2:][:len(lower)/4])} {
			if got := containsWord(lower, []byte(word)); got != bytes.Contains(lower, []byte(word)) {
				t.Errorf("%q in %q: %t", word, lower, got)
			}
			if rest := skipMisses([]byte(text), []byte(word)); bytes.Contains(lowerInto(nil, rest), []byte(word)) != bytes.Contains(lower, []byte(word)) {
				t.Errorf("%q in %q: only %q is left", word, text, rest)
			}
		}
	})
}

// FuzzFieldFinder wants the fields that encoding/json finds.
func FuzzFieldFinder(f *testing.F) {
	f.Add(`{"b":0, "a" : [ {"b":"x\u00fc"}, 7, {"\u0062":[1 ,2]} ]}`)
	f.Add(`{"a":[{"b":1}`)
	q, _ := parseQuery("$.a[*].b")
	f.Fuzz(func(t *testing.T, value string) {
		var found []string
		finder := &fieldFinder{paths: [][]step{q.path}, found: func(_ int, field jsontext.Value) { found = append(found, string(field)) }}
		isJSON := finder.find(&record{Value: []byte(value)})
		var outer map[string]json.RawMessage
		var items []json.RawMessage
		if json.Unmarshal([]byte(value), &outer) != nil || json.Unmarshal(outer["a"], &items) != nil {
			return
		}
		for _, item := range items {
			var inner map[string]json.RawMessage
			if json.Unmarshal(item, &inner) == nil && inner["b"] != nil && (!isJSON || !slices.Contains(found, string(inner["b"]))) {
				t.Errorf("%s: %s is not among %q", value, inner["b"], found)
			}
		}
	})
}

// FuzzSearch sends any form and cursor to a topic's page.
func FuzzSearch(f *testing.F) {
	f.Add(inJSON, "$.id > 1,000.5 || $.size < 10 MB", "2027-01-05 06:05:35 UTC", "Europe/Prague", "", []byte{})
	f.Add(inKey, "ff", "1,200", "", "0", []byte{2, 2, 0, 2, 0, 4})
	f.Add(inValue, `"a": 1`, "10m", "Local", "-1", []byte{0, 0, 0, 0, 0, 1})
	w := newTimedWorld(f, 0, 5, 1)
	site := w.site()
	f.Fuzz(func(t *testing.T, in, query, at, zone, partition string, cursor []byte) {
		form := searchForm{In: in, Query: query, From: at, Zone: zone, Partition: partition}.values()
		if len(cursor) > 0 {
			form.Set("c", cursorPrefix(w.img.Topic("t"))+base64.RawURLEncoding.EncodeToString(cursor))
		}
		if page := get(t, site, "/ui/topics/t?"+form.Encode()); page.Code != http.StatusOK || !strings.Contains(page.Body.String(), `role="search"`) {
			t.Errorf("%v: status %d\n%s", form, page.Code, page.Body)
		}
	})
}
