package rest

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/schema/protobuf"
	"github.com/gregor-broker/gregor/schema/registry"
)

func references(all ...string) string {
	for i, one := range all {
		subject, version, _ := strings.Cut(one, "@")
		all[i] = fmt.Sprintf(`{"name":%q,"subject":%[1]q,"version":%s}`, subject, version)
	}
	return `"references":[` + strings.Join(all, ",") + `]`
}

// Another registry or release took the versions, and producers write with the last one.
func TestLatestVersionGetsRulesWhateverCameBefore(t *testing.T) {
	decimal := func(scale int) string {
		return fmt.Sprintf(`{"name":"d","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":%d}}`, scale)
	}
	for name, latest := range map[string]string{"another scale": decimal(3), "a wrong default": decimal(2) + "," + badDefault} {
		t.Run(name, func(t *testing.T) {
			s := newSession(t)
			s.stored(1, recordBody(decimal(2), `"id":1`))
			s.stored(2, recordBody(latest, `"id":2`))
			s.want("PUT /config", `{"compatibility":"BACKWARD_TRANSITIVE","defaultRuleSet":`+positive+`}`, 200)
			s.want(register, recordBody(latest), 200, `"version":3`, "positive")
			s.want(register, "{"+owner+"}", 200, `"version":4`, "owner")
			s.want(register, recordBody(decimal(3)+`,{"name":"b","type":"int","default":0}`), 409)
		})
	}
}

func TestLatestSchemaIsComparedInAnotherGroup(t *testing.T) {
	major := func(n string) string { return `"metadata":{"properties":{"major":"` + n + `"}}` }
	s := newSession(t)
	s.want("PUT /config", `{"compatibilityGroup":"major"}`, 200)
	s.want(register, recordBody(intField, major("1")), 200)
	s.want(register, recordBody(textField, major("2")), 200)
	s.want(register, "{"+major("1")+"}", 409)
}

// An order has a customer and an address, and the customer has an address of its own version.
func TestOneNameWithTwoVersionsAmongReferences(t *testing.T) {
	for kind, texts := range map[string]struct{ address, number, grows, grown, customer, order string }{
		registry.Avro: {
			`{"type":"record","name":"address","fields":[{"name":"zip","type":"string"}]}`, "int", "]", `,{"name":"n","type":"int","default":0}]`,
			`{"type":"record","name":"customer","fields":[{"name":"a","type":"address"}]}`,
			`{"type":"record","name":"order","fields":[{"name":"c","type":"customer"},{"name":"a","type":"address"}]}`,
		},
		registry.Protobuf: {
			`syntax = "proto3"; message A { string zip = 1; }`, "int32", "}", "int32 n = 2; }",
			`syntax = "proto3"; import "address"; message C { A a = 1; }`,
			`syntax = "proto3"; import "customer"; import "address"; message O { C c = 1; A a = 2; }`,
		},
		registry.JSON: {
			`{"type":"string"}`, "integer", `"string"`, `["string","null"]`,
			`{"properties":{"a":{"$ref":"address"}}}`,
			`{"properties":{"c":{"$ref":"customer"},"a":{"$ref":"address"}}}`,
		},
	} {
		t.Run(kind, func(t *testing.T) {
			s := newSession(t)
			for i, address := range []string{texts.address, strings.Replace(texts.address, "string", texts.number, 1)} {
				s.want("POST /subjects/address/versions?force=true", schemaBody(kind, address), 200)
				s.want("POST /subjects/customer/versions?force=true", schemaBody(kind, texts.customer, references(fmt.Sprint("address@", i+1))), 200)
			}
			s.want(register, schemaBody(kind, texts.order, references("customer@1", "address@1")), 200)
			s.want(register, schemaBody(kind, texts.order, references("customer@2", "address@1")), 409)
			s.want(register, schemaBody(kind, texts.order, references("customer@1", "address@2")), 409)
			s.want("POST /subjects/other/versions", schemaBody(kind, texts.order, references("customer@1", "address@2")), 200)

			// An address that grows may come before the customer has it.
			s.want("POST /subjects/address/versions?force=true", schemaBody(kind, strings.Replace(texts.address, texts.grows, texts.grown, 1)), 200, `"version":3`)
			s.want(register, schemaBody(kind, texts.order, references("customer@1", "address@3")), 200, `"version":2`)
		})
	}
}

func TestNearerReferenceCountsIfTheFirstDoesNotDo(t *testing.T) {
	s := newSession(t)
	proto := func(text string, more ...string) string {
		return schemaBody(registry.Protobuf, `syntax = "proto3"; `+text, more...)
	}
	s.want("POST /subjects/address/versions", proto(`message A {}`), 200)
	s.want("POST /subjects/address/versions", proto(`message A {} message B {}`), 200)
	s.want("POST /subjects/customer/versions", proto(`import "address"; message C { A a = 1; }`, references("address@1")), 200)
	s.want(register, proto(`import "customer"; import "address"; message O { C c = 1; B b = 2; }`, references("customer@1", "address@2")), 200)
}

