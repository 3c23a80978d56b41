package rest

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/schema/avro"
	"github.com/gregor-broker/gregor/schema/jsonschema"
	"github.com/gregor-broker/gregor/schema/protobuf"
	"github.com/gregor-broker/gregor/schema/registry"
)

// newAPI answers from a shard that has no topic below it.
func newAPI() (*api, func(context.Context, change) (any, error)) {
	s := NewShard()
	formats := map[string]registry.Format{registry.Avro: avro.Format{}, registry.JSON: jsonschema.Format{}, registry.Protobuf: protobuf.Format{}}
	a := &api{parser: newParser(formats), clusterID: func() string { return "x" }, working: make(chan struct{}, 1)}
	return a, func(_ context.Context, c change) (any, error) {
		r := c.handler()(s, time.Time{}, 1)
		for _, rec := range r.Records {
			if err := s.Replay(0, nil, rec); err != nil {
				return nil, err
			}
		}
		return r.Replies[0].Response, r.Replies[0].Err
	}
}

func ask(t testing.TB, a *api, run func(context.Context, change) (any, error), method, target, body string) reply {
	t.Helper()
	path, query, _ := strings.Cut(target, "?")
	parts, err := splitPath(path)
	if err != nil {
		return rejection(http.StatusBadRequest, err.Error())
	}
	values, _ := url.ParseQuery(query)
	r, err := finish(a.dispatch(t.Context(), &call{Method: method, Path: parts, Query: values, Body: []byte(body)}, run))
	if err != nil {
		t.Errorf("%s %s with %q has no answer: %v", method, target, body, err)
	}
	return r
}

// What a program writes in transactions counts when they are committed.
func TestTransactionsOfCopies(t *testing.T) {
	s := NewShard()
	r := runtime.Record{Key: []byte(`{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}`), Value: []byte(`{"id":1,"schema":"\"int\""}`)}
	for _, commit := range []bool{false, true} {
		p := &runtime.Producer{ID: 7}
		if err := s.Replay(0, p, r); err != nil {
			t.Fatal(err)
		}
		if len(s.state.Subjects()) != 0 {
			t.Error("a record counts before its transaction has ended")
		}
		if err := s.ReplayMarker(1, runtime.Marker{Producer: *p, Commit: commit}); err != nil {
			t.Fatal(err)
		}
		if (len(s.state.Subjects()) == 1) != commit || len(s.open) != 0 {
			t.Errorf("committed %v: subjects %v, %d transactions are open", commit, s.state.Subjects(), len(s.open))
		}
	}
}

// Metadata and rules go with a schema, and new versions inherit them.
func TestMetadata(t *testing.T) {
	a, run := newAPI()
	want := func(method, target, body string, status int, part string) {
		t.Helper()
		if r := ask(t, a, run, method, target, body); r.Status != status || !strings.Contains(string(r.Body), part) {
			t.Errorf("%s %s: status %d, %s; want %d with %s", method, target, r.Status, r.Body, status, part)
		}
	}
	const subject = "/subjects/a/versions"
	want("POST", subject, `{"schema":"\"int\"","metadata":{"properties":{"owner":"x"}},"ruleSet":{"domainRules":[{"name":"r","type":"CEL"}]}}`, 200, `"version":1`)
	want("POST", subject, `{"schema":"\"int\"","metadata":null,"ruleSet":null}`, 200, `"version":1`)
	want("POST", subject, `{"schema":"\"long\""}`, 200, `"version":2`)
	want("GET", subject+"/2", "", 200, `"metadata":{"properties":{"owner":"x"}},"ruleSet":{"domainRules":[{"name":"r","kind":"TRANSFORM","mode":"WRITEREAD","type":"CEL"}]}`)
	want("POST", subject, `{"schema":"\"long\"","metadata":{"properties":{"owner":"y"}}}`, 200, `"version":3`)
	want("GET", "/subjects/a/metadata?key=owner&value=x", "", 200, `"version":2`)
	want("GET", "/subjects/a/metadata?key=owner&value=z", "", 404, `40403`)
	want("PUT", "/config/a", `{"overrideMetadata":{"properties":{"team":"t"}},"unknownSetting":[1]}`, 200, `"unknownSetting":[1]`)
	want("POST", subject, `{"schema":"\"double\""}`, 200, `"version":4`)
	want("GET", subject+"/latest", "", 200, `{"owner":"y","team":"t"}`)
	want("PUT", "/config/b", `{"alias":"a"}`, 200, `"alias":"a"`)
	want("GET", "/subjects/b/versions/latest", "", 200, `"subject":"a"`)
	want("PUT", "/config/b", `{"alias":null}`, 200, `{}`)
	want("GET", "/subjects/b/versions/latest", "", 404, `40401`)
}

