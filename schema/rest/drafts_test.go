package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/schema/registry"
)

// session is a client of a registry of its own.
type session struct {
	*testing.T
	api *api
	run func(context.Context, change) (any, error)
}

func newSession(t *testing.T) session {
	a, run := newAPI()
	return session{t, a, run}
}

// want sends a request and checks its answer. A part that begins with ! must not be in it.
func (s session) want(request, body string, status int, parts ...string) (out schemaResponse) {
	s.Helper()
	method, target, _ := strings.Cut(request, " ")
	r := ask(s, s.api, s.run, method, target, body)
	if r.Status != status || slices.ContainsFunc(parts, func(part string) bool {
		part, absent := strings.CutPrefix(part, "!")
		return strings.Contains(string(r.Body), part) == absent
	}) {
		s.Errorf("%s with %s: status %d, %s; want %d with %q", request, body, r.Status, r.Body, status, parts)
	}
	_ = json.Unmarshal(r.Body, &out) // Not every answer is a schema.
	return out
}

// stored puts a version of the subject s into the topic, as another registry or release did.
func (s session) stored(version int, value string) {
	s.Helper()
	key := fmt.Sprintf(`{"keytype":"SCHEMA","subject":"s","version":%d,"magic":1}`, version)
	if _, err := s.run(s.Context(), func(*registry.State) (any, []registry.Record, error) {
		return nil, []registry.Record{{Key: []byte(key), Value: []byte(value)}}, nil
	}); err != nil {
		s.Fatal(err)
	}
}

func schemaBody(kind, text string, more ...string) string {
	return "{" + strings.Join(append(more, fmt.Sprintf(`"schemaType":%q,"schema":%q`, kind, text)), ",") + "}"
}

func recordBody(fields string, more ...string) string {
	return schemaBody(registry.Avro, `{"type":"record","name":"R","fields":[`+fields+`]}`, more...)
}

const (
	register   = "POST /subjects/s/versions"
	intField   = `{"name":"a","type":"int"}`
	longField  = `{"name":"a","type":"long"}`
	textField  = `{"name":"a","type":"string"}`
	badDefault = `{"name":"a","type":"int","default":null}`
	positive   = `{"domainRules":[{"name":"positive","kind":"CONDITION","type":"CEL","expr":"message.a > 0"}]}`
	owner      = `"metadata":{"properties":{"owner":"x"}}`
	message    = `syntax = "proto3"; message M { oneof o { string b = 2; } int32 a = 1; }`
)

// The files are what the converters of Confluent's 8.5 sent for rows of Kafka Connect.
func TestSchemasOfConnect(t *testing.T) {
	files, _ := filepath.Glob("testdata/connect/*")
	if len(files) == 0 {
		t.Fatal("no files")
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		s, kind := newSession(t), map[string]string{".avsc": registry.Avro, ".proto": registry.Protobuf}[filepath.Ext(file)]
		kept := s.want(register, schemaBody(kind, string(text)), 200).Schema
		s.want("POST /subjects/s", schemaBody(kind, kept), 200, `"id":1`)
		for _, part := range []string{"int16", "scale", "127", "srv-1", " 1st", "userId "} {
			if strings.Count(kept, part) != strings.Count(string(text), part) {
				t.Errorf("%s has lost %q:\n%s", file, part, kept)
			}
		}
	}
}

func TestProducersLearnOfRules(t *testing.T) {
	s := newSession(t)
	s.want(register, recordBody(intField), 200, `"ts":`, `"deleted":false`)
	s.want(register, recordBody(intField, `"ruleSet":`+positive), 200, `"id":2`)
	s.want(register, recordBody(intField), 200, `"id":2`, "positive", `"mode":"WRITEREAD"`, "fields")

	s = newSession(t)
	s.want(register, recordBody(intField, owner), 200)
	s.want("PUT /config", `{"overrideRuleSet":`+positive+`,"overrideMetadata":{"properties":{"team":"t"}}}`, 200)
	for _, body := range []string{recordBody(intField), recordBody(intField), recordBody(intField, owner), recordBody(intField, `"ruleSet":{}`)} {
		s.want(register, body, 200, `"version":2`, "positive", "team")
	}
}

func TestAnswerHasTheFormThatWasSent(t *testing.T) {
	s := newSession(t)
	s.want(register, schemaBody(registry.Protobuf, message), 200, "message M")
	serialized := s.want("GET /schemas/ids/1?format=serialized", "", 200, "!message M").Schema
	s.want(register, schemaBody(registry.Protobuf, serialized), 200, `"id":1`, serialized)
}

