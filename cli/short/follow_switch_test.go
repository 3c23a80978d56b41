package short

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestSwitchWaitsUntilTheSourceWasWatched(t *testing.T) {
	t.Parallel()
	const (
		unknown  = `{"refusal":"It is unknown.","retryAfterMs":1}`
		switched = `{"switched":true}`
	)
	for name, tc := range map[string]struct {
		responses []string
		failure   string
	}{
		"the source was idle":          {[]string{unknown, unknown, switched}, ""},
		"the source gets a write":      {[]string{unknown, `{"refusal":"It was written to."}`}, "It was written to."},
		"the wait exceeds --timeout":   {[]string{`{"refusal":"It is unknown.","retryAfterMs":3600000}`}, "It is unknown."},
		"somebody cancels the cutover": {[]string{unknown, `{"refusal":"It is unknown.","retryAfterMs":1,"gaveUp":true}`}, "It is unknown."},
		"an earlier cutover was ended": {[]string{`{"refusal":"It is unknown.","retryAfterMs":1,"gaveUp":true}`, switched}, ""},
		"the broker names no time":     {[]string{`{"refusal":"It is unknown."}`}, "It is unknown."},
	} {
		var requests atomic.Int32
		broker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			response := `{"links":[]}`
			if r.Method == http.MethodPost {
				response = tc.responses[min(int(requests.Add(1)), len(tc.responses))-1]
			}
			w.Header().Set("Content-Type", "application/json")
			io.WriteString(w, response)
		}))
		_, failure := runFollow(t.Context(), broker.URL, "switch old", nil, io.Discard)
		broker.Close()
		if int(requests.Load()) != len(tc.responses) || (failure == "") != (tc.failure == "") || !strings.Contains(failure, tc.failure) {
			t.Errorf("%s: %d requests, and then %q", name, requests.Load(), failure)
		}
	}
}
