package recordjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
	"time"
	"unicode/utf8"
)

func readAll(in io.Reader) (records []Record, _ error) {
	for r := NewReader(in, 1<<20); ; {
		record, err := r.Next()
		if errors.Is(err, io.EOF) {
			return records, nil
		} else if err != nil {
			return records, err
		}
		records = append(records, record)
	}
}

func TestLayoutsGiveTheSameRecords(t *testing.T) {
	const first, second = `{"key":"a","value":{"n":1.50},"headers":[{"key":"h","value":"1"}]}`, `{"valueBase64":"/w=="}`
	want := []Record{
		{Partition: -1, Offset: -1, Key: Data{Bytes: []byte("a")}, Value: Data{Bytes: []byte(`{"n":1.50}`)}, Headers: []Header{{Key: "h", Value: []byte("1")}}},
		{Partition: -1, Offset: -1, Value: Data{Bytes: []byte{0xff}}},
	}
	var indented bytes.Buffer
	json.Indent(&indented, []byte("["+first+","+second+"]"), "", "\t")
	for _, text := range []string{
		first + "\n" + second + "\n",
		"\r\n" + first + "\r\n\r\n  " + second,
		indented.String(),
		first + `{"value":{ "$base64": "\/w==" }}`,
		first + `{"value":{"$base64":"/w=="},"valueBase64":"/w"}`,
		"[" + first + "]\n[]\n[" + second + "]",
		`{"headers":{"h":1},"value":"{\"n\":1.50}","k\u0065y":"a","time":null} {"value":null,"valueBase64":"\/w"}`,
	} {
		if got, err := readAll(iotest.OneByteReader(strings.NewReader(text))); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", text, got, err)
		}
	}
}

// fromKcat has the form of kcat 1.7.1.
const fromKcat = `{"topic":"t","partition":1,"offset":2,"tstype":"create","ts":1500,"broker":1,"headers":["h","1","h",null],"key":null,"payload":"\u0000` + "\xff" + `ä\n"}`

func TestExportsOfKcatAndRpk(t *testing.T) {
	const place = `"topic":"t","timestamp":1500,"partition":1,"offset":2}`
	for _, c := range []struct {
		text                 string
		replaced, lacksValue bool
		key, value           []byte
		headers              []Header
	}{
		{text: fromKcat, value: []byte("\x00\xffä\n"), headers: []Header{{Key: "h", Value: []byte("1")}, {Key: "h"}}},
		{text: `{"value":"\\ufffd","headers":[{"key":"h","value":"1"}],` + place, value: []byte(`\ufffd`), headers: []Header{{Key: "h", Value: []byte("1")}}},
		{text: `{"key":"a",` + place, key: []byte("a"), lacksValue: true},
		{text: "{\"value\":\"\ufffd\"," + place, value: []byte("\ufffd"), replaced: true},
		{text: "{\"payload\":\"\ufffd\"," + strings.Replace(place, "timestamp", "ts", 1), value: []byte("\ufffd"), replaced: true},
	} {
		want := Record{Topic: "t", Partition: 1, Offset: 2, Time: time.UnixMilli(1500), Key: Data{Bytes: c.key}, Value: Data{Bytes: c.value}, Headers: c.headers}
		want.MayBeReplaced, want.LacksValue = c.replaced, c.lacksValue
		if got, err := NewReader(strings.NewReader(c.text), 1<<20).Next(); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", c.text, got, err)
		}
	}
}

func TestSpellingsOfATime(t *testing.T) {
	for _, text := range []string{`1500`, `1500.0`, `"1970-01-01T00:00:01.5Z"`, `"1970-01-01 01:00:01.500+01:00"`, `"1970-01-01T01:00:01.5+0100"`} {
		if got, err := readAll(strings.NewReader(`{"value":1,"time":` + text + "}")); err != nil || got[0].Time.UnixMilli() != 1500 {
			t.Errorf("%s: got %+v, %v", text, got, err)
		}
	}
}

