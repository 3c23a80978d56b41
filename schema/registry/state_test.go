package registry_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/schema/avro"
	"github.com/gregor-broker/gregor/schema/registry"
)

// parser remembers nothing.
type parser struct{}

func (parser) Parse(kind, text string, refs []registry.Reference) (registry.Schema, error) {
	if kind != registry.Avro {
		return nil, fmt.Errorf("no %s here", kind)
	}
	return avro.Format{}.Parse(text, refs)
}

func (p parser) Registered(kind string, source *registry.Source) (registry.Schema, error) {
	return p.Parse(kind, source.Text, source.References)
}

// topic is a State with the records that made it.
type topic struct {
	*registry.State
	log []registry.Record
}

func newTopic(records ...registry.Record) *topic {
	t := &topic{State: registry.NewState()}
	t.write(records)
	return t
}

func (t *topic) write(records []registry.Record) {
	for _, r := range records {
		t.Replay(r)
	}
	t.log = append(t.log, records...)
}

func draft(subject, text string, refs ...registry.Ref) registry.Draft {
	return registry.Draft{Subject: subject, Content: registry.Content{Type: registry.Avro, Text: text, References: refs}, ID: -1}
}

// register does what a client's request does.
func (t *topic) register(d registry.Draft) (*registry.Version, error) {
	c, err := t.Consider(d)
	if err != nil {
		return nil, err
	}
	v, err := c.Judge(parser{})
	if err != nil {
		return nil, err
	}
	if found, err := v.Plan(); err != nil || found != nil {
		return found, err
	}
	made, records, err := t.Register(v)
	t.write(records)
	return made, err
}

// compacted is what is left of a log when it was compacted, tombstones too.
func compacted(log []registry.Record) (out []registry.Record) {
	last := map[string]int{}
	for i, r := range log {
		last[string(r.Key)] = i
	}
	for i, r := range log {
		if last[string(r.Key)] == i && r.Value != nil {
			out = append(out, r)
		}
	}
	return out
}