// Java's serializer counts the entries of maps for the index of a nested message, unless it normalizes.
func TestNormalizingProducerGetsATextWithItsIndexes(t *testing.T) {
	body := schemaBody(registry.Protobuf, `syntax = "proto3"; message M { repeated TagsEntry tags = 1;
		message TagsEntry { option map_entry = true; string key = 1; string value = 2; } message Inner { int32 a = 1; } }`)
	s := newSession(t)
	s.want(register, body, 200, `"id":1`, "message TagsEntry")
	s.want("POST /subjects/s?normalize=true", body, 200, `"id":1`)
	for range 2 {
		s.want(register+"?normalize=true", body, 200, `"id":2`, "!message TagsEntry")
	}
	s.want(register, body, 200, `"id":1`)

	s = newSession(t)
	s.want(register+"?normalize=true", body, 200, `"id":1`)
	s.want(register, body, 200, `"id":2`)
	s.want("POST /subjects/s?normalize=true", body, 200, `"id":1`)
}

// A new version would be refused, or would put the old schema in the place of the latest.
func TestNormalizingProducerOfAnOlderVersionKeepsItsID(t *testing.T) {
	proto := func(field, message string) string {
		return schemaBody(registry.Protobuf, `syntax = "proto3"; message M { repeated TagsEntry tags = 1; `+field+`
			message TagsEntry { option map_entry = true; string key = 1; string value = 2; } message Inner {} } `+message)
	}
	for _, later := range []string{proto("int32 later = 2;", ""), proto("", "message Later {}")} {
		s := newSession(t)
		s.want(register, proto("", ""), 200, `"id":1`)
		s.want(register, later, 200, `"id":2`)
		s.want(register+"?normalize=true", proto("", ""), 200, `"id":1`)
	}
}

func TestImportOverAReferredVersion(t *testing.T) {
	named := func(kind string) string {
		return `{"type":"record","name":"a","fields":[{"name":"f","type":"` + kind + `"}]}`
	}
	s := newSession(t)
	s.want("PUT /mode", `{"mode":"IMPORT"}`, 200)
	s.want("POST /subjects/a/versions", schemaBody(registry.Avro, named("int"), `"id":1`, `"version":1`), 200)
	s.want(register, schemaBody(registry.Avro, `["a"]`, `"id":2`, references("a@1")), 200)
	s.want("GET /schemas/ids/2?format=resolved", "", 200, "int")
	s.want("POST /subjects/a/versions", schemaBody(registry.Avro, named("long"), `"id":3`, `"version":1`), 422, "42205")
	s.want("GET /schemas/ids/1", "", 200, "int")
	s.want("DELETE /subjects/a", "", 422, "42206", "!subject s")

	// Another registry can still replace the version.
	s.run(t.Context(), func(*registry.State) (any, []registry.Record, error) {
		key, value := `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}`, schemaBody(registry.Avro, named("long"), `"id":3`)
		return nil, []registry.Record{{Key: []byte(key), Value: []byte(value)}}, nil
	})
	s.want("GET /schemas/ids/2?format=resolved", "", 200, "long")
}

// A guid does not say where one part of a rule ends.
func TestOtherRulesWithTheSameGUIDHaveTheirOwnID(t *testing.T) {
	rule := func(action string) string {
		return recordBody(intField, `"ruleSet":{"domainRules":[{"name":"r","type":"CEL","kind":"CONDITION","mode":"WRITE","`+action+`":"DLQ"}]}`)
	}
	s := newSession(t)
	s.want(register, rule("onSuccess"), 200, `"id":1`)
	for range 2 {
		s.want(register, rule("onFailure"), 200, `"id":2`, `"version":2`)
	}
	s.want("GET /schemas/ids/2", "", 200, "onFailure")
	s.want("POST /subjects/other/versions", rule("onFailure"), 200, `"id":2`)
	s.want("DELETE /subjects/s/versions/1", "", 200)
	s.want("DELETE /subjects/s/versions/1?permanent=true", "", 200)
	s.want("POST /subjects/third/versions", rule("onFailure"), 200, `"id":2`)
}

func TestLastVersionNumber(t *testing.T) {
	s := newSession(t)
	s.want("PUT /mode", `{"mode":"IMPORT"}`, 200)
	s.want(register, schemaBody(registry.Avro, `"int"`, `"id":1`, `"version":2147483647`), 200)
	s.want("PUT /mode", `{"mode":"READWRITE"}`, 200)
	s.want(register, schemaBody(registry.Avro, `"long"`), 422, "42205")
}