func TestKnownSchemasInEveryMode(t *testing.T) {
	s := newSession(t)
	s.want(register, recordBody(intField), 200)
	for _, mode := range []string{"READONLY", "READONLY_OVERRIDE", "IMPORT"} {
		s.want("PUT /mode?force=true", `{"mode":"`+mode+`"}`, 200)
		s.want(register, recordBody(intField), 200, `"id":1`)
		s.want(register+"?force=true", recordBody(longField), 422, "42205")
	}
	s.want("PUT /mode", `{"mood":"READONLY"}`, 422)
	s.want("PUT /mode", `{"mode":null}`, 200)
	s.want("GET /mode", "", 200, "READWRITE")
}

func TestStoredSchemasAreFound(t *testing.T) {
	s := newSession(t)
	const unreadable = `{"name":"a","type":"Gone"}`
	s.stored(1, recordBody(badDefault, `"id":7`))
	s.stored(2, recordBody(unreadable, `"id":8`))
	for _, request := range []string{register, "POST /subjects/s"} {
		s.want(request, recordBody(badDefault), 200, `"id":7`)
		s.want(request, recordBody(unreadable), 200, `"id":8`)
	}
	s.want("POST /subjects/other/versions", recordBody(badDefault), 422, "invalid default")
	s.want("DELETE /subjects/s/versions/2", "", 200)
	s.want(register, recordBody(textField), 409, "oldSchemaVersion: 1")
	s.want(register, recordBody(longField), 200, `"id":9`)

	// Rules without their defaults, and a normalized text whose fields are not sorted.
	s = newSession(t)
	const rules = `"ruleSet":{"domainRules":[{"name":"r","tags":["b","a"]}]}`
	s.stored(1, schemaBody(registry.Protobuf, message, rules, `"id":5`))
	guid := s.want("GET /schemas/ids/5", "", 200).GUID
	s.want(register+"?normalize=true", schemaBody(registry.Protobuf, message, rules, `"metadata":{}`), 200, `"id":5`, guid)
}

func TestImportsStayAsTheyAre(t *testing.T) {
	s := newSession(t)
	s.want("PUT /mode", `{"mode":"IMPORT"}`, 200)
	s.want(register+"?normalize=true", recordBody(badDefault, `"id":4`, `"version":3`), 200, `"id":4`, "!metadata")
	if got := s.want(register+"?normalize=true", schemaBody(registry.Protobuf, message, `"id":5`), 200).Schema; got != message {
		t.Errorf("the text has become %s", got)
	}
	s.want(register, recordBody(intField, `"id":4`), 422, "42205")
}

func TestSettingsNameTheLevel(t *testing.T) {
	s := newSession(t)
	s.api.level = registry.Forward
	s.want("PUT /config/s", `{"compatibilityGroup":"major"}`, 200)
	s.want("PUT /config", `{"normalize":true}`, 200)
	s.want("GET /config", "", 200, `"compatibilityLevel":"FORWARD"`)
	s.want(register, recordBody(intField), 200)
	s.want(register, recordBody(longField), 409)
	s.want("PUT /config", `{"compatibility":"FULL"}`, 200)
	s.want("GET /config/s", "", 200, `"compatibilityLevel":"FULL"`, "!normalize")
}

func TestContractsChangeWithoutTheSchema(t *testing.T) {
	s := newSession(t)
	s.want(register, "{"+owner+"}", 422, "42201")
	s.want(register, schemaBody(registry.Protobuf, message), 200)
	s.want(register, "{"+owner+"}", 200, `"version":2`, "message M")
	s.want(register, `{"ruleSet":`+positive+"}", 200, `"version":3`, "owner")
	s.want(register, `{"metadata":{}}`, 200, `"version":4`, "!owner", "positive")
	for range 2 {
		s.want(register, `{"ruleSet":{}}`, 200, `"version":5`, "!owner", "!positive")
	}
	s.want(register, `{"version":6}`, 200, `"confluent:version":"6"`)
	s.want(register, `{"version":6}`, 422, "42201")
	s.want(register, `{"version":-1}`, 200, `"version":6`)
}

func TestRulesAreChecked(t *testing.T) {
	s := newSession(t)
	for rules, why := range map[string]string{
		`"domainRules":[{"name":"r","type":"CEL","kind":"CONDITIO"}]`:                         "CONDITIO",
		`"domainRules":[{"name":"r","type":"CEL","mode":"UPGRADE"}]`:                          "UPGRADE",
		`"migrationRules":[{"name":"r","type":"CEL"}]`:                                        "UPDOWN",
		`"domainRules":[{"name":"r","type":"CEL"}],"encodingRules":[{"name":"r","type":"X"}]`: "two rules",
		`"domainRules":[{"name":"r"}]`:                                                        "no type",
		`"domainRules":[{"name":"a b","type":"CEL"}]`:                                         "a name has",
		`"domainRules":[{"name":"r","type":"CEL","mode":"READ","onFailure":"ERROR,NONE"}]`:    "two actions",
		`"enableAt":"HOME"`: "HOME",
	} {
		s.want(register, recordBody(intField, `"ruleSet":{`+rules+`}`), 422, "42210", why)
		s.want("PUT /config", `{"defaultRuleSet":{`+rules+`}}`, 422, "42210", why)
	}
}