// dump is all that clients could see.
func dump(s *registry.State) string {
	var b strings.Builder
	for _, subject := range s.Subjects() {
		versions, err := s.Versions(subject, registry.All)
		fmt.Fprintln(&b, subject, err, s.ModeInScope(subject), string(must(json.Marshal(s.ConfigInScope(subject)))))
		for _, v := range versions {
			fmt.Fprintln(&b, " ", v.Number, v.ID, v.Deleted, v.GUID, v.Text, v.References, len(s.Sharing(v, true)), len(s.ReferredBy(v, true)))
		}
	}
	for _, c := range s.Contexts() {
		fmt.Fprintln(&b, c, s.LastID(registry.JoinSubject(c, "x")))
	}
	return b.String()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func code(err error) registry.Code {
	var e *registry.Error
	if errors.As(err, &e) {
		return e.Code
	}
	return 0
}

func wantCode(t *testing.T, err error, want registry.Code) {
	t.Helper()
	if code(err) != want {
		t.Errorf("error %v, want code %d", err, want)
	}
}

// record is a schema with some fields, of which the later ones have defaults.
func record(fields int) string {
	var all []string
	for i := range fields {
		all = append(all, fmt.Sprintf(`{"name":"f%d","type":"int","default":0}`, i))
	}
	return `{"type":"record","name":"R","fields":[` + strings.Join(all, ",") + `]}`
}

func TestRegister(t *testing.T) {
	s := newTopic()
	first := must(s.register(draft("a-value", record(1))))
	if first.ID != 1 || first.Number != 1 {
		t.Fatalf("%+v", first)
	}
	want := `{"keytype":"SCHEMA","subject":"a-value","version":1,"magic":1}` +
		`{"subject":"a-value","version":1,"id":1,"schema":"{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"f0\",\"type\":\"int\",\"default\":0}]}","deleted":false}`
	if got := string(s.log[0].Key) + string(s.log[0].Value); len(s.log) != 1 || got != want {
		t.Errorf("wrote\n%s\nwant\n%s", got, want)
	}
	if again := must(s.register(draft("a-value", " "+record(1)))); again.Number != 1 || len(s.log) != 1 {
		t.Errorf("the same again: %+v", again)
	}
	if other := must(s.register(draft("b-value", record(1)))); other.ID != 1 || other.Number != 1 {
		t.Errorf("the same in another subject: %+v", other)
	}
	if second := must(s.register(draft("a-value", record(2)))); second.ID != 2 || second.Number != 2 {
		t.Errorf("the next version: %+v", second)
	}
	_, err := s.register(draft("a-value", `"int"`))
	wantCode(t, err, registry.Incompatible)
	_, err = s.register(draft("a-value", `"integer"`))
	wantCode(t, err, registry.InvalidSchema)
	_, err = s.register(draft("a\n", `"int"`))
	wantCode(t, err, registry.InvalidSubject)
	if inside := must(s.register(draft(":.x:a-value", `"int"`))); inside.ID != 1 || inside.Subject != ":.x:a-value" {
		t.Errorf("in a context: %+v", inside)
	}
	if got := s.Contexts(); !slices.Equal(got, []string{".", ".x"}) {
		t.Errorf("contexts %q", got)
	}
}

// TestLevels asks each level about a change that only one side can live with.
func TestLevels(t *testing.T) {
	narrow, wide := `"int"`, `"long"` // a reader of long reads int, not the other way round
	for _, tc := range []struct {
		level  registry.Level
		widens bool // whether long may follow int
		// again is whether, after int and long, a third may be like the first.
		narrows bool
	}{
		{registry.None, true, true},
		{registry.Backward, true, false},
		{registry.Forward, false, true},
		{registry.Full, false, false},
		{registry.BackwardTransitive, true, false},
		{registry.ForwardTransitive, false, true},
		{registry.FullTransitive, false, false},
	} {
		t.Run(string(tc.level), func(t *testing.T) {
			for old, next := range map[string]string{narrow: wide, wide: narrow} {
				s := newTopic()
				_, records, err := s.SetConfig("", map[string]json.RawMessage{"compatibilityLevel": json.RawMessage(`"` + tc.level + `"`)})
				if err != nil {
					t.Fatal(err)
				}
				s.write(records)
				must(s.register(draft("a", old)))
				allowed := tc.widens
				if old == wide {
					allowed = tc.narrows
				}
				if _, err := s.register(draft("a", next)); (err == nil) != allowed {
					t.Errorf("%s after %s: %v", next, old, err)
				}
			}
		})
	}
	// Only the transitive levels look behind the last version.
	for level, allowed := range map[registry.Level]bool{registry.Backward: true, registry.BackwardTransitive: false} {
		s := newTopic()
		set := func(l registry.Level) {
			_, records, err := s.SetConfig("a", map[string]json.RawMessage{"compatibilityLevel": json.RawMessage(`"` + l + `"`)})
			if err != nil {
				t.Fatal(err)
			}
			s.write(records)
		}
		set(registry.None)
		must(s.register(draft("a", `"string"`)))
		must(s.register(draft("a", `"int"`)))
		set(level)
		if _, err := s.register(draft("a", `"long"`)); (err == nil) != allowed {
			t.Errorf("%s: %v", level, err)
		}
	}
}

func TestReferences(t *testing.T) {
	s := newTopic()
	must(s.register(draft("id", `{"type":"fixed","name":"ID","size":2}`)))
	user := draft("user", `{"type":"record","name":"User","fields":[{"name":"id","type":"ID"}]}`, registry.Ref{Name: "ID", Subject: "id", Version: registry.Latest})
	if v := must(s.register(user)); v.References[0].Version != 1 {
		t.Errorf("the latest version stays so: %+v", v.References)
	}
	if v := must(s.register(user)); v.Number != 1 {
		t.Errorf("the same again: %+v", v)
	}
	whole := draft("user", `{"type":"record","name":"User","fields":[{"name":"id","type":{"type":"fixed","name":"ID","size":2}}]}`)
	if v := must(s.register(whole)); v.Number != 1 {
		t.Errorf("the same with its reference inside: %+v", v)
	}
	_, _, err := s.DeleteSubject("id", false, false)
	wantCode(t, err, registry.ReferenceExists)
	_, _, err = s.DeleteVersion("id", 1, false, false)
	wantCode(t, err, registry.ReferenceExists)
	_, err = s.register(draft("x", `"ID"`, registry.Ref{Name: "ID", Subject: "id", Version: 7}))
	wantCode(t, err, registry.InvalidSchema)
	_, records, err := s.DeleteSubject("user", false, false)
	if err != nil {
		t.Fatal(err)
	}
	s.write(records)
	if _, _, err = s.DeleteVersion("id", 1, false, false); err != nil {
		t.Errorf("what nobody refers to any more: %v", err)
	}
}

func TestDeletion(t *testing.T) {
	s := newTopic()
	must(s.register(draft("a", record(1))))
	must(s.register(draft("a", record(2))))
	del := func(permanent bool) ([]int32, error) {
		numbers, records, err := s.DeleteSubject("a", permanent, false)
		s.write(records)
		return numbers, err
	}
	_, err := del(true)
	wantCode(t, err, registry.SubjectNotSoftDeleted)
	if n, err := del(false); err != nil || !slices.Equal(n, []int32{1, 2}) {
		t.Fatal(n, err)
	}
	_, err = del(false)
	wantCode(t, err, registry.SubjectSoftDeleted)
	if again, _, err := s.DeleteSubject("a", false, true); err != nil || len(again) != 2 {
		t.Errorf("asked again: %v, %v", again, err)
	}
	_, err = s.Version("a", registry.Latest, false)
	wantCode(t, err, registry.SubjectNotFound)
	if v := s.ByID(2, ""); v == nil || v.Text != record(2) {
		t.Errorf("by its id: %+v", v)
	}
	if v := must(s.register(draft("a", record(2)))); v.ID != 2 || v.Number != 3 {
		t.Errorf("registered again: %+v", v)
	}
	_, err = s.Version("a", 2, true)
	wantCode(t, err, registry.VersionNotFound)
	must(del(false))
	if n, err := del(true); err != nil || !slices.Equal(n, []int32{1, 3}) {
		t.Fatal(n, err)
	}
	_, err = del(true)
	wantCode(t, err, registry.SubjectNotFound)
	after := newTopic(compacted(s.log)...)
	if v := must(after.register(draft("b", `"int"`))); v.ID != 3 {
		t.Errorf("an id is given twice: %+v", v)
	}
}

func TestModes(t *testing.T) {
	s := newTopic()
	set := func(subject string, m registry.Mode) {
		t.Helper()
		records, err := s.SetMode(subject, m, false)
		if err != nil {
			t.Fatal(err)
		}
		s.write(records)
	}
	must(s.register(draft("a", `"int"`)))
	set("a", registry.ReadOnly)
	_, err := s.register(draft("a", `"long"`))
	wantCode(t, err, registry.NotPermitted)
	_, _, err = s.DeleteSubject("a", false, false)
	wantCode(t, err, registry.NotPermitted)
	_, err = s.SetMode("", registry.Import, false)
	wantCode(t, err, registry.NotPermitted)
	set("b", registry.Import)
	d := draft("b", `"string"`)
	_, err = s.register(d)
	wantCode(t, err, registry.NotPermitted)
	d.ID, d.Number = 77, 5
	if v := must(s.register(d)); v.ID != 77 || v.Number != 5 {
		t.Errorf("%+v", v)
	}
	d = draft("b", `"bytes"`)
	d.ID = 77
	_, err = s.register(d)
	wantCode(t, err, registry.NotPermitted)
	if v := must(s.register(draft("c", `"bytes"`))); v.ID != 78 {
		t.Errorf("the next id: %+v", v)
	}
}

// A topic may have keys as other releases write them, and kinds of records that nobody
// here knows.
func TestOtherForms(t *testing.T) {
	old := `{"keytype":"CONFIG","subject":null,"magic":0}`
	s := newTopic(
		registry.Record{Key: []byte(old), Value: []byte(`{"compatibilityLevel":"FULL"}`)},
		registry.Record{Key: []byte(`{"magic":1,"keytype":"SCHEMA","subject":"a","version":1}`), Value: []byte(`{"subject":"a","version":1,"id":4,"schema":"\"int\"","deleted":false}`)},
		registry.Record{Key: []byte(`{"keytype":"ASSOC","magic":0}`), Value: []byte(`{"x":[]}`)},
		registry.Record{Key: []byte(`garbage`), Value: []byte(`garbage`)},
		registry.Record{Key: []byte(`{"keytype":"SCHEMA","subject":"b","version":1,"magic":1}`), Value: []byte(`garbage`)},
	)
	if got := string(must(json.Marshal(s.Config("")))); got != `{"compatibilityLevel":"FULL"}` {
		t.Errorf("config %s", got)
	}
	_, records, err := s.SetConfig("", map[string]json.RawMessage{"compatibilityLevel": json.RawMessage(`"NONE"`)})
	if err != nil {
		t.Fatal(err)
	}
	s.write(records)
	for _, permanent := range []bool{false, true} {
		_, records, err := s.DeleteSubject("a", permanent, false)
		if err != nil {
			t.Fatal(err)
		}
		s.write(records)
	}
	if left := newTopic(compacted(s.log)...); dump(left.State) != dump(s.State) || len(left.Subjects()) != 0 {
		t.Errorf("after a compaction\n%s\nbefore\n%s", dump(left.State), dump(s.State))
	}
}

// TestStateAgainstModel plays random requests. A registry is no more than a list of schemas
// for each subject; whatever happens, its records say the same to who reads them later, also
// when they were compacted.
func TestStateAgainstModel(t *testing.T) {
	texts := []string{`"int"`, `"long"`, `"string"`, record(1), record(2), record(3)}
	rapid.Check(t, func(t *rapid.T) {
		s, m := newTopic(), model{subjects: map[string][]entry{}, ids: map[string]int32{}}
		subject := func(t *rapid.T) string { return rapid.SampledFrom([]string{"a", "b", ":.c:a"}).Draw(t, "subject") }
		_, records, _ := s.SetConfig(":.__GLOBAL:", map[string]json.RawMessage{"compatibilityLevel": json.RawMessage(`"NONE"`)})
		s.write(records)
		t.Repeat(map[string]func(*rapid.T){
			"register": func(t *rapid.T) {
				on, text := subject(t), rapid.SampledFrom(texts).Draw(t, "text")
				v, err := s.register(draft(on, text))
				if err != nil {
					t.Fatal(err)
				}
				if want := m.register(on, text); v.ID != want.id || v.Number != want.number {
					t.Fatalf("%s in %s is version %d with id %d, want %+v", text, on, v.Number, v.ID, want)
				}
			},
			"delete": func(t *rapid.T) {
				on, permanent := subject(t), rapid.Bool().Draw(t, "permanent")
				numbers, records, err := s.DeleteSubject(on, permanent, false)
				s.write(records)
				if want := m.delete(on, permanent, 0); (err == nil) != (want != nil) || !slices.Equal(numbers, want) {
					t.Fatalf("deleted %v, %v, want %v", numbers, err, want)
				}
			},
			"delete version": func(t *rapid.T) {
				on, permanent, number := subject(t), rapid.Bool().Draw(t, "permanent"), rapid.Int32Range(1, 4).Draw(t, "number")
				_, records, err := s.DeleteVersion(on, number, permanent, false)
				s.write(records)
				if want := m.delete(on, permanent, number); (err == nil) != (want != nil) {
					t.Fatalf("deleted version %d: %v, want %v", number, err, want)
				}
			},
			"": func(t *rapid.T) {
				m.check(t, s)
				now := dump(s.State)
				if later := dump(newTopic(s.log...).State); later != now {
					t.Fatalf("read again:\n%s\nbefore:\n%s", later, now)
				}
				if later := dump(newTopic(compacted(s.log)...).State); later != now {
					t.Fatalf("compacted:\n%s\nbefore:\n%s", later, now)
				}
			},
		})
	})
}

type entry struct {
	number, id int32
	text       string
	deleted    bool
}

type model struct {
	subjects map[string][]entry
	ids      map[string]int32 // by context and text, for as long as somebody has it
	last     [2]int32
}

func (m *model) register(subject, text string) entry {
	context, _ := registry.SplitSubject(subject)
	all := m.subjects[subject]
	for _, e := range slices.Backward(all) {
		if e.text == text && !e.deleted {
			return e
		}
	}
	e := entry{number: 1, text: text, id: m.ids[context+text]}
	if len(all) > 0 {
		e.number = all[len(all)-1].number + 1
	}
	if e.id == 0 {
		last := &m.last[len(context)-1]
		*last++
		e.id = *last
		m.ids[context+text] = e.id
	}
	firstLive := slices.IndexFunc(all, func(o entry) bool { return !o.deleted })
	var kept []entry
	for i, o := range all {
		switch {
		case o.text == text && (firstLive < 0 || i < firstLive):
		case o.text == text && i == len(all)-1 && slices.ContainsFunc(kept, func(k entry) bool { return k.text == text }):
			e.number = o.number
		default:
			kept = append(kept, o)
		}
	}
	m.subjects[subject] = append(kept, e)
	return e
}

// delete deletes one version, or all for 0; nil if that is refused.
func (m *model) delete(subject string, permanent bool, number int32) []int32 {
	all := m.subjects[subject]
	live := slices.ContainsFunc(all, func(e entry) bool { return !e.deleted })
	if number == 0 && permanent && live {
		return nil
	}
	var out []int32
	for i := range all {
		if (number == 0 || all[i].number == number) && all[i].deleted == permanent {
			out, all[i].deleted = append(out, all[i].number), true
		}
	}
	if !permanent {
		return out
	}
	m.subjects[subject] = slices.DeleteFunc(all, func(e entry) bool { return slices.Contains(out, e.number) })
	if len(m.subjects[subject]) == 0 {
		delete(m.subjects, subject)
	}
	for key, id := range m.ids {
		used := false
		for s, entries := range m.subjects {
			context, _ := registry.SplitSubject(s)
			used = used || slices.ContainsFunc(entries, func(e entry) bool { return e.id == id && context+e.text == key })
		}
		if !used {
			delete(m.ids, key)
		}
	}
	return out
}

func (m *model) check(t *rapid.T, s *topic) {
	if got, want := s.Subjects(), slices.Sorted(maps.Keys(m.subjects)); !slices.Equal(got, want) {
		t.Fatalf("subjects %q, want %q", got, want)
	}
	for subject, want := range m.subjects {
		var got []entry
		for _, v := range must(s.Versions(subject, registry.All)) {
			got = append(got, entry{v.Number, v.ID, v.Text, v.Deleted})
			if by := s.ByID(v.ID, subject); by == nil || by.Text != v.Text {
				t.Fatalf("id %d of %s is %+v", v.ID, subject, by)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("%s has %+v, want %+v", subject, got, want)
		}
	}
}

func FuzzReplay(f *testing.F) {
	f.Add([]byte(`{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}`), []byte(`{"id":1,"schema":"\"int\"","references":[{"name":"x","subject":"a","version":1}]}`), []byte(`{"keytype":"DELETE_SUBJECT","subject":"a"}`), []byte(`{"subject":"a","version":3}`))
	f.Add([]byte(`{"keytype":"CONFIG"}`), []byte(`{"alias":"b"}`), []byte(`{"keytype":"MODE","subject":":.x:"}`), []byte(`{"mode":"IMPORT"}`))
	f.Add([]byte(`{"keytype":"NOOP"}`), []byte(`{"lastIds":{".":5}}`), []byte(`{"keytype":"CLEAR_SUBJECT"}`), []byte(`{}`))
	f.Fuzz(func(t *testing.T, k1, v1, k2, v2 []byte) {
		s := newTopic(registry.Record{Key: k1, Value: v1}, registry.Record{Key: k2, Value: v2}, registry.Record{Key: k1, Value: v2}, registry.Record{Key: k2, Value: v1})
		_ = dump(s.State)
		for _, subject := range slices.Clone(s.Subjects()) {
			_, _ = s.register(draft(subject, `"int"`))
			for _, permanent := range []bool{false, true} {
				_, records, _ := s.DeleteSubject(subject, permanent, false)
				s.write(records)
			}
		}
		_ = dump(s.State)
	})
}

// BenchmarkRegister registers the same schemas in ever more subjects.
func BenchmarkRegister(b *testing.B) {
	for _, subjects := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(subjects), func(b *testing.B) {
			for range b.N {
				s := newTopic()
				for i := range subjects {
					must(s.register(draft(fmt.Sprint("s", i), record(i%50))))
				}
				for range 100 {
					must(s.Version("s7", registry.Latest, false))
					_, _ = s.Version("none", 1, false)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(subjects), "ns/schema")
		})
	}
}