func TestErrorsNameLineAndField(t *testing.T) {
	for text, want := range map[string]string{
		`{"vlaue":1}`: "line 3: vlaue: unknown field",
		`{"key":"a"}`: "line 3: value: the field is missing",
		"{\n\"value\":1,\n\"time\":\"2026-01-31\"}":   "line 5: time: expected a time with its zone",
		`{"partition":1.5}`:                           "line 3: partition: expected a whole number",
		`{"valueBase64":"?"}`:                         "line 3: valueBase64: illegal base64",
		`{"value":"a","valueBase64":"YQ=="}`:          "line 3: value and valueBase64 are both set",
		`{"headers":[{"key":"a"},{"value":"b"}]}`:     "line 3: headers[1]: the header has no key",
		`{"value":{"$base64":"YQ"},"valueBase64":""}`: "line 3: value and valueBase64 differ",
		`{"value":{"$base64":"YQ","a":"b"}}`:          "line 3: value: binary data is an object",
		`{"value":{"$base64":null}}`:                  "line 3: value: binary data is an object",
		`{"value":1,"key":{"$base64":"?"}}`:           "line 3: key: illegal base64",
		`{"value":1,"value":2}`:                       "line 3: value: invalid JSON: duplicate",
		"{\"value\":\"K\xf6ln\"}":                     "line 3: value: invalid JSON: invalid UTF-8",
		`{"value":"a`:                                 "line 3: value: the input ends in the middle",
		`[`:                                           "line 3: the input ends in the middle",
		`{"value":"\ud800"}`:                          "line 3: value: invalid JSON",
		`{"value":1,"payload":2}`:                     "line 3: payload: the record has both",
		`{"time":1,"ts":2}`:                           "line 3: ts: the record has more than one",
		`{"broker":1,"headers":["a"]}`:                "line 3: headers[0]: the header has no value",
		`{"key":"a","timestamp":1}`:                   "line 3: value: the field is missing",
		`{"value":"\ufffd","timestamp":1}`:            "line 3: rpk has replaced binary data",
		`{"value_size":5,"timestamp":1}`:              "line 3: value_size: unknown field",
		`"text"`:                                      "line 3: expected a record",
		`hello`:                                       "line 3: invalid JSON",
		`{"transaction":"abort"}`:                     "line 3: transaction: expected",
		`{"incomplete":true}`:                         "line 3: incomplete: the console's download ends here",
		`{"value":"` + strings.Repeat("x", 1<<20):     "line 3: value: the JSON of the record is too long",
	} {
		got, err := readAll(strings.NewReader("{\"value\":null}\r\n\n" + text))
		if len(got) != 1 || err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%.50s: %d records and %v, want %s", text, len(got), err, want)
		}
	}
}

func TestOriginalBytesNeverReplaceAnEdit(t *testing.T) {
	const decoded = `{"sum":12.50,"to":"ä"}`
	line := string(Append(nil, &Record{Value: Data{Bytes: []byte("raw"), Decoded: []byte(decoded), Schema: "1"}}))
	for edit, want := range map[string]string{decoded: "raw", `{ "to": "\u00e4", "sum": 12.5 }`: "raw", `{"sum":13,"to":"ä"}`: "", "null": ""} {
		got, err := readAll(strings.NewReader(strings.Replace(line, decoded, edit, 1)))
		if err != nil || string(got[0].Value.Bytes) != want || (got[0].Value.Decoded == nil) != (edit == "null") {
			t.Errorf("%s: got %+v, %v", edit, got, err)
		}
	}
}

func TestBinaryDataSurvivesAFilter(t *testing.T) {
	binary := []byte{0xff}
	want := Record{Partition: -1, Offset: -1, Key: Data{Bytes: binary}, Value: Data{Bytes: binary}, Headers: []Header{{Key: "h", Value: binary}}}
	var kept struct {
		Key     any `json:"key"`
		Value   any `json:"value"`
		Headers []struct {
			Key   any `json:"key"`
			Value any `json:"value"`
		} `json:"headers"`
	}
	if err := json.Unmarshal(Append(nil, &want), &kept); err != nil {
		t.Fatal(err)
	}
	filtered, _ := json.Marshal(kept)
	if got, err := readAll(bytes.NewReader(filtered)); err != nil || !reflect.DeepEqual(got, []Record{want}) {
		t.Errorf("%s: got %+v, %v", filtered, got, err)
	}
}