func TestTagsInARegistration(t *testing.T) {
	for _, tc := range []struct{ kind, text, from, to, path string }{
		{registry.Avro, `{"type":"record","name":"R","fields":[` + intField + `]}`, "int", "long", "R.a"},
		{registry.Protobuf, message, "int32", "int64", "M.b"},
		{registry.JSON, `{"properties":{"a":{"items":{"properties":{"b":{"type":"integer"}}}}}}`, "integer", "number", "object.a.array.object.b"},
	} {
		s, next := newSession(t), strings.Replace(tc.text, tc.from, tc.to, 1)
		tags := `[{"schemaEntity":{"entityPath":"` + tc.path + `","entityType":"sr_field"},"tags":["PII"]}]`
		for range 2 {
			s.want(register, schemaBody(tc.kind, tc.text, `"schemaTagsToAdd":`+tags), 200, `"version":1`, "PII")
		}
		s.want(register, schemaBody(tc.kind, next, `"propagateSchemaTags":true`), 200, `"version":2`, "PII")
		s.want("GET /subjects/s/versions/2?findTags=*", "", 200, `"schemaTags":`+tags)
		s.want(register+"/latest/tags", `{"tagsToRemove":`+tags+`}`, 200, `"version":3`, "!tags", "!field_meta")
		s.want(register, schemaBody(tc.kind, next, `"schemaTagsToAdd":`+strings.Replace(tags, tc.path, "gone", 1)), 422, "gone")
	}
}

// The sum that another registry stored belongs to the old content alone.
func TestTaggedVersionHasItsOwnID(t *testing.T) {
	s := newSession(t)
	s.stored(1, recordBody(intField, `"id":1`, `"md5":"AAECAwQFBgcICQoLDA0ODw=="`))
	s.want(register+"/1/tags", `{"ruleSet":`+positive+`}`, 200, `"id":2`, "!00010203")
}

func TestReferencesToDeletedVersions(t *testing.T) {
	s := newSession(t)
	s.want("POST /subjects/part/versions", recordBody(intField), 200)
	s.want("DELETE /subjects/part", "", 200)
	whole := schemaBody(registry.Avro, `["R"]`, `"references":[{"name":"R","subject":"part","version":1}]`, `"id":-1`)
	s.want(register, whole, 422, "42201", "deleted")
	s.stored(1, strings.Replace(whole, "-1", "2", 1))
	s.want(register, whole, 200, `"id":2`)
}

func TestForce(t *testing.T) {
	s := newSession(t)
	s.want(register, recordBody(intField), 200)
	s.want(register, recordBody(textField), 409, "errorType:'TYPE_MISMATCH'", "field a:", "compatibility: 'BACKWARD'")
	s.want(register+"?force=true", recordBody(badDefault), 422)
	s.want(register+"?force=true", recordBody(textField), 200, `"version":2`)
}

func TestComparisonInheritsTheGroup(t *testing.T) {
	s := newSession(t)
	s.want("PUT /config", `{"compatibilityGroup":"owner"}`, 200)
	s.want(register, recordBody(intField, owner), 200)
	s.want("POST /compatibility/subjects/s/versions", recordBody(textField), 200, "false")
	s.want("POST /compatibility/subjects/s/versions", recordBody(textField, `"metadata":{}`), 200, "true")
}

func TestValidationSettings(t *testing.T) {
	s := newSession(t)
	s.want("PUT /config", `{"validateFields":true,"validateNewSchemas":false,"compatibility":"NONE"}`, 200)
	s.want(register, recordBody(badDefault, `"metadata":{"properties":{"confluent:reserved":"c, b"}}`), 200)
	s.want(register, schemaBody(registry.Protobuf, message), 409, "confluent:reserved")
	s.want(register, schemaBody(registry.JSON, `{"properties":{"c":{}}}`), 409, "confluent:reserved")
	s.want(register, recordBody(intField, owner), 409, "is missing")
}

func TestDialectsOfJSONSchema(t *testing.T) {
	for _, dialect := range []string{
		"https://spec.openapis.org/oas/3.1/dialect/base", "http://json-schema.org/draft-04/hyper-schema#", "http://json-schema.org/draft-03/schema#", "our own",
	} {
		s, text := newSession(t), `{"$schema":"`+dialect+`","properties":{"a":{"type":"number","required":true}}}`
		s.want(register, schemaBody(registry.JSON, text), 200, dialect)
		s.want(register, schemaBody(registry.JSON, strings.Replace(text, "number", "integer", 1)), 409)
	}
}

