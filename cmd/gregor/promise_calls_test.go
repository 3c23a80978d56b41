package main

import (
	"encoding"
	"encoding/json"
	"fmt"
	"go/token"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/internal/tagged"
	"github.com/gregor-broker/gregor/internal/usergroup"
	"github.com/gregor-broker/gregor/tests/kit/released"
)

// TestPromisedCalls lists what nodes send each other, by the names and types in the JSON. The names in Go may change.
func TestPromisedCalls(t *testing.T) {
	layouts := map[rpc.Layout]string{
		{}: "standard", rpc.Flat: "flat", rpc.Question: "question", rpc.WrappedResult: "wrapped result",
	}
	var w jsonWalk
	for _, part := range rpc.Parts() {
		w.facts = append(w.facts, fmt.Sprintf("call %s has the layout %q", part.Call, layouts[part.Layout]))
		w.walk("call "+part.Call+" "+part.Path, part.Type, nil)
	}
	for _, fact := range w.facts {
		if strings.Contains(fact, " request.args.args ") { // COMPAT(0.10)
			t.Errorf("%s: a node could not tell the flat layout from the standard one", fact)
		}
	}
	for _, f := range tagged.Fields() {
		w.facts = append(w.facts, fmt.Sprintf("tag %d of %s is %q", f.Tag, f.Message, f.Name))
	}
	released.Read(t, "calls").Check(t, w.facts)
	for _, problem := range slices.Compact(slices.Sorted(slices.Values(w.problems))) {
		t.Error(problem)
	}
}

// encodingExamples has values of each type that encodes itself, because the fields of such a type say nothing about its JSON.
var encodingExamples = map[reflect.Type]any{
	reflect.TypeFor[time.Time]():             time.Date(2026, 12, 1, 10, 0, 0, 5, time.UTC),
	reflect.TypeFor[netip.Addr]():            netip.MustParseAddr("192.0.2.1"),
	reflect.TypeFor[kmsg.TransactionState](): []kmsg.TransactionState{0, 1, 2, 3, 4, 5, 6, 7},
	reflect.TypeFor[json.RawMessage]():       json.RawMessage(`{"any":"JSON"}`),
	reflect.TypeFor[usergroup.Set]():         exampleGroups,
}

var exampleGroups, _ = usergroup.New("a", "b")

// jsonWalk describes types as encoding/json encodes them, with one fact for each value.
type jsonWalk struct{ facts, problems []string }

// walk describes the value at a path. outer has the structs that contain the value.
func (w *jsonWalk) walk(path string, t reflect.Type, outer []reflect.Type) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	is := func(what string) { w.facts = append(w.facts, path+" "+what) }
	switch kind := t.Kind(); {
	case encodesItself(t):
		is("like " + w.example(t))
	case slices.Contains(outer, t):
		is(fmt.Sprint("like the object ", len(outer)-slices.Index(outer, t), " above"))
	case kind == reflect.Struct:
		is("object")
		w.walkFields(path, t, append(outer, t))
	case kind == reflect.Map:
		w.walk(path+"{key}", t.Key(), outer)
		w.walk(path+"{}", t.Elem(), outer)
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		is("base64")
	case kind == reflect.Slice:
		w.walk(path+"[]", t.Elem(), outer)
	case kind == reflect.Array:
		w.walk(fmt.Sprintf("%s[%d]", path, t.Len()), t.Elem(), outer)
	default:
		is(kind.String())
	}
}

func (w *jsonWalk) walkFields(path string, t reflect.Type, outer []reflect.Type) {
	for f := range t.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		content := f.Type
		if content.Kind() == reflect.Pointer {
			content = content.Elem()
		}
		switch {
		case name == "-":
			continue
		case name == "" && f.Anonymous && content.Kind() == reflect.Struct:
			w.walkFields(path, content, outer)
			continue
		case !f.IsExported():
			continue
		case name == "":
			name = f.Name
			if !hasPromisedFields(t) {
				w.problems = append(w.problems, fmt.Sprintf("%s.%s.%s needs a name in its JSON tag, or a renaming would change a call", t.PkgPath(), t.Name(), name))
			}
		}
		if slices.Contains(strings.Split(options, ","), "string") {
			name += "(quoted)"
		}
		w.walk(path+"."+name, f.Type, outer)
	}
}

// hasPromisedFields reports whether go.txt keeps the fields of a struct from being renamed.
func hasPromisedFields(t reflect.Type) bool {
	return token.IsExported(t.Name()) && !strings.Contains(t.PkgPath()+"/", "/internal/")
}

func encodesItself(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[json.Marshaler]()) || p.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

func (w *jsonWalk) example(t reflect.Type) string {
	text, err := json.Marshal(encodingExamples[t])
	if err != nil || encodingExamples[t] == nil {
		w.problems = append(w.problems, fmt.Sprintf("%v encodes itself, so it needs a value in encodingExamples (%v)", t, err))
	}
	return string(text)
}

type selfEncoded struct{}

func (selfEncoded) MarshalText() ([]byte, error) { return nil, nil }

func TestJSONWalk(t *testing.T) {
	type inner struct {
		Bytes []byte `json:"bytes"`
	}
	type message struct {
		inner
		Renamed  *bool              `json:"Found,omitempty"`
		Ends     map[string][]int64 `json:"ends"`
		Next     *message           `json:"next"`
		Own      selfEncoded        `json:"own"`
		Skipped  int                `json:"-"`
		Untagged [2]int32
	}
	var w jsonWalk
	w.walk("m", reflect.TypeFor[message](), nil)
	want := []string{
		"m object", "m.bytes base64", "m.Found bool", "m.ends{key} string", "m.ends{}[] int64", "m.next like the object 1 above",
		"m.own like null", "m.Untagged[2] int32",
	}
	if !slices.Equal(w.facts, want) {
		t.Errorf("got %q", w.facts)
	}
	if len(w.problems) != 2 || !strings.Contains(w.problems[0], "selfEncoded") || !strings.Contains(w.problems[1], "message.Untagged") {
		t.Errorf("the problems are %q", w.problems)
	}
}
