package cluster

import (
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

const tagSchema = `{"type":"record","name":"Tag","fields":[{"name":"label","type":"string"}]}`

func TestConsoleUsesTheSubjectsOfValidation(t *testing.T) {
	for name, settings := range quickCases(map[string][]string{
		"a subject":       {"value.schema.validation=record", "value.schema.subjects=none, :.staging:cust"},
		"a prefix":        {"value.schema.validation=record", "value.schema.subjects=:.staging:cu*"},
		"while it is off": {"value.schema.subjects=:.staging:cust"},
	}, "a subject") {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			u := startSchemaUser(t, c)
			u.grant(topicRight(metadata.ACLAll, "named"))
			u.sends("/ui/new-schema", `subject=other&schema="bytes"`, "is registered")
			u.node.CreateTopic("named", 1, 1, settings...)
			const write = "/ui/topics/named/write"
			u.sends(write, "value=hello", "No subject in value.schema.subjects has a schema")
			u.sends("/ui/new-schema", "subject=:.staging:cust&schema="+tagSchema, "is registered")
			u.sees(write, ":.staging:cust, version 1", `"label"`)
			record := u.address(u.sends(write, `value={"label":"new"}`, "The record was written", `{"label":"new"}`), "/ui/topics/named/records/")
			u.sees(u.address(u.sees(record), write+"?"), ":.staging:cust, version 1")
			if got := u.sees(record + "/value"); got != "\x00\x00\x00\x00\x01\x06new" {
				t.Errorf("wrote %q", got)
			}
			// In a topic that does not name the subject, its id is that of the default context's schema.
			u.sends("/ui/topics/t/write", `value={"label":"new"}&value-subject=:.staging:cust`, "Nothing was changed", "Add the subject to the topic's setting")
		})
	}
}

func TestNamingASubjectGrantsNoDecoding(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		u.grant(topicRight(metadata.ACLAll, "named"))
		u.sends("/ui/new-schema", "subject=secret&schema="+tagSchema, "is registered")
		u.node.CreateTopic("named", 1, 1, "value.schema.subjects=secret")
		u.sends("/ui/topics/named/write", `value={"label":"new"}`, `{"label":"new"}`)
		u.store(topicRight(metadata.ACLAll, "_schemas").entry(metadata.ACLDeny))
		if page := u.sees("/ui/topics/named", "1 record"); strings.Contains(page, `"label":`) {
			t.Errorf("the record is decoded\n%s", page)
		}
	})
}

func TestReferenceLeadsIntoItsContext(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		u.sends("/ui/new-schema", "subject=tag&schema="+billSchema, "is registered")
		u.sends("/ui/new-schema", "subject=:.staging:tag&schema="+tagSchema, "is registered")
		page := u.sends("/ui/new-schema", `subject=:.staging:cust&references=Tag=tag:1&schema=["Tag"]`, "is registered")
		_, references, _ := strings.Cut(page, "Refers to")
		u.sees(u.address(references, "/ui/schema?"), ":.staging:tag", `"label"`)
	})
}

func TestDownloadNamesTheBranchesOfUnions(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		u.sends("/ui/new-schema", `subject=t-value&schema={"type":"record","name":"R","fields":[{"name":"n","type":["int","long"]}]}`, "is registered")
		u.sends("/ui/topics/t/write", `value={"n":{"long":7}}`, "The record was written")
		u.sees("/ui/topics/t/download", `"value":{"n":{"long":7}}`)
	})
}

func TestWritingLeavesTheSearchEmpty(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		u.grant(topicRight(metadata.ACLAll, "keyed"))
		u.node.CreateTopic("keyed", 2, 1, "cleanup.policy=compact")
		const write = "/ui/topics/keyed/write"
		u.sends(write, "key=a&value=1&p=1", "offset 0 of partition 1", `name="p" value=""`, `name="at" value=""`)
		if page := u.sends(write, "value=kept", "without key", "kept</textarea>"); strings.Contains(page, "RecordError") {
			t.Errorf("the rejection is raw\n%s", page)
		}
	})
}