func TestFiltersOfLists(t *testing.T) {
	s := newSession(t)
	s.want(register, recordBody(intField), 200)
	s.want("POST /subjects/:.test:t/versions", recordBody(intField, `"ruleSet":`+positive), 200)
	s.want("PUT /config/nick", `{"alias":"s"}`, 200)
	s.want("GET /contexts?contextPrefix=.t", "", 200, `[".test"]`)
	s.want("GET /contexts/:.:/subjects", "", 200, `["s"]`)
	s.want("GET /schemas?aliases=true&subjectPrefix=ni", "", 200, `"subject":"s"`, `"aliases":["nick"]`)
	s.want("GET /schemas?subjectPrefix=:*:&ruleType=CEL", "", 200, ":.test:t", `!"subject":"s"`)
}

func TestBreakingChangesInDraft3(t *testing.T) {
	body := func(more string) string {
		return schemaBody(registry.JSON, `{"$schema":"http://json-schema.org/draft-03/schema#","properties":{"a":{"type":"number"`+more+`}}}`)
	}
	for _, narrower := range []string{`,"required":true`, `,"divisibleBy":2`, `,"extends":{"minimum":1}`, `,"disallow":["integer"]`} {
		s := newSession(t)
		s.want(register, body(`,"required":false`), 200)
		s.want(register, body(narrower), 409)
		s = newSession(t)
		s.want(register, body(narrower), 200)
		s.want(register, body(""), 200)
	}
}

func TestUnreadableVersionIsNotCalledCompatible(t *testing.T) {
	s := newSession(t)
	s.stored(1, recordBody(`{"name":"a","type":"Gone"}`, `"id":1`))
	for _, version := range []string{"1", "latest"} {
		s.want("POST /compatibility/subjects/s/versions/"+version+"?verbose=true", recordBody(intField), 200, "cannot be compared")
	}
}

func TestUnreadableVersionLetsNoChangeThrough(t *testing.T) {
	s := newSession(t)
	s.stored(1, recordBody(`{"name":"a","type":"Gone"}`, `"id":1`))
	s.want("POST /compatibility/subjects/s/versions", recordBody(intField), 200, "false")
	s.want(register, recordBody(intField), 409, "version 1 cannot be compared", "force=true")
	s.want(register+"?force=true", recordBody(intField), 200, `"version":2`)
	s.want(register, recordBody(longField), 200, `"version":3`)

	s.want("PUT /config/s", `{"compatibility":"BACKWARD_TRANSITIVE"}`, 200)
	s.want(register, recordBody(""), 409, "version 1 cannot be compared")
	s.want("DELETE /subjects/s/versions/1", "", 200)
	s.want(register, recordBody(""), 200, `"version":4`)
}

// A file that is sent as it is has no member "schema". That must not pass for the latest version.
func TestSchemaWithoutItsEnvelope(t *testing.T) {
	s := newSession(t)
	s.want(register, recordBody(intField), 200)
	s.want(register, `{"type":"record","name":"R","fields":[`+textField+`]}`, 422, `has no \"schema\"`)
	s.want(register, `{"schemaType":"AVRO","shema":"\"int\""}`, 422, `has no \"schema\"`, "shema")
	s.want(register, `{"subject":"s",`+owner+`}`, 200, `"version":2`)
}

func TestRefusalNamesTheLikelyType(t *testing.T) {
	s := newSession(t)
	s.want(register, schemaBody("", message), 422, "schemaType PROTOBUF")
	s.want(register, schemaBody("", `{"type":"object","properties":{}}`), 422, "schemaType JSON")
	s.want(register, recordBody(`{"name":"properties","type":"message "}`), 422, "!schemaType")
}

// Clients put the path after an address that may end with a slash.
func TestPathAfterTwoSlashes(t *testing.T) {
	s := newSession(t)
	s.want("POST //subjects/s/versions", recordBody(intField), 200)
	s.want("DELETE /subjects//s", "", 404)
}

func TestLimitOfAvroFitsTopicAndMemory(t *testing.T) {
	for memory, want := range map[int64]int{0: 3 << 20, 1 << 30: 2 << 20, 8 << 30: 3 << 20} {
		a := &api{maxRecordBytes: func() int { return 3 << 20 }, memoryLimit: memory}
		if got := a.maxAvroBytes(); got != want {
			t.Errorf("with %d MiB of memory: %d, want %d", memory>>20, got, want)
		}
	}
}
