package rest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/schema/registry"
)

// TestMoveToAnotherRegistry follows the steps for schemas in docs/export.md.
func TestMoveToAnotherRegistry(t *testing.T) {
	guide, err := os.ReadFile("../../docs/export.md")
	listing := regexp.MustCompile("`GET (/schemas[^`]*)`").FindSubmatch(guide)
	if listing == nil {
		t.Fatal("the guide has no request that lists the schemas:", err)
	}
	from, to := newSession(t), newSession(t)
	from.want("POST /subjects/a/versions", schemaBody(registry.Avro, `{"type":"record","name":"a","fields":[]}`), 200)
	from.want("POST /subjects/b/versions", schemaBody(registry.Avro, `["a"]`, references("a@1")), 200)
	from.want("POST /subjects/:.other:c/versions", schemaBody(registry.Avro, `"long"`), 200)
	from.want("DELETE /subjects/b", "", 200)
	from.want("DELETE /subjects/a/versions/1", "", 200)

	to.want("PUT /mode", `{"mode":"IMPORT"}`, 200)
	to.want("PUT /mode/:.other:", `{"mode":"IMPORT"}`, 200)
	var entries []schemaResponse
	if err := json.Unmarshal(ask(t, from.api, from.run, http.MethodGet, string(listing[1]), "").Body, &entries); err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		body, err := json.Marshal(entry)
		if err != nil {
			t.Fatal(err)
		}
		to.want("POST /subjects/"+entry.Subject+"/versions", string(body), 200)
	}
	for _, entry := range slices.Backward(entries) {
		if entry.Deleted {
			to.want(fmt.Sprintf("DELETE /subjects/%s/versions/%d", entry.Subject, entry.Version), "", 200)
		}
	}
	to.want("PUT /mode", `{"mode":"READWRITE"}`, 200)
	to.want("PUT /mode/:.other:", `{"mode":"READWRITE"}`, 200)

	to.want("GET /schemas/ids/2?format=resolved", "", 200, "record")
	to.want("GET /schemas/ids/1?subject=:.other:c", "", 200, "long")
	to.want("GET /subjects", "", 200, `[":.other:c"]`)
	to.want(register, schemaBody(registry.Avro, `"int"`), 200, `"id":3`)
}
