package main

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestHealthOfANodeWithoutAQuorum(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/livez" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer node.Close()
	for option, want := range map[string]int{"--live": 0, "--live=false": 1} {
		_, errs, code := run(t, t.TempDir(), nil, "health", option, "--timeout=1m", "--override", "http.address="+node.Listener.Addr().String())
		if code != want {
			t.Errorf("%s: exit code %d: %s", option, code, errs)
		}
	}
}
