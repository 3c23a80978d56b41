package cluster

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// TestConsoleReadsRecordsBySchema has every broker show what serializers wrote, whichever leads
// the registry.
func TestConsoleReadsRecordsBySchema(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Voters: 3, Settings: []string{"http.address=127.0.0.1:0", withRegistry}}, func(t *testing.T, c *clustertest.Cluster) {
		cl := c.Client()
		c.CreateTopic("t", 1, 3)
		kind := "PROTOBUF"
		wantRegistry(t, c.Node(1), "POST", "/subjects/address/versions", schemaBody{
			Schema: `syntax = "proto3"; message Address { string city = 1; }`, Type: &kind,
		}, http.StatusOK)
		answer := wantRegistry(t, c.Node(2), "POST", "/subjects/t-value/versions", schemaBody{
			Schema: `syntax = "proto3"; import "address.proto"; message Order { Address to = 1; }`, Type: &kind,
			References: []map[string]any{{"name": "address.proto", "subject": "address", "version": 1}},
		}, http.StatusOK)
		var made struct{ ID int32 }
		if err := json.Unmarshal([]byte(answer), &made); err != nil {
			t.Fatal(err)
		}
		payload := "\x0a\x06\x0a\x04Bonn"
		id := string([]byte{0, 0, 0, 0, byte(made.ID)})
		for _, r := range []*kgo.Record{
			{Value: []byte(id + "\x00" + payload)},
			{Value: []byte(payload), Headers: []kgo.RecordHeader{{Key: decode.ValueHeader, Value: []byte(id + "\x00")}}},
			{Value: []byte(id + "\x08")},
			{Value: []byte("\x00\x00\x00\x00\x63unknown")},
		} {
			r.Topic = "t"
			if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		for id, n := range c.Nodes() {
			status, page := n.Do(http.MethodGet, "/ui/topics/t", "")
			if found := strings.Count(page, `{&#34;to&#34;:{&#34;city&#34;:&#34;Bonn&#34;}}`); status != http.StatusOK || found != 2 {
				t.Errorf("broker %d shows %d decoded records, status %d\n%s", id, found, status, page)
			}
		}
		if _, page := c.Node(3).Do(http.MethodGet, "/ui/topics/t?in=json&q="+url.QueryEscape(`$.to.city == "Bonn"`), ""); strings.Count(page, "/ui/topics/t/records/0/") != 2 {
			t.Errorf("the search does not find the two records\n%s", page)
		}
		for path, want := range map[string]string{"/ui/topics/t/records/0/0": "schema 2", "/ui/topics/t/records/0/2": "not as schema 2 says", "/ui/topics/t/records/0/3": "hex"} {
			if _, page := c.Node(3).Do(http.MethodGet, path, ""); !strings.Contains(page, want) {
				t.Errorf("%s lacks %q\n%s", path, want, page)
			}
		}
	})
}

func startSchemaUser(t *testing.T, c *clustertest.Cluster) consoleUser {
	t.Helper()
	u := startConsoleUser(t, c)
	u.grant(topicRight(metadata.ACLAll, "t"))
	u.grant(topicRight(metadata.ACLAll, "_schemas"))
	return u
}

// Each context counts its ids from 1. Deserializers tell them apart by the topic's subject.
func TestConsoleFindsSchemasInContexts(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		const write = "/ui/topics/t/write"
		u.sends("/ui/new-schema", `subject=other&schema="bytes"`, "is registered")
		u.sends("/ui/new-schema", "subject=:.team:t-value&schema="+billSchema, "is registered")
		u.sends(write, "value=hello", "does not fit version 1 of :.team:t-value")
		record := u.address(u.sends(write, `value={"sum":12.5}`, "The record was written", `{"sum":12.50}`), "/ui/topics/t/records/")
		u.sees(u.address(u.sees(record), write+"?"), `"sum":12.50`, ":.team:t-value, version 1")
	})
}

// A guid covers the names of references, and not what they stand for in a context.
func TestConsoleWritesByTheReferencesOfTheContext(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		for context, symbols := range map[string]string{"": `"ON","OFF"`, ":.team:": `"OFF","ON"`} {
			u.sends("/ui/new-schema", "subject="+context+`state&schema={"type":"enum","name":"State","symbols":[`+symbols+"]}", "is registered")
			u.sends("/ui/new-schema", "subject="+context+`lamp&references=State=state:1&schema=["State"]`, "is registered")
		}
		u.sends("/ui/new-schema", `subject=:.team:t-value&references=State=state:1&schema=["State"]`, "is registered")
		u.sends("/ui/topics/t/write", `value="ON"`, "The record was written", `"ON"`)
	})
}

func TestConsoleNamesTheTypeOfARecord(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startSchemaUser(t, c)
		const (
			write  = "/ui/topics/t/write"
			events = `[{"type":"record","name":"Made","fields":[{"name":"orderId","type":"int"}]},{"type":"record","name":"Gone","fields":[{"name":"orderId","type":"int"}]}]`
		)
		u.sends("/ui/new-schema", "subject=a&schema="+events, "is registered")
		u.sends("/ui/new-schema", "subject=p&kind=PROTOBUF&schema="+url.QueryEscape(`syntax = "proto3"; message A {} message B { int32 order_id = 1; }`), "is registered")
		for form, want := range map[string]string{
			`value-subject=a&value={"Gone":{"orderId":7}}`:         "schema 1, Gone",
			`value-subject=p&value-message=B&value={"order_id":7}`: "schema 2, B",
		} {
			u.sees(u.address(u.sends(write, form, "The record was written"), "/ui/topics/t/records/"), want)
		}
		// Protobuf is shown with the names of its JSON. People know those of the schema.
		for query, want := range map[string]int{"$.orderId==7": 2, "$.order_id==7": 1} {
			if found := u.sees("/ui/topics/t/download?in=json&q=" + query); strings.Count(found, `"offset"`) != want {
				t.Errorf("%s finds %s, want %d records", query, found, want)
			}
		}
	})
}
