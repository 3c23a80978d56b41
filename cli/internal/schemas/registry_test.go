package schemas

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/cli"
)

func TestSubjectsAreListedInPages(t *testing.T) {
	const subjects, perPage = 2500, 1000
	var names []string
	var all []map[string]any
	for i := range subjects {
		names = append(names, fmt.Sprintf("s%04d", i))
		all = append(all, map[string]any{"subject": names[i], "version": 1, "id": i + 1, "schema": `"string"`})
	}
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		var response any = names
		if r.URL.Path == "/schemas" {
			offset, _ := strconv.Atoi(r.URL.Query().Get("offset"))
			response = all[offset:min(offset+perPage, subjects)]
		}
		if err := json.NewEncoder(w).Encode(response); err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()
	registry, err := Open(new(cli.Session), cli.Properties{URLProperty: server.URL}, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	listed, err := registry.Subjects(t.Context())
	if err != nil || len(listed) != subjects || listed[subjects-1].ID != subjects || requests.Load() != 4 {
		t.Errorf("%d subjects in %d requests, %v", len(listed), requests.Load(), err)
	}
}