func TestOnlyNewDescriptorsGetPlaceholders(t *testing.T) {
	forms := func(fields string) (text, descriptor string) {
		text = `syntax = "proto3"; message M { map<string, string> tags = 1; ` + fields + ` message Inner {} }`
		parsed, _ := protobuf.Format{}.Parse(text, nil)
		descriptor, _ = parsed.(registry.Formatter).InFormat("serialized")
		return schemaBody(registry.Protobuf, text), schemaBody(registry.Protobuf, descriptor)
	}
	text, descriptor := forms("int32 a = 2; int32 b = 3;")
	_, reordered := forms("int32 b = 3; int32 a = 2;")
	_, next := forms("int32 a = 2;")
	for _, query := range []string{"", "?normalize=true"} {
		s := newSession(t)
		s.want(register, text, 200, `"id":1`)
		s.want(register+query, descriptor, 200, `"id":1`)
		s.want(register+query, next, 200, `"id":2`)
		s.want("GET /schemas/ids/2", "", 200, "map<", "!Placeholder")

		s = newSession(t)
		s.want(register+query, descriptor, 200, `"id":1`)
		s.want("GET /schemas/ids/1", "", 200, "Placeholder", "!map_entry")
		s.want("POST /subjects/s"+query, text, 200, `"id":1`)
		s.want(register+"?normalize=true", reordered, 200, `"id":1`)
		served := schemaBody(registry.Protobuf, s.from(kafkaJS, "GET /schemas/ids/1", "").Schema)
		s.want("POST /subjects/s"+query, served, 200, `"id":1`)
		s.want("POST /subjects/copy/versions"+query, served, 200, `"id":1`)
		s.want(register+"/latest/tags", `{"tagsToAdd":[{"schemaEntity":{"entityPath":"M.a"},"tags":["X"]}]}`, 200, "Placeholder")
		s.want(register+"/latest/tags", `{"rulesToMerge":`+positive+`}`, 200, "Placeholder", "!map_entry")

		s = newSession(t)
		s.from(javaScript, register+query, descriptor)
		s.want("GET /schemas/ids/1", "", 200, "map<", "!Placeholder")

		s = newSession(t)
		s.want(register+query, descriptor, 200, `"id":1`)
		s.want(register+query, next, 200, `"id":2`)
		s.want(register+query, text, 200, `"id":1`)
	}
}

func TestRepeatedSchemaInheritsNoMigrationRules(t *testing.T) {
	const rules = `"ruleSet":{"migrationRules":[{"name":"cents","type":"JSONATA","mode":"UPGRADE"}],"domainRules":[{"name":"pii","type":"ENCRYPT"}]}`
	for request, body := range map[string]string{
		register:                  schemaBody(registry.Avro, `"int"`, `"metadata":{"properties":{"a":"b"}}`),
		register + "/latest/tags": `{"rulesToMerge":{"domainRules":[{"name":"positive","type":"CEL"}]}}`,
	} {
		s := newSession(t)
		s.want(register, schemaBody(registry.Avro, `"int"`, rules), 200)
		s.want(request, body, 200, `"version":2`, "pii", "!cents")
	}
	for path, c := range map[string]struct{ kind, text string }{
		"R.a":      {registry.Avro, `{"type":"record","name":"R","fields":[` + intField + `]}`},
		"M.a":      {registry.Protobuf, message},
		"object.a": {registry.JSON, `{"properties":{"a":{"type":"integer"}}}`},
	} {
		s := newSession(t)
		s.want(register, schemaBody(c.kind, c.text, rules), 200)
		s.want(register, schemaBody(c.kind, c.text, `"schemaTagsToAdd":[{"schemaEntity":{"entityPath":"`+path+`"},"tags":["X"]}]`), 200, `"version":2`, "pii", "!cents")
	}
}

func TestConcurrentRequestsKeepBothRules(t *testing.T) {
	merge := func(s session, name string) {
		s.want(register+"/latest/tags", `{"rulesToMerge":{"domainRules":[{"name":"`+name+`","type":"CEL"}]}}`, 200)
	}
	for at := range 3 {
		s, step := newSession(t), 0
		s.want(register, recordBody(intField), 200)
		merge(session{t, s.api, func(ctx context.Context, c change) (any, error) {
			if step++; step == at+1 {
				merge(s, "quick")
			}
			return s.run(ctx, c)
		}}, "slow")
		s.want("GET /subjects/s/versions/latest", "", 200, "quick", "slow")
	}
}

func TestNamingDraft7ChangesNoFormat(t *testing.T) {
	const members = `"$defs":{"c":{"enum":["red"]}},"properties":{"at":{"type":"string","format":"date-time"},"c":{"$ref":"#/$defs/c","default":"red"}}}`
	s := newSession(t)
	s.want("PUT /config", `{"compatibility":"FULL"}`, 200)
	s.want(register, schemaBody(registry.JSON, "{"+members), 200)
	s.want(register, schemaBody(registry.JSON, `{"$schema":"http://json-schema.org/draft-07/schema#",`+members), 200)
}
