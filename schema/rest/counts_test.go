package rest

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// What clients write into a path must not become a label.
func TestRequestsAreCountedByRoute(t *testing.T) {
	s := New(Options{})
	for _, path := range []string{"/subjects/a", "/subjects/b", "/nothing"} {
		r := httptest.NewRequest(http.MethodDelete, path, http.NoBody)
		r.Header.Set("Sec-Fetch-Site", "cross-site") // It is refused before a cluster is needed.
		s.ServeHTTP(httptest.NewRecorder(), r)
	}
	got := s.Requests()
	if len(got) != 2 || got[Outcome{"DELETE /subjects/{subject}", 403}].Count != 2 || got[Outcome{"unknown", 404}].Count != 1 {
		t.Errorf("counted %v", got)
	}
}
