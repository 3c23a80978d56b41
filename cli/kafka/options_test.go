package kafka

import (
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestOptionsAsJoptsimple(t *testing.T) {
	known := []option{
		{name: "topic", value: "topic"},
		{name: "list"},
		{name: "state", value: "states", optional: true, with: []string{"list"}},
		{name: "delete-config", value: "keys", separator: ','},
	}
	for _, tc := range []struct {
		args string
		want map[string][]string
		err  string
	}{
		{"--topic a --list", map[string][]string{"topic": {"a"}, "list": {""}}, ""},
		{"--topic=a=b -list", map[string][]string{"topic": {"a=b"}, "list": {""}}, ""},
		{"--topic --list", map[string][]string{"topic": {"--list"}}, ""},
		{"--topic a --topic b", map[string][]string{"topic": {"a", "b"}}, ""},
		{"--list --state", map[string][]string{"list": {""}, "state": nil}, ""},
		{"--list --state stable,empty", map[string][]string{"list": {""}, "state": {"stable,empty"}}, ""},
		{"--delete-config a,b,,c", map[string][]string{"delete-config": {"a", "b", "c"}}, ""},
		{"--list word -- --topic a", map[string][]string{"list": {""}}, ""},
		{"--top a", nil, "top is not a recognized option"},
		{"-xyz", nil, "x is not a recognized option"},
		{"--topic", nil, "Option topic requires an argument"},
		{"--state", nil, "Option(s) [state] are unavailable given other options on the command line"},
	} {
		got, err := parseOptions(known, strings.Fields(tc.args))
		if tc.err != "" {
			if err == nil || err.Error() != tc.err {
				t.Errorf("%s: %v, want %s", tc.args, err, tc.err)
			}
			continue
		}
		if err != nil || !reflect.DeepEqual(got.values, tc.want) {
			t.Errorf("%s: %v (%v), want %v", tc.args, got, err, tc.want)
		}
	}
	twice, err := parseOptions(known, []string{"--topic", "a", "--topic", "b"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := twice.text("topic"); err == nil || err.Error() != "Found multiple arguments for option topic, but you asked for only one" {
		t.Errorf("two topics are %v", err)
	}
}

// FuzzOptions gives every tool any command line: it is read or refused, and every value
// was there.
func FuzzOptions(f *testing.F) {
	f.Add("--topic\x00a\x00--list")
	f.Add("format\x00-t\x00id\x00-cfile")
	f.Fuzz(func(t *testing.T, line string) {
		args := strings.Split(line, "\x00")
		for _, tool := range tools() {
			var o *options
			var err error
			if tool.commands == nil && !tool.argparse {
				o, err = parseOptions(tool.options, args)
			} else {
				var out strings.Builder
				c := &call{Session: quiet(&out), tool: tool, args: args}
				_, o, err = c.parseCommands()
			}
			if err != nil || o == nil {
				continue
			}
			for value := range maps.Values(o.values) {
				if i := slices.IndexFunc(value, func(v string) bool { return !strings.Contains(line, v) }); i >= 0 {
					t.Fatalf("%s made %q of %q", tool.name, value[i], args)
				}
			}
		}
	})
}

func TestBracketsKeepCommas(t *testing.T) {
	for text, want := range map[string][]string{
		"a=1,b=2": {"a=1", "b=2"}, "a=[1,2],b=3": {"a=[1,2]", "b=3"}, "": {""}, "a=[x=1,y=2]": {"a=[x=1,y=2]"}, "a,": {"a", ""},
	} {
		if got := outside(text, ','); !slices.Equal(got, want) {
			t.Errorf("%q is %q, want %q", text, got, want)
		}
	}
}

func FuzzOutside(f *testing.F) {
	f.Add("a=[1,2],b=3")
	f.Fuzz(func(t *testing.T, text string) {
		if got := strings.Join(outside(text, ','), ","); got != text {
			t.Errorf("%q became %q", text, got)
		}
	})
}

func FuzzLineParser(f *testing.F) {
	f.Add("h:1,i:2\tkey\tvalue", "\t", ",", ":", "NULL")
	f.Fuzz(func(t *testing.T, line, keys, headers, pairs, null string) {
		c := &call{Session: quiet(&strings.Builder{}), tool: &producerTool}
		var err error
		if c.options, err = parseOptions(producerTool.options, []string{
			"--reader-property", "parse.key=true", "--reader-property", "parse.headers=true", "--reader-property", "key.separator=" + keys,
			"--reader-property", "headers.separator=" + headers, "--reader-property", "headers.key.separator=" + pairs, "--reader-property", "null.marker=" + null,
		}); err != nil {
			t.Fatal(err)
		}
		p, err := c.lineParser()
		if err != nil {
			return
		}
		record, err := p.parse(line, 1)
		if err == nil && !strings.Contains(line, string(record.Value)) {
			t.Errorf("the value %q is not in %q", record.Value, line)
		}
	})
}

func FuzzReadOffsets(f *testing.F) {
	f.Add([]byte("0"))
	f.Add([]byte(`{"version": 1, "partitions": [{"topic": "a", "partition": 0, "offset": 1}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		offsets, err := readOffsets(text)
		var known *exception
		if err != nil && !errors.As(err, &known) {
			t.Errorf("%v has no class", err)
		}
		for i := range len(offsets) - 1 {
			if offsets[i].Compare(offsets[i+1].TopicPartition) >= 0 {
				t.Errorf("%v comes before %v", offsets[i], offsets[i+1])
			}
		}
	})
}
