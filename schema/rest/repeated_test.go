package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/schema/protobuf"
	"github.com/gregor-broker/gregor/schema/registry"
)

const (
	java, python, javaScript, kafkaJS = "Java/21", "python-httpx/0.28", "axios/1.8", "@kafkajs/confluent-schema-registry"

	encrypts = `"ruleSet":{"domainRules":[{"name":"pii","type":"ENCRYPT"}]}`
	migrates = `"ruleSet":{"migrationRules":[{"name":"cents","type":"JSONATA","mode":"UPGRADE"}]}`
)

// from sends a request with a User-Agent.
func (s session) from(agent, request, body string) (out schemaResponse) {
	s.Helper()
	method, target, _ := strings.Cut(request, " ")
	sent := httptest.NewRequest(method, target, nil)
	sent.Header.Set("User-Agent", agent)
	c, _, _ := parse(nil, sent)
	c.Body = []byte(body)
	if r, err := finish(s.api.dispatch(s.Context(), c, s.run)); err != nil || r.Status != http.StatusOK || json.Unmarshal(r.Body, &out) != nil {
		s.Errorf("%s with %s: %s, %v", request, body, r.Body, err)
	}
	return out
}

func descriptorOf(text string, references ...registry.Reference) string {
	parsed, _ := protobuf.Format{}.Parse(text, references)
	descriptor, _ := parsed.(registry.Formatter).InFormat("serialized")
	return descriptor
}

// Whatever the history, requests stop making versions once the settings are applied, and every stored version is found.
func TestRepeatedRequestsWriteNothing(t *testing.T) {
	var files [][3]string
	for _, field := range []string{"", "Inner inner = 2;"} {
		const file = `syntax = "proto3"; message M { %s %s message Inner {} }`
		text := fmt.Sprintf(file, "map<string, string> tags = 1;", field)
		files = append(files, [3]string{descriptorOf(text), text, fmt.Sprintf(file,
			"repeated TagsEntry tags = 1; message TagsEntry { option map_entry = true; string key = 1; string value = 2; }", field)})
	}
	rapid.Check(t, func(r *rapid.T) {
		s := newSession(t)
		pick := func(all ...string) string { return rapid.SampledFrom(all).Draw(r, "choice") }
		var known []string
		for range 4 {
			file := rapid.SampledFrom(files).Draw(r, "file")
			body := schemaBody(registry.Protobuf, pick(file[:]...), pick(`"id":-1`, owner, encrypts))
			s.from(pick(java, python, javaScript), register, body)
			known = append(known, body)
			if setting := pick("", `"defaultMetadata":{"properties":{"team":"t"}}`, `"overrideRuleSet":`+positive); setting != "" {
				s.want("PUT /config", "{"+setting+"}", 200)
			} else {
				s.want(register, "{"+pick("", owner, encrypts)+"}", 200)
			}
		}
		for _, body := range slices.Concat(known, known) {
			s.from(java, register, body)
		}
		latest := s.want("GET /subjects/s/versions/latest", "", 200).Version
		for _, body := range known {
			if got := s.from(pick(java, python, javaScript), register, body); got.Version > latest {
				r.Fatalf("%s makes a version", body)
			}
		}
		for n := range latest {
			stored := s.want(fmt.Sprint("GET /subjects/s/versions/", n+1), "", 200)
			body, _ := json.Marshal(schemaResponse{Type: stored.Type, Schema: stored.Schema, Metadata: stored.Metadata, RuleSet: stored.RuleSet})
			if got := s.from(pick(java, python), "POST /subjects/s?deleted=true", string(body)); got.Version == 0 {
				r.Fatalf("version %d is not found", n+1)
			}
		}
	})
}

