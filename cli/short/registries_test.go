package short_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/cli/short"
)

func registryClient(t *testing.T, b broker) *sr.Client {
	t.Helper()
	client, err := sr.NewClient(sr.URLs(b.SchemaRegistryURL()), sr.HTTPClient(httpClient(t)))
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func registerSchema(t *testing.T, b broker, subject string, s sr.Schema) sr.SubjectSchema {
	t.Helper()
	registered, err := registryClient(t, b).CreateSchema(t.Context(), subject, s)
	if err != nil {
		t.Fatal(subject, err)
	}
	return registered
}

func setLevel(t *testing.T, b broker, level sr.CompatibilityLevel, subjects ...string) {
	t.Helper()
	if err := registryClient(t, b).SetCompatibility(t.Context(), sr.SetCompatibility{Level: level}, subjects...)[0].Err; err != nil {
		t.Fatal(err)
	}
}

// avroRecord has fields of the type long. A field may also be given as JSON.
func avroRecord(name string, fields ...string) sr.Schema {
	var texts []string
	for _, field := range fields {
		if !strings.HasPrefix(field, "{") {
			field = fmt.Sprintf(`{"name":%q,"type":"long"}`, field)
		}
		texts = append(texts, field)
	}
	return sr.Schema{Schema: fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(texts, ","))}
}

// simplerRegistry is a proxy that behaves like Karapace, Redpanda and older versions of Confluent's registry: it names no subject
// in the response for an id, and lacks the paths that match a pattern.
func simplerRegistry(t *testing.T, b broker, lacks string) string {
	target, _ := url.Parse(b.SchemaRegistryURL())
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(resp *http.Response) error {
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		var members map[string]any
		if path := resp.Request.URL.Path; regexp.MustCompile(lacks).MatchString(path) {
			resp.StatusCode, body = http.StatusNotFound, []byte(`{"message":"Not found"}`)
		} else if strings.HasPrefix(path, "/schemas/") && json.Unmarshal(body, &members) == nil {
			delete(members, "subject")
			delete(members, "version")
			body, err = json.Marshal(members)
		}
		resp.Header.Del("Content-Length")
		resp.Body = io.NopCloser(bytes.NewReader(body))
		return err
	}
	server := httptest.NewServer(proxy)
	t.Cleanup(server.Close)
	return server.URL
}

const checkByLevel = "^/compatibility/.*/versions$"

func TestReferencesAreInTheContextOfTheirSchema(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	registerSchema(t, b, "money", avroRecord("Money", "tax", "net"))
	registerSchema(t, b, ":.staging:money", avroRecord("Money", "net", "tax"))
	order := avroRecord("Order", `{"name":"price","type":"Money"}`)
	order.References = []sr.SchemaReference{{Name: "Money", Subject: "money", Version: 1}}
	registerSchema(t, b, ":.staging:orders-value", order)
	const value, raw = `{"price":{"net":50,"tax":7}}` + "\n", "\x00\x00\x00\x00\x02\x64\x0e\n"
	runRecordSteps(t, b, []recordStep{
		{line: "produce orders --value-subject :.staging:orders-value", in: value},
		{line: "consume orders", out: raw},
		{line: "consume orders -d", out: value},
		{line: "consume orders --registry " + b.SchemaRegistryURL() + "/contexts/.staging", out: value},
		{line: "consume orders --registry " + simplerRegistry(t, b, checkByLevel), out: value},
	}...)
}

func TestCheckWithARegistryThatComparesOneVersion(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	registerSchema(t, b, "s", avroRecord("Order"))
	registerSchema(t, b, "s", avroRecord("Order", `{"name":"id","type":"int","default":0}`))
	check := "schema check s --registry " + simplerRegistry(t, b, checkByLevel) + " " + schemaFiles
	runRecordSteps(t, b, []recordStep{
		{line: check + "order.avsc", out: schemaFiles + "order.avsc is compatible with s\n"},
		{line: check + "string.avsc", err: "is not compatible"},
	}...)
	setLevel(t, b, sr.CompatBackwardTransitive)
	runRecordSteps(t, b, recordStep{line: check + "order.avsc", err: "is not compatible"})
	for _, lacks := range []string{"^/compatibility/", "/"} {
		if out, _, err := run(t, b.Addr(), "", check+"order.avsc -o json --registry "+simplerRegistry(t, b, lacks)); out != "" || !errors.Is(err, short.ErrNotChecked) {
			t.Errorf("without %s: %q, %v", lacks, out, err)
		}
	}
}

func TestASchemaThatCannotBeParsedHidesNoRecords(t *testing.T) {
	t.Parallel()
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"schema":"?"}`) }))
	defer registry.Close()
	const lines = "\x00\x00\x00\x00\x01\x02\nplain\n"
	runRecordSteps(t, brokertest.Start(t), []recordStep{
		{line: "produce t", in: lines},
		{line: "consume t --registry " + registry.URL, out: lines, says: "is not decoded: schema 1: invalid AVRO schema"},
	}...)
}