func TestRoundedNumbersAreRejected(t *testing.T) {
	for _, c := range []struct{ exported, read, want string }{
		{`[1234567890123456789,1]`, `[1234567890123456789,1.0]`, "unchanged"},
		{`[1000000000000000000,0.30000000000000004]`, `[1e+18,0.30000000000000004]`, "unchanged"},
		{`[1234567890123456789,1]`, `[1234567890123456789,2]`, "edited"},
		{`[1234567890123456789,1]`, `[1234567890123456788,1]`, "edited"},
		{`[1234567890123456789,1]`, `[1]`, "edited"},
		{`[9007199254740992]`, `[9007199254740993]`, "edited"},
		{`[1234567890123456789,1234567890123456800]`, `[1234567890123456800]`, "edited"},
		{`[1234567890123456789,1]`, `[1234567890123456800,1]`, "rounded"},
		{`[1234567890123456789,1]`, `[1234567890123456768,2]`, "rounded"},
		{`[-1234567890123456789,1]`, `[-1.2345678901234568e+18,2]`, "rounded"},
		{`[9007199254740992,9007199254740993]`, `[9007199254740992,9007199254740992]`, "rounded"},
		{`[0.12345678901234567891]`, `[0.12345678901234568]`, "rounded"},
	} {
		line := string(Append(nil, &Record{Value: Data{Bytes: []byte("raw"), Decoded: []byte(c.exported), Schema: "1"}}))
		records, err := readAll(strings.NewReader(strings.Replace(line, c.exported, c.read, 1)))
		got := "edited"
		if err != nil {
			got = err.Error()
		} else if records[0].Value.Bytes != nil {
			got = "unchanged"
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s as %s: %s, want %s", c.exported, c.read, got, c.want)
		}
	}
}

// FuzzReader wants a line in every error, and that what was read survives another round trip.
func FuzzReader(f *testing.F) {
	f.Add(fromKcat)
	f.Add(`{"key":{"$base64":"/w=="},"value":[1e18,1234567890123456789],"valueSchema":"1","valueChecksum":"0 1e18 9007199254740993"}`)
	f.Add(`[{"key":"a","value":{"n":1},"headers":{"h":null},"time":5,"transaction":"aborted"}]`)
	f.Add(`{"valueBase64":"/w==","headers":[{"keyBase64":"/w==","value":""}],"partition":1,"time":"2026-01-31T13:45:00+01:00"}`)
	f.Add(string(Append(nil, &Record{Value: Data{Bytes: []byte{}, Decoded: []byte(`"a"`), Schema: "1", Type: "A"}})))
	f.Fuzz(func(t *testing.T, text string) {
		records, err := readAll(strings.NewReader(text))
		if err != nil && !strings.HasPrefix(err.Error(), "line ") {
			t.Errorf("no line in %v", err)
		}
		for _, r := range records {
			r.Time = time.Time{} // milliseconds reach beyond the year 9999
			line := Append(nil, &r)
			if again, err := readAll(bytes.NewReader(line)); err != nil || !bytes.Equal(Append(nil, &again[0]), line) {
				t.Errorf("%s was read as %+v, %v", line, again, err)
			}
		}
	})
}

// FuzzAppend wants any bytes back, and strings quoted as encoding/json quotes them.
func FuzzAppend(f *testing.F) {
	f.Add("a long <text> with \"quotes\", \\ \x00\b\f\n\r\t\x1f\x7f ä\u2028\u2029\ufffd😀 and a plain end")
	f.Add("\xff\xe2\x80")
	f.Fuzz(func(t *testing.T, text string) {
		var want bytes.Buffer
		standard := json.NewEncoder(&want)
		standard.SetEscapeHTML(false)
		standard.Encode(text)
		got := string(appendString(nil, []byte(text))) + "\n"
		same := got == want.String()
		if !utf8.ValidString(text) { // releases of Go differ in whether they escape the replacement character
			unescape := strings.NewReplacer(`\ufffd`, "\ufffd").Replace
			same = unescape(got) == unescape(want.String())
		}
		if !same {
			t.Errorf("got %s, want %s", got, &want)
		}
		r := Record{Value: Data{Bytes: []byte(text)}, Headers: []Header{{Key: text, Value: []byte(text)}}}
		if got, err := readAll(bytes.NewReader(Append(nil, &r))); err != nil || !reflect.DeepEqual(got, []Record{r}) {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}