func TestProducerWithoutRulesAvoidsEncryptedVersions(t *testing.T) {
	s := newSession(t)
	s.want(register, recordBody(intField, owner), 200)
	s.want(register, "{"+encrypts+"}", 200, `"id":2`)
	for agent, want := range map[string]int32{python: 1, javaScript: 1, java: 2, "": 2} {
		s.wantVersion(agent, register, recordBody(intField), want)
		s.wantVersion(agent, "POST /subjects/s", recordBody(intField), 1)
	}
}

func TestImportWithNewMetadataIsTheSameImport(t *testing.T) {
	const text = `syntax = "proto3"; import "part"; message O { M m = 1; }`
	descriptor := descriptorOf(text, registry.Reference{Name: "part", Source: &registry.Source{Text: message}})
	s := newSession(t)
	s.want("POST /subjects/part/versions", schemaBody(registry.Protobuf, message), 200)
	s.want("POST /subjects/part/versions", "{"+owner+"}", 200)
	s.want("POST /subjects/part", schemaBody(registry.Protobuf, message), 200, `"version":2`)
	s.want(register, schemaBody(registry.Protobuf, text, references("part@2")), 200, `"id":3`)
	s.want(register, schemaBody(registry.Protobuf, text+" message More {}", references("part@2")), 200, `"id":4`)
	for _, form := range []string{text, descriptor} {
		s.want(register, schemaBody(registry.Protobuf, form, references("part@1")), 200, `"id":3`)
		s.want("POST /subjects/s", schemaBody(registry.Protobuf, form, references("part@1")), 200, `"id":3`)
	}
}

func TestChangesOfRulesTakeEffectOrFail(t *testing.T) {
	s := newSession(t)
	s.want(register, recordBody(intField, encrypts), 200)
	s.want(register+"/latest/tags", `{"schemaTagsToAdd":[]}`, 422, "tagsToAdd")
	s.want(register+"/latest/tags", `{"rulesToMerge":{"name":"pii"}}`, 422, "domainRules")
	s.want(register, "{"+migrates+"}", 200, `"version":2`, "cents")
	s.want(register+"/latest/tags", "{}", 200, `"version":2`)
	s.want(register, "{"+encrypts+"}", 200, `"version":3`)
	s.want(register, "{"+strings.Replace(migrates, "[", `[{"name":"down","type":"JSONATA","mode":"DOWNGRADE"},`, 1)+"}", 422, "twice")
	s.want(register, recordBody(longField, `"ruleSet":{}`), 200)
	s.want("PUT /config", `{"compatibility":"NONE"}`, 200)
	s.want(register, recordBody(intField, owner, migrates), 200, `"version":5`, "cents")
	s.want("PUT /mode/s?force=true", `{"mode":"IMPORT"}`, 200)
	s.want(register+"?deleted=true", recordBody(intField, `"id":70`), 422, "migration")
}

func TestLateSchemaDoesNotBecomeTheLatest(t *testing.T) {
	s := newSession(t)
	s.want(register, recordBody(longField), 200)
	s.want("PUT /mode/s?force=true", `{"mode":"IMPORT"}`, 200)
	s.want(register+"?deleted=true", recordBody(intField, `"id":7`, `"version":1`), 422, "42205")
	for range 2 {
		s.want(register+"?deleted=true", recordBody(intField, `"id":7`), 200, `"version":2`)
	}
	s.want("GET /schemas/ids/7", "", 200, "int")
	s.want("GET /subjects/s/versions/latest", "", 200, "long")
}

func TestLargeSubjectIsDeletedInBatches(t *testing.T) {
	for request, response := range map[string]string{"DELETE /subjects/s?permanent=true": ",1500]", "PUT /mode/s": "IMPORT"} {
		s := newSession(t)
		for n := range 3 * batchRecords {
			s.stored(n+1, recordBody(intField, `"id":1`, `"deleted":true`))
		}
		session{t, s.api, func(ctx context.Context, c change) (any, error) {
			return s.run(ctx, func(state *registry.State) (any, []registry.Record, error) {
				answer, records, err := c(state)
				if len(records) > 2*batchRecords {
					t.Errorf("a batch of %d records", len(records))
				}
				return answer, records, err
			})
		}}.want(request, `{"mode":"IMPORT"}`, 200, response)
		s.want("GET /schemas/ids/1", "", 404)
	}
}