// Tags stand in the schema itself: to change some makes a new version.
func TestTags(t *testing.T) {
	a, run := newAPI()
	want := func(target, body string, status int, parts ...string) {
		t.Helper()
		method := http.MethodPost
		if body == "" {
			method = http.MethodGet
		}
		r := ask(t, a, run, method, target, body)
		for _, part := range parts {
			if r.Status != status || !strings.Contains(string(r.Body), part) {
				t.Errorf("%s with %s: status %d, %s; want %d with %s", target, body, r.Status, r.Body, status, part)
			}
		}
	}
	const versions = "/subjects/a/versions"
	want(versions, `{"schema":"{\"type\":\"record\",\"name\":\"R\",\"namespace\":\"n\",\"fields\":[{\"name\":\"a\",\"type\":\"int\"}]}","ruleSet":{"domainRules":[{"name":"r","type":"CEL"},{"name":"s","type":"CEL"}]}}`, 200, `"version":1`)
	want(versions+"/latest/tags", `{"tagsToAdd":[{"schemaEntity":{"entityPath":"n.R.a","entityType":"sr_field"},"tags":["PII","X"]},{"schemaEntity":{"entityPath":"n.R","entityType":"sr_record"},"tags":["Y"]}]}`, 200, `"version":2`)
	want(versions+"/2/schema", "", 200, `{"name":"a","type":"int","confluent:tags":["PII","X"]}`, `"confluent:tags":["Y"]}`)
	want(versions+"/latest/tags", `{"tagsToRemove":[{"schemaEntity":{"entityPath":".n.R.a","entityType":"sr_field"},"tags":["X"]}],"rulesToRemove":["s"]}`, 200, `"version":3`)
	want(versions+"/3", "", 200, `\"confluent:tags\":[\"PII\"]}`, `"ruleSet":{"domainRules":[{"name":"r","kind":"TRANSFORM","mode":"WRITEREAD","type":"CEL"}]}`)
	want(versions+"/latest/tags", `{"rulesToRemove":["r"]}`, 200, `"version":4`)
	want(versions+"/latest/tags", `{"tagsToAdd":[{"schemaEntity":{"entityPath":"n.R.b"},"tags":["X"]}]}`, 422, "n.R.b")
	if r := ask(t, a, run, "GET", versions+"/4", ""); strings.Contains(string(r.Body), "domainRules") {
		t.Errorf("rules are back: %s", r.Body)
	}
}

func TestContentType(t *testing.T) {
	for accept, want := range map[string]string{
		"": "application/vnd.schemaregistry.v1+json", "*/*": "application/vnd.schemaregistry.v1+json", "text/html": "application/vnd.schemaregistry.v1+json",
		"application/json": "application/json", "application/json; q=0.5, application/vnd.schemaregistry+json; q=0.9": "application/vnd.schemaregistry+json",
	} {
		if got := contentType([]string{accept}); got != want {
			t.Errorf("%q is answered %s, want %s", accept, got, want)
		}
	}
}

// FuzzRequest sends anything to anywhere: there always is an answer.
func FuzzRequest(f *testing.F) {
	for _, r := range routes {
		f.Add(r.method, "/"+r.path+"?deleted=true&format=resolved&subject=:.a:b", `{"schema":"\"int\"","references":[{"name":"a","subject":"s","version":-1}],"compatibility":"NONE","mode":"IMPORT"}`)
	}
	f.Add("POST", "/contexts/:.x:/subjects/%2F/versions?normalize=1", `{"schema":"{}","id":2147483647,"version":-5,"metadata":{"tags":{"a":["b"]}}}`)
	f.Fuzz(func(t *testing.T, method, target, body string) {
		a, run := newAPI()
		if r := ask(t, a, run, "POST", "/subjects/s/versions", `{"schema":"\"int\""}`); r.Status != 200 {
			t.Fatalf("%s", r.Body)
		}
		for range 2 {
			if r := ask(t, a, run, method, target, body); r.Status < 200 || r.Status > 599 {
				t.Errorf("status %d", r.Status)
			}
		}
	})
}