func (s session) wantVersion(agent, request, body string, want int32) {
	s.Helper()
	if got := s.from(agent, request, body).Version; got != want {
		s.Errorf("%s from %q: version %d, want %d", request, agent, got, want)
	}
}

func TestProducersGetTheNewestVersionAndConsumersTheRecords(t *testing.T) {
	s := newSession(t)
	s.want(register, recordBody(intField), 200)
	s.want(register, recordBody(intField, migrates), 200)
	s.wantVersion(python, register, recordBody(intField), 2)
	s.wantVersion(python, "POST /subjects/s", recordBody(intField), 2)
	s.wantVersion(python, "POST /subjects/s?deleted=true", recordBody(intField), 1)
}

func TestOlderSchemaIsRepeatedOnlyForRules(t *testing.T) {
	s := newSession(t)
	s.want(register, recordBody(intField), 200)
	s.want(register, recordBody(longField, `"ruleSet":`+positive), 200)
	s.want("PUT /config", `{"compatibility":"NONE","defaultMetadata":{"properties":{"team":"t"}}}`, 200)
	s.wantVersion(java, register, recordBody(intField), 1)
	s.want("PUT /config", "{"+strings.Replace(encrypts, "ruleSet", "overrideRuleSet", 1)+"}", 200)
	s.wantVersion(python, register, recordBody(intField), 1)
	s.wantVersion(python, register, recordBody(longField), 2)
	s.want(register, recordBody(intField), 200, `"version":3`, "ENCRYPT", "!positive")
}

func TestDeletedMigrationComesBackUnderItsNumber(t *testing.T) {
	s := newSession(t)
	s.want(register, recordBody(intField), 200)
	for range 3 {
		s.want(register, recordBody(longField, migrates), 200, `"version":2`)
		s.want("DELETE /subjects/s/versions/2", "", 200)
	}
}

func TestDescriptorGetsJavasTextOnlyAsALastResort(t *testing.T) {
	const text = `syntax = "proto3"; message M { repeated TagsEntry tags = 1; N n = 2;
		message TagsEntry { option map_entry = true; string key = 1; string value = 2; } message N {} }`
	descriptor := schemaBody(registry.Protobuf, descriptorOf(text))
	for next, want := range map[string]int32{"": 2, " message More {}": 1} {
		s := newSession(t)
		s.want(register, schemaBody(registry.Protobuf, text), 200)
		s.want(register, schemaBody(registry.Protobuf, text+next), 200)
		s.wantVersion(python, "POST /subjects/s", descriptor, 1)
		s.wantVersion(python, register, descriptor, want)
	}
}

func TestTextWithPlaceholdersFindsItsOwnVersion(t *testing.T) {
	const text = `syntax = "proto3"; message M { map<string, string> tags = 1; message N {} }`
	s := newSession(t)
	s.wantVersion(python, register, schemaBody(registry.Protobuf, descriptorOf(text)), 1)
	s.wantVersion(java, register+"?normalize=true", schemaBody(registry.Protobuf, text), 2)
	s.wantVersion(java, "POST /subjects/s", schemaBody(registry.Protobuf, s.from(java, "GET /schemas/ids/1", "").Schema), 1)
}

func TestRepeatedSchemaKeepsItsIndexes(t *testing.T) {
	const text = `syntax = "proto3"; message M { map<string, string> tags = 1; message N {} }`
	s := newSession(t)
	s.want(register, schemaBody(registry.Protobuf, text), 200)
	s.want("DELETE /subjects/s", "", 200)
	s.want(register, schemaBody(registry.Protobuf, descriptorOf(text)), 200, `"id":1`)
}
